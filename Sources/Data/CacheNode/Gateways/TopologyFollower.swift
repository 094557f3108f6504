package import ClusterCore
package import PeerProtocol

/// A gateway's control plane: it follows the topology and the cluster time of one node, and turns to another when that one
/// fails or loses its lease.
///
/// It has one connection at a time. An outdated topology costs a hop, because the nodes check every request.
/// `ClusterChoice` decides which nodes it may follow.
package struct TopologyFollower {
    package enum Effect {
        /// `resolved` must follow, also after a failure.
        case resolve(HostAndPort)
        /// Open the connection and send a hello. `connected` or `disconnected` follows.
        case connect(Endpoint)
        /// Close it, without a call of `disconnected`.
        case disconnect
        case send(TopologyRequest)
        /// Merge this part of the cluster's list; see `UserFeed`. It precedes the first `publish` of the node that sent it.
        case adoptUsers(ApplicationList, level: UInt64)
        case publish(Topology)
        case adjustClock(ClockSetting)
        /// `condition` has changed.
        case report(Condition)
        /// A node of another cluster has responded.
        case reportOtherCluster(at: Endpoint, isFollowed: Bool)
    }

    package enum Condition: Hashable, Sendable {
        case starting
        case following
        /// Nodes respond, but none of them has a lease.
        case withoutQuorum
        /// No node of the cluster responds, so requests fail at once.
        case cutOff
    }

    private enum State {
        case idle(until: Instant)
        case connecting(until: Instant)
        case asking(known: UInt64, until: Instant)
        /// Between an update and the next request.
        case pausing(known: UInt64, until: Instant)
    }

    /// Tries every known address once.
    private struct Round {
        let beganAt: Instant
        var remaining: ArraySlice<Endpoint>
        var hasFoundNodeWithoutLease = false
    }

    /// How long a node may take to connect, or to send its heartbeat.
    private static let responseMilliseconds = TopologyFeed.heartbeatMilliseconds + 150
    /// While slices move, changes are collected for this long. It bounds the work of a node with many gateways.
    private static let updateMilliseconds: UInt64 = 50
    /// The pause after a round in which no node had a lease. It is random, so that gateways do not call together.
    private static let roundMilliseconds: ClosedRange<UInt64> = 50...100
    /// A gateway is cut off only when it has heard nothing for this long, so it outlasts the hot restart of a single node.
    private static let cutOffMilliseconds: UInt64 = 500
    /// A delayed update reports a cluster time that is too early, so the maximum of this many samples is used.
    private static let clockSamplesMax = 8

    private let startedAt: Instant
    private let rules: ClusterRules
    private var cluster: ClusterChoice
    private var seeds: GatewaySeeds
    private var routes: GatewayRoutes
    private var state: State
    /// Nil unless one has begun since the last update.
    private var round: Round?
    private var lastAddress: Endpoint?
    /// Whether the node at `lastAddress` belongs to the cluster.
    private var isCallingMember = false
    /// What that node has sent before it was known to belong to the cluster.
    private var heldUsers: (part: ApplicationList, level: UInt64)?
    /// When a node of the cluster last responded.
    private var heardAt: Instant
    private var clockOrigins: [Int64] = []
    private var random: Xoshiro256
    package private(set) var topology: Topology
    package private(set) var condition = Condition.starting

    /// - Parameters:
    ///   - clients: where this gateway's clients connect.
    ///   - previous: `knownNodes` of the previous process.
    package init(
        nodeGeneration: NodeGeneration,
        name: String,
        zone: String,
        clients: Topology.Clients = Topology.Clients(),
        seeds: [HostAndPort],
        previous: KnownNodes = KnownNodes(),
        rules: ClusterRules = .all,
        now: Instant,
        randomSeed: UInt64
    ) {
        (self.seeds, self.rules, startedAt) = (GatewaySeeds(seeds), rules, now)
        cluster = ClusterChoice(seeds: seeds.map(\.description), previous: previous, rules: rules)
        routes = GatewayRoutes(nodeGeneration: nodeGeneration, name: name, zone: zone, clients: clients)
        topology = routes.publish(isCutOff: false)
        (state, heardAt) = (.idle(until: now), now)
        random = Xoshiro256(seed: randomSeed)
    }

    /// For the next process.
    package var knownNodes: KnownNodes {
        var known = KnownNodes(addresses: cluster.addresses, seeds: seeds.names.map(\.description), ids: cluster.ids)
        known.clusterID = cluster.clusterID
        return known
    }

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
            noteSilence()
            effects.append(.disconnect)
            tryNext(now, &effects)
        }
    }

    /// - Parameter addresses: none if the name could not be resolved; the earlier ones stay then.
    package mutating func resolved(_ seed: HostAndPort, to addresses: [Endpoint], now: Instant) {
        if seeds.note(addresses, of: seed), case .idle = state { state = .idle(until: now) }
    }

    /// The node has sent its hello.
    package mutating func connected(to node: NodeID, now: Instant, effects: inout [Effect]) {
        guard case .connecting = state, let lastAddress else { return }
        (isCallingMember, heldUsers) = (cluster.isMember(node, at: lastAddress), nil)
        if isCallingMember, cluster.hasUpdate { noteResponse(at: now) }
        if !isCallingMember, cluster.noteStranger(node, at: lastAddress, now: now), !cluster.isOpen { seeds.expire() }
        ask(0, now, &effects)
    }

    /// A node has responded, for example to a worker. A late topology then does not mean that the gateway is cut off.
    package mutating func noteResponse(at time: Instant) {
        if rules.gatewaysOutlastLateFeeds { heardAt = max(heardAt, time) }
    }

    package mutating func disconnected(now: Instant, effects: inout [Effect]) {
        if case .idle = state { return }
        noteSilence()
        tryNext(now, &effects)
    }

    private mutating func noteSilence() {
        if case .connecting = state, let lastAddress { cluster.noteSilence(at: lastAddress) }
    }

    /// A node sends the users before its first update. Another cluster may accept the gateway's key too, so the users of an
    /// unknown node count only once the gateway follows it.
    package mutating func receive(users part: ApplicationList, level: UInt64, effects: inout [Effect]) {
        if isCallingMember { effects.append(.adoptUsers(part, level: level)) } else { heldUsers = (part, level) }
    }

    package mutating func receive(_ update: TopologyUpdate, now: Instant, effects: inout [Effect]) {
        guard case .asking(let known, _) = state else { return }
        let isFirstChoice = cluster.startsAtSeeds
        guard update.version != 0, isCallingMember || admit(update, now, &effects) else {
            if isCallingMember || (cluster.isOpen && update.version == 0) {
                heardAt = now
                round?.hasFoundNodeWithoutLease = true
            }
            effects.append(.disconnect)
            return tryNext(now, &effects)
        }
        (round, isCallingMember, heardAt) = (nil, true, now)
        if let held = heldUsers.take() { effects.append(.adoptUsers(held.part, level: held.level)) }
        adjustClock(to: update.clusterMilliseconds, now, &effects)
        guard update.version != known else { return ask(known, now, &effects) }
        cluster.adopt(update)
        routes.apply(update)
        publish(.following, &effects)
        let others = isFirstChoice ? seeds.addresses(includesOutdated: false).filter { $0 != lastAddress } : []
        guard isFirstChoice, !others.isEmpty || update.nodes.count > 1 else {
            state = .pausing(known: update.version, until: now.advanced(byMilliseconds: Self.updateMilliseconds))
            return
        }
        round = Round(beganAt: now, remaining: cluster.candidates(afterChoosingAmong: others, using: &random)[...])
        effects.append(.disconnect)
        tryNext(now, &effects)
    }

    /// Whether to follow an unknown node.
    private mutating func admit(_ update: TopologyUpdate, _ now: Instant, _ effects: inout [Effect]) -> Bool {
        guard let lastAddress else { return false }
        let isGone = condition == .cutOff && round.map { heardAt <= $0.beganAt } ?? true
        let decision = cluster.decide(
            about: update,
            from: lastAddress,
            seeds: seeds,
            isClusterGone: isGone,
            roundBeganAt: round?.beganAt ?? startedAt
        )
        if decision == .undecided { heardAt = now }
        if decision == .changeCluster || decision == .ignore(isFirst: true) {
            effects.append(.reportOtherCluster(at: lastAddress, isFollowed: decision == .changeCluster))
        }
        return decision == .follow || decision == .changeCluster
    }

    private mutating func ask(_ known: UInt64, _ now: Instant, _ effects: inout [Effect]) {
        state = .asking(known: known, until: now.advanced(byMilliseconds: Self.responseMilliseconds))
        var request = TopologyRequest(knownVersion: known)
        request.takesTenantSettings = true
        effects.append(.send(request))
    }

    private mutating func beginRound(_ now: Instant, _ effects: inout [Effect]) {
        for seed in seeds.takeDue(at: now) { effects.append(.resolve(seed)) }
        let resolvedBy = startedAt.advanced(byMilliseconds: Self.responseMilliseconds)
        // The choice of a cluster must not depend on which name is resolved first.
        guard !cluster.startsAtSeeds || seeds.hasAllResults || resolvedBy <= now else {
            state = .idle(until: resolvedBy)
            return
        }
        let addresses = seeds.addresses(includesOutdated: !cluster.isOpen)
        let candidates = cluster.candidates(seeds: addresses, failed: lastAddress, using: &random)
        round = Round(beganAt: now, remaining: candidates[...])
        tryNext(now, &effects)
    }

    private mutating func tryNext(_ now: Instant, _ effects: inout [Effect]) {
        guard let current = round else { return beginRound(now, &effects) }
        guard let address = round?.remaining.popFirst() else { return end(current, now, &effects) }
        lastAddress = address
        state = .connecting(until: now.advanced(byMilliseconds: Self.responseMilliseconds))
        effects.append(.connect(address))
    }

    /// No node has sent a topology.
    private mutating func end(_ round: Round, _ now: Instant, _ effects: inout [Effect]) {
        state = .idle(until: now.advanced(byMilliseconds: UInt64.random(in: Self.roundMilliseconds, using: &random)))
        var next = condition
        if round.hasFoundNodeWithoutLease {
            next = .withoutQuorum
        } else if heardAt > round.beganAt {
            if next == .cutOff { next = .following }
        } else if now.milliseconds(since: heardAt) >= Self.cutOffMilliseconds {
            next = .cutOff
        }
        if next != condition { publish(next, &effects) }
    }

    private mutating func publish(_ next: Condition, _ effects: inout [Effect]) {
        topology = routes.publish(isCutOff: next == .cutOff, lacksQuorum: next != .following)
        effects.append(.publish(topology))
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
