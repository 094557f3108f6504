package import ClusterCore

/// What the log records about the whole cluster, from cluster version 2 on.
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
        guard version >= .second, version <= .newest else { throw MalformedBytes() }
        id = try reader.integer()
        settings = try ClusterSettings(&reader, as: .init(version))
    }

    func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(version.number)
        buffer.appendInteger(id)
        settings.append(to: &buffer, as: .init(version))
    }
}
