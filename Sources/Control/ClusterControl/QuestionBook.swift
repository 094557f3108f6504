import ClusterCore
import PeerProtocol

/// What somebody asked here of another node's admin port, until that has answered.
struct QuestionBook: Sendable {
    /// How long an answer is waited for.
    static let patienceMilliseconds: UInt64 = 1000

    private struct Open: Sendable {
        var peer: PeerNumber
        var until: Instant
    }

    private var open: [UInt64: Open] = [:]
    private var last: UInt64 = 0
    private var results: [(id: UInt64, answer: PeerAnswer?)] = []

    var nextDeadline: Instant { open.values.reduce(.distantFuture) { min($0, $1.until) } }

    /// The number of a new question; to nobody where nobody can be asked.
    mutating func ask(_ peer: PeerNumber?, now: Instant) -> UInt64 {
        last += 1
        if let peer {
            open[last] = Open(peer: peer, until: now.advanced(byMilliseconds: Self.patienceMilliseconds))
        } else {
            results.append((last, nil))
        }
        return last
    }

    /// Nobody waits for an answer that comes too late, or from somebody else.
    mutating func receive(_ id: UInt64, _ answer: PeerAnswer, from peer: PeerNumber) {
        guard open[id]?.peer == peer else { return }
        open[id] = nil
        results.append((id, answer))
    }

    mutating func expire(now: Instant) {
        for id in open.keys.sorted() where open[id].map({ $0.until <= now }) ?? false {
            open[id] = nil
            results.append((id, nil))
        }
    }

    /// What is known since the last call; nil where no answer came.
    mutating func takeResults() -> [(id: UInt64, answer: PeerAnswer?)] {
        if results.isEmpty { return [] }
        defer { results = [] }
        return results
    }
}
