import ClusterCore

// Each node id has one process.
//
// A copy of a data directory starts with the original's id and a higher generation, as an honest restart at a new
// address does. Members admit neither while the known record is living. They probe that record and send it to the
// starting node, which calls the address in it. If the original answers, the copy stops. If not, the record goes down
// and the starting node is admitted.

/// One of two running processes that use the same node id.
struct IdentityClaim: Sendable {
    var isMember: Bool
    var generation: UInt64
    var address: Endpoint

    /// Whether this process keeps the id: a member before a node that still seeks, then the one that started first.
    func wins(against other: IdentityClaim) -> Bool {
        if isMember != other.isMember { return isMember }
        if generation != other.generation { return generation < other.generation }
        return address < other.address
    }
}

extension IdentityClaim {
    /// The claim in a datagram that another process sent under this node's id. Only hellos and pings make one.
    init?(of datagram: GossipDatagram, from endpoint: Endpoint, against own: IdentityClaim) {
        self.init(isMember: datagram.message.isOfMember, generation: datagram.senderGeneration, address: endpoint)
        switch datagram.message {
        case .hello(let hello), .helloReply(let hello): address = hello.record.cluster
        case .ping where generation != own.generation: break
        default: return nil
        }
        if address == own.address { return nil }
    }
}
