package import ClusterCore
package import PeerProtocol

/// A gateway's control plane: it follows the topology and the cluster time of one node, and turns to another when that one
/// fails or loses its lease.
///
/// It has one connection at a time. An outdated topology costs a hop, because the nodes check every request.
package struct TopologyFollower {
    package enum Effect {
        case resolve(HostAndPort)
        /// Open the connection and send a hello. `connected` or `disconnected` follows.
        case connect(Endpoint)
        /// Close it, without a call of `disconnected`.
        case disconnect
        case send(TopologyRequest)
        case publish(Topology)
        case adjustClock(ClockSetting)
        /// `condition` has changed.
        case report(Condition)
    }

    package enum Condition: Hashable, Sendable {
        case starting
        case following
        /// Nodes respond, but none of them has a lease.
        case withoutQuorum
        /// No node responds, so requests fail at once.
        case cutOff
    }

    private enum State {
        case idle(until: Instant)
        case connecting(until: Instant)
        case asking(known: UInt64, until: Instant)
        /// Between an update and the next request.
        case pausing(known: UInt64, until: Instant)
    }

    /// How long a node may take to connect, or to send its heartbeat.
    private static let responseMilliseconds = TopologyFeed.heartbeatMilliseconds + 150
    /// While slices move, changes are collected for this long. It bounds the work of a node with many gateways.
    private static let updateMilliseconds: UInt64 = 10
    /// The pause after a round in which no node had a lease.
    private static let roundMilliseconds: UInt64 = 100
    /// A gateway is cut off only when it has heard nothing for this long, so it outlasts the hot restart of a single node.
    private static let cutOffMilliseconds: UInt64 = 500
    private static let resolveMilliseconds: UInt64 = 1000
    /// A delayed update shows too early a cluster time, so the latest of so many counts.
    private static let clockSamplesMax = 8

    private let seeds: [HostAndPort]
    private var seedAddresses: [[Endpoint]]
    private var resolveAt = Instant(nanoseconds: 0)
    private var remembered: [Endpoint]
    private var routes: GatewayRoutes
    private var state: State
    /// The rest of this round, in which every known address is tried once.
    private var candidates: [Endpoint] = []
    /// Nil unless a round has begun since the last update; else whether a node has responded in it.
    private var hasRoundReached: Bool?
    private var lastAddress: Endpoint?
    private var heardAt: Instant
    private var clockOrigins: [Int64] = []
    private var random: Xoshiro256
    package private(set) var topology: Topology
    package private(set) var condition = Condition.starting

    /// - Parameters:
    ///   - clients: where this gateway's clients connect.
    ///   - remembered: `nodeAddresses` of the previous process.
    package init(
        life: Life,
        name: String,
        zone: String,
        clients: Topology.Clients = Topology.Clients(),
        seeds: [HostAndPort],
        remembered: [Endpoint] = [],
        now: Instant,
        randomSeed: UInt64
    ) {
        (self.seeds, self.remembered) = (seeds, remembered)
        seedAddresses = seeds.map { _ in [] }
        routes = GatewayRoutes(life: life, name: name, zone: zone, clients: clients)
        topology = routes.publish(isCutOff: false)
        (state, heardAt) = (.idle(until: now), now)
        random = Xoshiro256(seed: randomSeed)
    }

    /// The cluster addresses of the nodes in the last update.
    package var nodeAddresses: [Endpoint] { routes.nodes.isEmpty ? remembered : routes.nodes.map(\.cluster) }

    package var nextDeadline: Instant {
        switch state {
        case .idle(let until), .connecting(let until), .asking(_, let until), .pausing(_, let until): until
        }
    }

    package mutating func advance(to now: Instant, effects: inout [Effect]) {
        guard nextDeadline <= now else { return }
        switch state {
        case .pausing(let known, _): ask(known, now, &effects)
        case .idle: beginRound(now, &effects)
        case .connecting, .asking:
            effects.append(.disconnect)
            tryNext(now, &effects)
        }
    }

    /// - Parameter addresses: none if the name could not be resolved; the earlier ones stay then.
    package mutating func resolved(_ seed: HostAndPort, to addresses: [Endpoint], now: Instant) {
        guard let index = seeds.firstIndex(of: seed), !addresses.isEmpty, Set(addresses) != Set(seedAddresses[index])
        else { return }
        seedAddresses[index] = addresses
        if case .idle = state { state = .idle(until: now) }
    }

    /// The node has sent its hello.
    package mutating func connected(now: Instant, effects: inout [Effect]) {
        if case .connecting = state { ask(0, now, &effects) }
    }

    package mutating func disconnected(now: Instant, effects: inout [Effect]) {
        if case .idle = state { return }
        tryNext(now, &effects)
    }

    package mutating func receive(_ update: TopologyUpdate, now: Instant, effects: inout [Effect]) {
        guard case .asking(let known, _) = state else { return }
        heardAt = now
        guard update.version != 0 else {
            if hasRoundReached != nil { hasRoundReached = true }
            effects.append(.disconnect)
            return tryNext(now, &effects)
        }
        (candidates, hasRoundReached) = ([], nil)
        adjustClock(to: update.clusterMilliseconds, now, &effects)
        guard update.version != known else { return ask(known, now, &effects) }
        routes.apply(update)
        publish(isCutOff: false, &effects)
        change(to: .following, &effects)
        state = .pausing(known: update.version, until: now.advanced(byMilliseconds: Self.updateMilliseconds))
    }

    private mutating func ask(_ known: UInt64, _ now: Instant, _ effects: inout [Effect]) {
        state = .asking(known: known, until: now.advanced(byMilliseconds: Self.responseMilliseconds))
        effects.append(.send(TopologyRequest(knownVersion: known)))
    }

    private mutating func beginRound(_ now: Instant, _ effects: inout [Effect]) {
        if resolveAt <= now {
            resolveAt = now.advanced(byMilliseconds: Self.resolveMilliseconds)
            effects += seeds.map { .resolve($0) }
        }
        candidates = Set(nodeAddresses + seedAddresses.joined()).sorted().shuffled(using: &random)
        // The node that has just failed comes last.
        if let last = lastAddress, let index = candidates.firstIndex(of: last) { candidates.swapAt(0, index) }
        hasRoundReached = false
        tryNext(now, &effects)
    }

    private mutating func tryNext(_ now: Instant, _ effects: inout [Effect]) {
        guard let hasRoundReached else { return beginRound(now, &effects) }
        if let address = candidates.popLast() {
            lastAddress = address
            state = .connecting(until: now.advanced(byMilliseconds: Self.responseMilliseconds))
            return effects.append(.connect(address))
        }
        state = .idle(until: now.advanced(byMilliseconds: Self.roundMilliseconds))
        guard hasRoundReached || now.milliseconds(since: heardAt) >= Self.cutOffMilliseconds else { return }
        if topology.isCutOff == hasRoundReached { publish(isCutOff: !hasRoundReached, &effects) }
        change(to: hasRoundReached ? .withoutQuorum : .cutOff, &effects)
    }

    private mutating func publish(isCutOff: Bool, _ effects: inout [Effect]) {
        topology = routes.publish(isCutOff: isCutOff)
        effects.append(.publish(topology))
    }

    private mutating func change(to next: Condition, _ effects: inout [Effect]) {
        if exchange(&condition, with: next) != next { effects.append(.report(next)) }
    }

    /// `stats` reports the cluster time, from which clients may compute absolute expiry times.
    private mutating func adjustClock(to milliseconds: UInt64, _ now: Instant, _ effects: inout [Effect]) {
        let before = clockOrigins.max()
        let origin = Now(instant: now, unixMilliseconds: milliseconds).origin
        clockOrigins = clockOrigins.suffix(Self.clockSamplesMax - 1) + [origin]
        if let latest = clockOrigins.max(), latest != before {
            effects.append(.adjustClock(ClockSetting(origin: latest)))
        }
    }
}
