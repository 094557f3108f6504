import ClusterCore
import Membership
import PeerProtocol

/// How much of the members' weight has lost its memory in an outage. A memcached pool would have lost that share of its items.
struct MemoryLoss: Equatable {
    /// The weights of the members that have their items, that have returned without them, and that have not answered.
    private(set) var kept: UInt64 = 0
    private(set) var emptied: UInt64 = 0
    private(set) var absent: UInt64 = 0
    /// Whether every member has answered, witnesses included.
    private(set) var isComplete = true
    /// Whether gossip has no record of some member yet, as just after a start. Its weight is in none of the sums.
    private(set) var hasUnknownMembers = false

    /// Nil for a node that has never been a member.
    ///
    /// - Parameters:
    ///   - memory: it has the members from before the outage. Nodes that have come since then have had nothing to lose.
    ///   - records: all that gossip knows.
    ///   - answers: by node.
    init?(_ memory: ClusterMemory, own: MemberRecord, records: [MemberRecord], answers: [NodeID: OutageAnswer]) {
        guard let others = memory.members else { return nil }
        let members = others + [RememberedMember(id: own.id, name: own.name, endpoint: own.cluster)]
        let known = Set(members.compactMap(\.id))
        let present = Dictionary(records.filter { !$0.isTombstone }.map { ($0.id, $0) }) { first, _ in first }
        let newcomers = records.filter { $0.isLiving && !known.contains($0.id) }
        for member in members {
            let record = member.id.flatMap { present[$0] }
            if let record, let answer = answers[record.id] {
                if answer.hasLostMemory { emptied += UInt64(record.weight) } else { kept += UInt64(record.weight) }
            } else if let reinstalled = newcomers.first(where: { $0.name == member.name }) {
                emptied += UInt64(reinstalled.weight)
            } else if let record {
                absent += UInt64(record.weight)
                isComplete = false
            } else if !records.contains(where: { $0.id == member.id }) {
                hasUnknownMembers = true
            }
        }
    }

    /// Whether no further answer can make `isMajor` true.
    var isCertainlyMinor: Bool { kept >= emptied + absent }

    /// Whether more than half is lost. Absent members may only be paused or cut off, so they count only beside one that has
    /// certainly crashed.
    func isMajor(_ rules: ClusterRules) -> Bool {
        let countsAbsent = rules.countsAbsentMembersAsLost && (emptied > 0 || !rules.absenceAloneFlushesNothing)
        return 2 * (emptied + (countsAbsent ? absent : 0)) > kept + emptied + absent
    }
}
