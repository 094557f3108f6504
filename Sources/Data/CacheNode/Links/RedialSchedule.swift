import ClusterCore

/// When a thread dials each member again. In a large cluster the delay doubles with every attempt that fails.
struct RedialSchedule: Sendable {
    private var attempts: [PeerNumber: (due: Instant, failures: UInt64)] = [:]
    private var pace = ClusterPace()
    /// Nil where so few threads dial that they need no jitter.
    private var random: Xoshiro256?
    private let isGateway: Bool

    init(isGateway: Bool) { self.isGateway = isGateway }

    subscript(peer: PeerNumber) -> Instant { attempts[peer]?.due ?? Instant(nanoseconds: 0) }

    mutating func adopt(_ topology: Topology) {
        attempts = attempts.filter { topology.peer($0.key) != nil }
        pace = ClusterPace(members: topology.peers.count)
        guard random == nil, isGateway || pace.isLarge, let own = topology.ownNodeGeneration else { return }
        random = Xoshiro256(seed: own.node.low ^ own.generation)
    }

    /// An attempt begins, or an attempt or a connection has ended.
    mutating func postpone(_ peer: PeerNumber, hasFailed: Bool, now: Instant) {
        let failures = min((attempts[peer]?.failures ?? 0) + (hasFailed ? 1 : 0), 8)
        var delay = min(LinkRules.retryMilliseconds << failures, pace.redialMillisecondsMax)
        if let bits = random?.next() { delay = delay / 2 + bits % delay }
        attempts[peer] = (now.advanced(byMilliseconds: delay), failures)
    }

    /// A connection with the member works, in either direction.
    mutating func noteContact(with peer: PeerNumber) {
        attempts[peer]?.failures = 0
        if pace.isLarge { attempts[peer] = nil }
    }

    mutating func hasten(to instant: Instant) { attempts = attempts.mapValues { (min($0.due, instant), 0) } }
}
