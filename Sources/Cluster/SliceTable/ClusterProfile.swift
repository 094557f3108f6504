package import ClusterCore

/// What the log records about the whole cluster.
package struct ClusterProfile: Hashable, Sendable {
    package var version: ClusterVersion
    /// Stays the same through forks and recoveries.
    package var id: UInt64
    package var settings: ClusterSettings

    package init(version: ClusterVersion, id: UInt64, settings: ClusterSettings) {
        self.version = version
        self.id = id
        self.settings = settings
    }

    /// A version that this program does not support is malformed: what follows it may mean anything.
    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        version = ClusterVersion(try reader.integer())
        guard version.hasProfile, version <= .newest else { throw MalformedBytes() }
        id = try reader.integer()
        settings = version.hasFourByteSettings ? try ClusterSettings(fourBytes: &reader) : try ClusterSettings(&reader)
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(version.number)
        buffer.appendInteger(id)
        if version.hasFourByteSettings { settings.appendFourBytes(to: &buffer) } else { settings.append(to: &buffer) }
    }
}
