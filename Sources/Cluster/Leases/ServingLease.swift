// Serving leases, and when a lease has certainly expired.
//
// The problem: a node that is paused or cut off believes that it still serves. Its successor must not begin before that
// has ended, and cannot ask it.
//
// The idea is a lease (Gray and Cheriton, 1989): a node serves only for a while after a quorum answered
// a ping, counted from when it *sent* the ping, so that no delay on the way matters. Once the end of its generation is
// in the log of a majority, it gets no majority of answers any more, and the last lease runs out. How long that takes
// is known from when the voters last answered (`EndWatch`).
//
// The voters can change, and a majority of the old list need not overlap one of the new. So a voter's answer names the
// newest lists in its log, committed or not, and a lease needs a majority of those too. During a change, both lists
// stay in force until all earlier leases have expired.
//
// All instants are by a clock that goes on while the machine sleeps.

package import ClusterCore
package import Raft

/// A node's right to serve.
package struct ServingLease: Sendable {
    private struct Answer: Sendable {
        var voter: NodeID
        /// When the newest ping was sent that the voter answered.
        var sent: Instant
        /// The newest lists in the voter's log then.
        var voters: VoterLists
    }

    /// Longer than a lease lasts, even at the rate of `ReadIndex`.
    package static let pingsMax = 64

    private let configuration: LeaseConfiguration
    private var lastNumber: UInt64 = 0
    /// Pings that may still be answered, oldest first.
    private var pings: [(number: UInt64, sent: Instant)] = []
    /// At most one per voter.
    private var answers: [Answer] = []

    package init(_ configuration: LeaseConfiguration) {
        self.configuration = configuration
    }

    /// Numbers the ping that goes to all voters now, this node among them where it votes.
    package mutating func ping(now: Instant) -> UInt64 {
        lastNumber += 1
        if pings.count == Self.pingsMax { pings.removeFirst() }
        pings.append((lastNumber, now))
        return lastNumber
    }

    /// A voter answered a ping, and named the newest lists in its log.
    package mutating func receive(_ number: UInt64, from voter: NodeID, naming voters: VoterLists) {
        guard let sent = pings.first(where: { $0.number == number })?.sent else { return }
        if let index = answers.firstIndex(where: { $0.voter == voter }) {
            if answers[index].sent <= sent { answers[index] = Answer(voter: voter, sent: sent, voters: voters) }
        } else {
            answers.append(Answer(voter: voter, sent: sent, voters: voters))
        }
    }

    /// Forgets all answers, and ignores later ones to the pings sent so far.
    package mutating func void() { (pings, answers) = ([], []) }

    /// All voters named in the answers so far. The log may have lists that this node has not applied.
    package var namedVoters: [NodeID] { answers.flatMap(\.voters.all) }

    /// Until when the node may serve; nil where no lease was given yet. It may be over.
    ///
    /// - Parameter applied: the newest lists among the entries that the node has applied.
    package func validUntil(_ applied: VoterLists) -> Instant? {
        // The latest instant since which enough have answered.
        for start in answers.map(\.sent).sorted(by: >) {
            let given = answers.filter { $0.sent >= start }
            let isGiven = { (voter: NodeID) in given.contains { $0.voter == voter } }
            if applied.isQuorum(isGiven), given.allSatisfy({ $0.voters.isQuorum(isGiven) }) {
                return start.advanced(byMilliseconds: configuration.leaseMilliseconds)
            }
        }
        return nil
    }
}
