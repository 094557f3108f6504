package import ClusterCore
package import SliceTable

/// A gateway's worker, as every node knows it from its link. A gateway chooses its id, but cannot choose another's key.
package struct GatewayCaller: Hashable, Sendable {
    package let gateway: NodeID
    /// Derived from the link's key; 0 in a cluster without one.
    package let keyID: UInt64
    package let worker: UInt8

    package init(gateway: NodeID, keyID: UInt64, worker: UInt8) {
        (self.gateway, self.keyID, self.worker) = (gateway, keyID, worker)
    }

    /// Which of a node's workers has its link.
    package func nodeWorker(of count: Int) -> Int { Self.nodeWorker(gateway, worker, of: count) }

    static func nodeWorker(_ gateway: NodeID, _ worker: UInt8, of count: Int) -> Int {
        Int((gateway.low &+ UInt64(worker)) % UInt64(count))
    }
}

/// A write's request, to which a replica may respond in the primary's place.
///
///     none:    0 u8
///     member:  worker u8 (from 1), slot u16, tag u32, id u64
///     gateway: 1 u8, 0xffff u16, its node id, hash of its key u64, worker u8, id u64
package struct Requester: Hashable, Sendable {
    package enum Coordinator: Hashable, Sendable {
        /// Its slot in the cluster log's table, the `tag(of:)` its generation, and its worker, counted from 1.
        case member(slot: NodeSlot, tag: UInt32, worker: UInt8)
        case gateway(GatewayCaller)
    }

    /// No member has this slot.
    private static var gatewaySlot: NodeSlot { .max }

    package let coordinator: Coordinator
    /// The request's id at the coordinator's worker. It lacks `RequestFrame.flushBit`, because no replica answers a flush.
    package let id: UInt64

    package init(_ coordinator: Coordinator, id: UInt64) { (self.coordinator, self.id) = (coordinator, id) }

    /// Distinguishes a generation from others that have had its slot.
    package static func tag(of nodeGeneration: NodeGeneration) -> UInt32 {
        UInt32(
            truncatingIfNeeded: KeyHash.mix(
                nodeGeneration.node.low ^ KeyHash.mix(nodeGeneration.node.high ^ nodeGeneration.generation)
            )
        )
    }

    func append(to buffer: inout ByteBuffer) {
        switch coordinator {
        case .member(let slot, let tag, let worker):
            buffer.append(worker)
            buffer.appendInteger(slot)
            buffer.appendInteger(tag)
        case .gateway(let caller):
            buffer.append(1)
            buffer.appendInteger(Self.gatewaySlot)
            buffer.append(caller.gateway)
            buffer.appendInteger(caller.keyID)
            buffer.append(caller.worker)
        }
        buffer.appendInteger(id)
    }

    /// Nil if the first byte is 0, in which case no other fields follow.
    init?(_ reader: inout ByteReader) throws(MalformedBytes) {
        let worker = try reader.integer(UInt8.self)
        if worker == 0 { return nil }
        let slot = try reader.integer(NodeSlot.self)
        if slot == Self.gatewaySlot {
            coordinator = .gateway(
                GatewayCaller(gateway: try reader.nodeID(), keyID: try reader.integer(), worker: try reader.integer())
            )
        } else {
            coordinator = .member(slot: slot, tag: try reader.integer(), worker: worker)
        }
        id = try reader.integer()
        guard id & RequestFrame.flushBit == 0 else { throw MalformedBytes() }
    }
}
