import ClusterCore

/// The part of a `NodeReport` that only `status` reads.
package struct NodeDiagnostics: Hashable, Sendable {
    package static let digestCount = 5
    static let encodedBytes = 2 * digestCount + 2 + 4 + 1

    /// A digest of each group of the files and settings that must be equal on all nodes; `digestCount` of them.
    package var digests = [UInt16](repeating: 0, count: digestCount)
    /// A digest of the cluster-wide settings that the node follows.
    package var followedDigest: UInt16 = 0
    /// For how much longer it waits for nodes with saved stores; 0 if it does not.
    package var savedSliceWaitSeconds: UInt32 = 0
    /// A gateway has recently reported timeouts to it.
    package var hasGatewayTimeouts = false
    /// Its table of open cache-aside misses has recently dropped one.
    package var hasOpenMissOverflow = false
    /// Its limit on open files is below what its clients and the members may need.
    package var isShortOfDescriptors = false

    package init() {}

    func appendFields(to buffer: inout ByteBuffer) {
        for digest in digests + [followedDigest] { buffer.appendInteger(digest) }
        buffer.appendInteger(savedSliceWaitSeconds)
        let flags: [UInt8] = [hasGatewayTimeouts ? 1 : 0, hasOpenMissOverflow ? 2 : 0, isShortOfDescriptors ? 4 : 0]
        buffer.append(flags.reduce(0, |))
    }

    init(_ fields: inout ByteReader) throws(MalformedBytes) {
        for index in digests.indices { digests[index] = try fields.integer() }
        followedDigest = try fields.integer()
        savedSliceWaitSeconds = try fields.integer()
        let flags = try fields.integer(UInt8.self)
        (hasGatewayTimeouts, hasOpenMissOverflow) = (flags & 1 != 0, flags & 2 != 0)
        isShortOfDescriptors = flags & 4 != 0
    }
}
