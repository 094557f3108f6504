import ClusterCore

/// The voters that have answered this node lately, in the order of their first answers.
struct VoterContacts: Sendable {
    private var contacts: [(voter: NodeID, heard: Instant)] = []

    var voters: [NodeID] { contacts.map(\.voter) }

    func contains(_ voter: NodeID) -> Bool { contacts.contains { $0.voter == voter } }

    func hasHeard(_ voter: NodeID, withinMilliseconds limit: UInt64, now: Instant) -> Bool {
        contacts.contains { $0.voter == voter && now.milliseconds(since: $0.heard) < limit }
    }

    mutating func note(_ voter: NodeID, now: Instant) {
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
