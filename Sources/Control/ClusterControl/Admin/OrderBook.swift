import ClusterCore

/// State-changing admin requests that were forwarded to other nodes and await a reply.
struct OrderBook: Sendable {
    /// How long an answer is waited for.
    static let patienceMilliseconds: UInt64 = 5000

    typealias Result = (id: UInt64, outcome: OrderOutcome)

    private struct Open: Sendable {
        var peer: PeerNumber
        var until: Instant
    }

    private var open: [UInt64: Open] = [:]
    private var last: UInt64 = 0
    private var results: [Result] = []

    var isWaiting: Bool { !open.isEmpty }

    /// The number of a new order.
    mutating func number() -> UInt64 {
        last += 1
        return last
    }

    /// Records that the request was sent.
    mutating func send(_ id: UInt64, to peer: PeerNumber, now: Instant) {
        open[id] = Open(peer: peer, until: now.advanced(byMilliseconds: Self.patienceMilliseconds))
    }

    /// Records a result that needs no reply from another node.
    mutating func settle(_ id: UInt64, _ outcome: OrderOutcome) { results.append((id, outcome)) }

    /// Records another node's reply. A reply after the timeout is ignored.
    mutating func receive(_ id: UInt64, _ outcome: OrderOutcome) {
        if open.removeValue(forKey: id) != nil { settle(id, outcome) }
    }

    /// Fails the requests that have timed out or whose node is gone.
    mutating func expire(now: Instant, isGone: (PeerNumber) -> Bool, name: (PeerNumber) -> String) {
        for id in open.keys.sorted() {
            guard let order = open[id], order.until <= now || isGone(order.peer) else { continue }
            open[id] = nil
            settle(id, .refused(.noAnswer(name: name(order.peer))))
        }
    }

    /// The results since the last call.
    mutating func takeResults() -> [Result] {
        if results.isEmpty { return [] }
        defer { results = [] }
        return results
    }
}
