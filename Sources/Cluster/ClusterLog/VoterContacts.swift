import ClusterCore

/// The voters that have answered this node lately, in the order of their first answers.
struct VoterContacts: Sendable {
    private var contacts: [(voter: NodeID, heard: Instant)] = []
    /// The leader that a voter's answer named last.
    private(set) var leader: NodeID?

    var voters: [NodeID] { contacts.map(\.voter) }

    func contains(_ voter: NodeID) -> Bool { contacts.contains { $0.voter == voter } }

    func hasHeard(_ voter: NodeID, withinMilliseconds limit: UInt64, now: Instant) -> Bool {
        contacts.contains { $0.voter == voter && now.milliseconds(since: $0.heard) < limit }
    }

    /// The voter that takes the proposals of a node without a Raft leader: the leader if it answers, or else any.
    var proposalTarget: NodeID? { leader.flatMap { contains($0) ? $0 : nil } ?? contacts.first?.voter }

    mutating func note(_ voter: NodeID, naming leader: NodeID? = nil, now: Instant) {
        self.leader = leader ?? self.leader
        if let index = contacts.firstIndex(where: { $0.voter == voter }) {
            contacts[index].heard = now
        } else {
            contacts.append((voter, now))
        }
    }

    mutating func forget(_ voter: NodeID) { contacts.removeAll { $0.voter == voter } }

    mutating func expire(afterMilliseconds limit: UInt64, now: Instant) {
        contacts.removeAll { now.milliseconds(since: $0.heard) > limit }
    }
}
