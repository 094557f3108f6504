import ClusterCore

/// Orders that operators gave here for other nodes, until these have answered.
struct OrderBook: Sendable {
    /// How long an answer is waited for.
    static let patienceMilliseconds: UInt64 = 5000

    /// What came of an order.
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

    /// The order is on its way.
    mutating func send(_ id: UInt64, to peer: PeerNumber, now: Instant) {
        open[id] = Open(peer: peer, until: now.advanced(byMilliseconds: Self.patienceMilliseconds))
    }

    /// What came of an order is known without another node's answer.
    mutating func settle(_ id: UInt64, _ outcome: OrderOutcome) { results.append((id, outcome)) }

    /// Another node has answered. Nobody waits for an answer that comes too late.
    mutating func receive(_ id: UInt64, _ outcome: OrderOutcome) {
        if open.removeValue(forKey: id) != nil { settle(id, outcome) }
    }

    /// Gives up on answers that will not come: their time is over, or `isGone` says so of the node.
    mutating func expire(now: Instant, isGone: (PeerNumber) -> Bool, name: (PeerNumber) -> String) {
        for id in open.keys.sorted() {
            guard let order = open[id], order.until <= now || isGone(order.peer) else { continue }
            open[id] = nil
            settle(id, .refused(.noAnswer(name: name(order.peer))))
        }
    }

    /// What is known since the last call.
    mutating func takeResults() -> [Result] {
        if results.isEmpty { return [] }
        defer { results = [] }
        return results
    }
}
