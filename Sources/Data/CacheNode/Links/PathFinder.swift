package import ClusterCore
import PeerProtocol

// Routing around a broken link, after Nifty (Alfatafta et al., OSDI 2020).
//
//   suspicion ─▶ direct probe ─▶ relayed probe ─▶ direct probe ─▶ relayed probe ─▶ relay in use
//                 unanswered       passes          unanswered       passes
//
// A dead, paused or isolated member fails on both paths, and a slow one answers the direct probe first, so neither is
// relayed. A probe is a connection of its own and displaces no link.

/// A test of one path: a new connection on which the target echoes a payload.
package struct PathProbe: Hashable, Sendable {
    /// More than a jumbo frame, and within TCP's initial window.
    package static let payloadBytes = HealthProbe.fullSizeBytes

    package var target: Topology.Peer
    /// Nil for the direct path.
    package var relay: Topology.Peer?
    /// It fails after this time.
    package var milliseconds: UInt64
    fileprivate var round: UInt64 = 0

    package init(target: Topology.Peer, relay: Topology.Peer?, milliseconds: UInt64) {
        (self.target, self.relay, self.milliseconds) = (target, relay, milliseconds)
    }
}

/// Decides for all threads of a node or gateway which members they reach through a relay, and through which.
package struct PathFinder: Sendable {
    /// How often a thread checks whether what it has sent is acknowledged.
    package static let stallCheckMilliseconds: UInt64 = 150
    /// The head start of a direct probe.
    static let leadMilliseconds: UInt64 = 250
    /// The timeout of a relayed probe, and the interval of the probes while a relay is in use.
    static let roundMilliseconds: UInt64 = 500
    /// So many direct probes in a row end the relaying. The number doubles with each relapse, up to three times.
    static let returnRounds = 4
    /// A link that breaks again within this time has relapsed.
    private static let relapseMilliseconds: UInt64 = 60_000
    /// A member that no path has reached for so many rounds is down, and keeps no relay.
    private static let failedRoundsMax = 10
    /// The pause after a failed search doubles within this range.
    private static let restMilliseconds: ClosedRange<UInt64> = 100...3200
    /// Further suspicions are dropped. Threads repeat them for as long as their cause lasts.
    private static let searchesMax = 4

    private enum State: Sendable {
        /// Suspicions are ignored until then.
        case resting(until: Instant)
        /// The three steps of a search, which runs twice.
        case suspected(isRepeat: Bool)
        case probingDirect(until: Instant, isRepeat: Bool)
        case probingRelay(isRepeat: Bool)
        /// Both paths are probed in each round.
        case relayed(nextRound: Instant, directPasses: Int)

        var deadline: Instant {
            switch self {
            case .resting, .probingRelay: .distantFuture
            case .suspected: Instant(nanoseconds: 0)
            case .probingDirect(let until, _), .relayed(let until, _): until
            }
        }

        var isSearching: Bool {
            switch self {
            case .resting, .relayed: false
            case .suspected, .probingDirect, .probingRelay: true
            }
        }
    }

    private struct Path: Sendable {
        var state = State.resting(until: Instant(nanoseconds: 0))
        /// Results of earlier searches and rounds are ignored.
        var round: UInt64 = 0
        /// The probes of the present round that have no result yet; only while `relayed`.
        var openProbes = 0
        /// The relay to probe next; nil if the next in turn.
        var candidate: NodeID?
        /// Rises with every relayed probe that fails.
        var turn: UInt64 = 0
        /// Relayed probes that have failed in a row.
        var failures = 0
        var relapses = 0
        var returnedAt: Instant?

        var deadline: Instant { openProbes > 0 ? .distantFuture : state.deadline }
    }

    private let rules: ClusterRules
    private var topology: Topology?
    /// By id, so that a path outlasts a restart of its target.
    private var paths: [NodeID: Path] = [:]
    /// For each member that is not reached directly, the member that relays.
    package private(set) var relays: [NodeID: NodeID] = [:]
    package private(set) var nextDeadline = Instant.distantFuture

    package init(rules: ClusterRules = .all) { self.rules = rules }

    package mutating func adopt(_ topology: Topology) {
        guard exchange(&self.topology, with: topology)?.peers != topology.peers else { return }
        paths = paths.filter { topology.peer(withID: $0.key) != nil }
        relays = relays.filter { topology.peer(withID: $0.key) != nil }
        refreshDeadline()
    }

    /// Call it if connecting to the member failed, a connection stalled, or the member connected through a relay.
    package mutating func suspect(_ peer: PeerNumber, now: Instant) {
        guard rules.relaysBrokenLinks, let topology, topology.peers.count > 2,
            let target = topology.peer(peer)?.nodeGeneration.node
        else { return }
        var path = paths[target] ?? Path()
        guard case .resting(let until) = path.state, until <= now,
            paths.values.count(where: { $0.state.isSearching }) < Self.searchesMax
        else { return }
        if now.milliseconds(since: until) > Self.restMilliseconds.upperBound { path.failures = 0 }
        path.state = .suspected(isRepeat: false)
        paths[target] = path
        refreshDeadline()
    }

    /// Returns the probes to start. `finish` must follow for each.
    package mutating func advance(to now: Instant) -> [PathProbe] {
        guard nextDeadline <= now else { return [] }
        var probes: [PathProbe] = []
        for id in paths.keys.sorted() {
            guard var path = paths[id], path.deadline <= now, let target = topology?.peer(withID: id) else { continue }
            for var probe in advance(&path, to: target, now) {
                probe.round = path.round
                probes.append(probe)
            }
            paths[id] = path
        }
        refreshDeadline()
        return probes
    }

    private mutating func advance(_ path: inout Path, to target: Topology.Peer, _ now: Instant) -> [PathProbe] {
        guard let relay = candidate(for: target, path) else {
            rest(&path, to: target, Self.roundMilliseconds, now)
            return []
        }
        let relayed = PathProbe(target: target, relay: relay, milliseconds: Self.roundMilliseconds)
        switch path.state {
        case .resting, .probingRelay: return []
        case .suspected(let isRepeat):
            path.state = .probingDirect(until: now.advanced(byMilliseconds: Self.leadMilliseconds), isRepeat: isRepeat)
            // It outlasts the relayed probe, so a member that wakes up answers both.
            return [PathProbe(target: target, relay: nil, milliseconds: 2 * Self.roundMilliseconds)]
        case .probingDirect(_, let isRepeat):
            path.state = .probingRelay(isRepeat: isRepeat)
            return [relayed]
        case .relayed(_, let passes):
            path.state = .relayed(nextRound: now.advanced(byMilliseconds: Self.roundMilliseconds), directPasses: passes)
            path.openProbes = 2
            return [PathProbe(target: target, relay: nil, milliseconds: Self.roundMilliseconds), relayed]
        }
    }

    /// Each caller begins with another member, which spreads the load.
    private func candidate(for target: Topology.Peer, _ path: Path) -> Topology.Peer? {
        guard let topology else { return nil }
        let others = topology.peers.filter {
            $0.number != topology.own && $0.number != target.number && relays[$0.nodeGeneration.node] == nil
        }
        if let kept = others.first(where: { $0.nodeGeneration.node == path.candidate }) { return kept }
        let first = (topology.ownNodeGeneration?.node.low ?? 0) ^ target.nodeGeneration.node.low
        return others.isEmpty ? nil : others[Int((first &+ path.turn) % UInt64(others.count))]
    }

    package mutating func finish(_ probe: PathProbe, hasPassed: Bool, now: Instant) {
        let target = probe.target.nodeGeneration.node
        guard var path = paths[target], path.round == probe.round else { return }
        path.openProbes = max(0, path.openProbes - 1)
        if let relay = probe.relay?.nodeGeneration.node {
            if hasPassed {
                notePass(through: relay, &path, to: target, now)
            } else {
                noteRelayFailure(&path, to: probe.target, now)
            }
        } else {
            noteDirect(hasPassed: hasPassed, &path, to: probe.target, now)
        }
        paths[target] = path
        refreshDeadline()
    }

    private mutating func noteDirect(hasPassed: Bool, _ path: inout Path, to target: Topology.Peer, _ now: Instant) {
        if case .relayed(let nextRound, let passes) = path.state {
            path.state = .relayed(nextRound: nextRound, directPasses: hasPassed ? passes + 1 : 0)
            let isDue = passes + 1 >= Self.returnRounds << path.relapses || path.failures > 0
            guard hasPassed, isDue, rules.returnsToDirectLinks else { return }
            path.returnedAt = now
        }
        guard hasPassed else { return }
        path.failures = 0
        rest(&path, to: target, Self.roundMilliseconds, now)
    }

    private mutating func notePass(through relay: NodeID, _ path: inout Path, to target: NodeID, _ now: Instant) {
        (path.candidate, path.failures) = (relay, 0)
        switch path.state {
        case .probingRelay(isRepeat: false): path.state = .suspected(isRepeat: true)
        case .probingRelay:
            let isRelapse = path.returnedAt.map { now.milliseconds(since: $0) < Self.relapseMilliseconds } ?? false
            path.relapses = isRelapse ? min(path.relapses + 1, 3) : 0
            path.round += 1
            path.state = .relayed(nextRound: now.advanced(byMilliseconds: Self.roundMilliseconds), directPasses: 0)
            relays[target] = relay
        case .relayed: relays[target] = relay
        case .resting, .suspected, .probingDirect: break
        }
    }

    private mutating func noteRelayFailure(_ path: inout Path, to target: Topology.Peer, _ now: Instant) {
        guard path.state.isSearching || rules.replacesSilentRelays else { return }
        let pause = min(Self.restMilliseconds.lowerBound << min(path.failures, 8), Self.restMilliseconds.upperBound)
        (path.candidate, path.turn, path.failures) = (nil, path.turn + 1, path.failures + 1)
        if case .probingRelay(isRepeat: false) = path.state, path.failures == 1 {
            // The first relay may be down, or share the fault.
            path.state = .probingDirect(until: now, isRepeat: false)
        } else if path.state.isSearching || path.failures >= Self.failedRoundsMax {
            rest(&path, to: target, pause, now)
        }
    }

    /// Ends a search or the use of a relay.
    private mutating func rest(_ path: inout Path, to target: Topology.Peer, _ milliseconds: UInt64, _ now: Instant) {
        path.state = .resting(until: now.advanced(byMilliseconds: milliseconds))
        (path.round, path.openProbes) = (path.round + 1, 0)
        relays[target.nodeGeneration.node] = nil
    }

    private mutating func refreshDeadline() {
        nextDeadline = paths.values.reduce(Instant.distantFuture) { min($0, $1.deadline) }
    }
}

extension Topology {
    /// The newest generation of a member.
    package func peer(withID node: NodeID) -> Peer? { peers.last { $0.nodeGeneration.node == node } }
}
