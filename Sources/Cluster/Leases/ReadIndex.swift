package import ClusterCore
package import Raft

/// Finds out whether this node has applied every entry that was committed before a request.
///
/// A committed entry is in the logs of a quorum. So it is enough that a quorum of voters answers a later ping, each with a
/// log that ends no later than what this node has applied. That needs neither a leader nor a clock.
package struct ReadIndex<Request: Sendable>: Sendable {
    private struct Answer {
        var voter: NodeID
        var ping: UInt64
        var lastIndex: UInt64
    }

    /// How long a ping that has confirmed nothing holds back the next one.
    package static var pingMilliseconds: UInt64 { 20 }
    /// A request is dropped after so many further pings. Its sender repeats it.
    package static var pingsMax: UInt64 { 16 }

    /// Each with the last ping that was sent before it.
    private var requests: [(request: Request, after: UInt64)] = []
    private var answers: [Answer] = []
    private var lastPing: (number: UInt64, at: Instant) = (0, Instant(nanoseconds: 0))

    package init() {}

    package var isEmpty: Bool { requests.isEmpty }

    package mutating func add(_ request: Request) { requests.append((request, lastPing.number)) }

    /// When a ping is needed; nil if none is.
    package var nextPing: Instant? {
        guard let first = requests.first, requests.last?.after == lastPing.number else { return nil }
        let isAwaited = first.after < lastPing.number
        return isAwaited ? lastPing.at.advanced(byMilliseconds: Self.pingMilliseconds) : Instant(nanoseconds: 0)
    }

    package mutating func notePing(_ number: UInt64, now: Instant) {
        lastPing = (number, now)
        if isEmpty { return }
        requests.removeAll { $0.after + Self.pingsMax < number }
        forgetAnswers()
    }

    /// - Parameter lastIndex: the end of the voter's log when it answered, committed or not.
    package mutating func receive(_ ping: UInt64, from voter: NodeID, lastIndex: UInt64) {
        guard let first = requests.first, ping > first.after, ping <= lastPing.number,
            !answers.contains(where: { $0.voter == voter && $0.ping == ping })
        else { return }
        answers.append(Answer(voter: voter, ping: ping, lastIndex: lastIndex))
    }

    /// Removes and returns the requests that are confirmed.
    ///
    /// - Parameter voters: the newest lists among the applied entries.
    package mutating func takeConfirmed(appliedIndex: UInt64, voters: VoterLists) -> [Request] {
        let newest = voters.quorumValue { voter in
            answers.lazy.filter { $0.voter == voter && $0.lastIndex <= appliedIndex }.map(\.ping).max() ?? 0
        }
        let confirmed = requests.prefix { $0.after < newest ?? 0 }.map(\.request)
        requests.removeFirst(confirmed.count)
        forgetAnswers()
        return confirmed
    }

    private mutating func forgetAnswers() {
        let oldest = requests.first?.after ?? .max
        answers.removeAll { $0.ping <= oldest }
    }
}
