import ClusterCore
import PeerProtocol

/// Read-only admin requests that were forwarded to other nodes and await a reply.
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

    /// Registers a request and returns its id. `peer` is nil if the member is unreachable.
    mutating func ask(_ peer: PeerNumber?, now: Instant) -> UInt64 {
        last += 1
        if let peer {
            open[last] = Open(peer: peer, until: now.advanced(byMilliseconds: Self.patienceMilliseconds))
        } else {
            results.append((last, nil))
        }
        return last
    }

    /// Records a reply, unless it comes after the timeout or from another peer.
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

    /// The results since the last call. `answer` is nil if no reply came.
    mutating func takeResults() -> [(id: UInt64, answer: PeerAnswer?)] {
        if results.isEmpty { return [] }
        defer { results = [] }
        return results
    }
}
