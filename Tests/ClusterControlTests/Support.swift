import ClusterCore
import Membership

@testable import ClusterControl

extension Instant {
    static func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }
}

extension MemberRecord {
    /// The member with this id, named `n1`, `n2` and so on.
    static func sample(_ id: UInt32) -> MemberRecord {
        let endpoint = Endpoint(.v4(id), port: 1)
        let node = NodeID(high: 0, low: UInt64(id))
        return MemberRecord(
            id: node,
            generation: 1,
            name: "n\(id)",
            client: endpoint,
            cluster: endpoint,
            admin: endpoint
        )
    }
}

extension PeerTable {
    /// The table of `n1`, which has two workers. Each member's number is its id.
    static func sample(members: UInt32) -> PeerTable {
        var peers = PeerTable(own: .sample(1), workers: 2, now: .at(0))
        for record in (2...members).map(MemberRecord.sample) {
            let number = peers.number(for: NodeGeneration(node: record.id, generation: 1))
            peers.update(Int(number.value), record: record, now: .at(0))
        }
        return peers
    }
}
