package import ClusterCore

/// The part of a `NodeReport` about broken links.
package struct RelayReport: Hashable, Sendable {
    /// For each member that the node cannot reach directly, the member that relays.
    package var relays: [NodeID: NodeID] = [:]
    /// Gateways that reach the node through a relay.
    package var gatewayCount: UInt16 = 0

    package init() {}

    package var isEmpty: Bool { relays.isEmpty && gatewayCount == 0 }

    func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(gatewayCount)
        buffer.appendInteger(UInt16(relays.count))
        for (target, relay) in relays.sorted(by: { $0.key < $1.key }) {
            buffer.append(target)
            buffer.append(relay)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        gatewayCount = try reader.integer()
        for _ in 0..<(try reader.integer(UInt16.self)) {
            let target = try reader.nodeID()
            relays[target] = try reader.nodeID()
        }
    }
}
