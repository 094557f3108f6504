import ClusterCore
import DequeModule

/// The moves and hits of the last minute of a phase.
struct RecentProgress {
    private static let samplesMax = 60

    private var samples: Deque<(time: Instant, moves: Int, hits: Int)> = []

    /// Whether the samples cover a whole minute.
    var isComplete: Bool { samples.count == Self.samplesMax }

    mutating func sample(_ context: BridgeContext) {
        if isComplete { samples.removeFirst() }
        samples.append((context.now.instant, context.counts.movedItems, context.counts.hits))
    }

    func rates(_ context: BridgeContext) -> (movesPerSecond: Double, sourceHitShare: Double?) {
        guard let first = samples.first else { return (0, nil) }
        let moves = Double(context.counts.movedItems - first.moves)
        // A write moves its key without a hit.
        let hits = max(Double(context.counts.hits - first.hits), moves)
        let seconds = max(Double(context.now.instant.milliseconds(since: first.time)) / 1000, 1)
        return (moves / seconds, hits > 0 ? moves / hits : nil)
    }
}

/// A bridge's progress and problems, and what the operator should do next.
package struct BridgeStatus: Sendable {
    /// `finish` counts as cheap below this share of hits from the source.
    private static let cheapShare = 0.01

    package let phase: Phase
    package let counts: BridgeCounts
    package let clients: Int
    /// Nil if the old server does not list them.
    package let directClients: [String]?
    package let itemsLeft: Int?
    /// See `LimitWatch`.
    package let oldBytes: Int?
    package let hengeBytes: Int?
    package let hasGoneBack: Bool
    package let abandonedConnections: Int
    package let movesPerSecond: Double
    package let sourceHitShare: Double?
    package let availableSides: [Side]
    package let isReady: Bool
    package private(set) var problems: [String] = []
    private let hasShortConnections: Bool
    private let coversMinute: Bool
    private let isHengeSick: Bool
    private let isHengeTooSmall: Bool
    private let hasLostItems: Bool

    package init(_ bridge: BridgeCore) {
        let context = bridge.context
        func isRecent(_ time: Instant?) -> Bool { time != nil && !context.hasElapsed(Limits.watch, since: time) }
        let rates = bridge.progress.rates(context)
        phase = bridge.state.phase
        counts = context.counts
        clients = bridge.sessions.count
        directClients = bridge.watch.clients(ignoring: bridge.state.ignoredHosts)
        itemsLeft = phase == .old || phase == .toHenge ? bridge.watch.itemCount : nil
        movesPerSecond = rates.movesPerSecond
        sourceHitShare = phase.source == nil ? nil : rates.sourceHitShare
        availableSides = [bridge.old, bridge.henge].filter { $0.problem == nil }.map(\.side)
        isReady = bridge.acceptsClients && bridge.target.problem == nil
        hasShortConnections = isRecent(bridge.watch.lastDirectConnection)
        coversMinute = bridge.progress.isComplete
        (oldBytes, hengeBytes) = (bridge.limits.oldBytes, bridge.limits.hengeBytes)
        hasGoneBack = bridge.state.hasGoneBack == true
        abandonedConnections = bridge.henge.abandoned.count
        let awaitsWrites = bridge.mover?.awaitsAbandonedWrites ?? (phase == .old && bridge.henge.abandoned.mayWrite)
        isHengeSick = bridge.henge.problem != nil || bridge.limits.lacksQuorum || awaitsWrites
        let shortfall = phase == .old && !hasGoneBack ? bridge.limits.hengeShortfall : nil
        let losses = bridge.mover.map { Self.losses(of: $0, at: bridge.target.side) } ?? []
        (isHengeTooSmall, hasLostItems) = (shortfall != nil, !losses.isEmpty)

        for upstream in phase == .henge ? [bridge.henge] : [bridge.old, bridge.henge] {
            if let problem = upstream.problem { problems.append("\(upstream.side.title) is unavailable: \(problem)") }
        }
        if bridge.limits.lacksQuorum, bridge.henge.problem == nil {
            problems.append("Henge has no quorum, or its gateway reaches no node; see 'henge status'")
        }
        if awaitsWrites, phase != .old {
            problems.append("Henge has not ended the requests that the bridge gave up, so no key moves and writes fail")
        }
        problems += [bridge.limits.bridgeShortfall, shortfall].compactMap { $0 } + losses
        if isRecent(context.lastUnknownLogin) {
            problems.append("a client's login is not that of --old-login-file; pass --users-file for other users")
        }
        if bridge.lacksCrashFlush {
            problems.append("clients are refused until the old server accepts the flush of --flush-after-crash")
        }
        if bridge.mover?.isOverdue == true { problems.append("a move is overdue, so writes fail") }
        if let failure = bridge.mover?.lastFailure, isRecent(failure.time) { problems.append(failure.reason) }
        if phase != .old, let directClients, !directClients.isEmpty {
            let names = DirectClientWatch.summary(directClients)
            problems.append("direct clients of the old server cause stale values: \(names); point them at the bridge")
        }
    }

    private static func losses(of mover: Mover, at target: Side) -> [String] {
        var losses: [String] = []
        if mover.oversizedCount > 0 {
            let count = Readable.count(mover.oversizedCount)
            losses.append("items that are too large for \(target.title) are lost, \(count) so far; raise its limit")
        }
        if case let percent = mover.sample.lostPercent, percent > 0 {
            losses.append(
                "Henge has evicted or flushed about \(percent)% of the moved items; see 'henge memory' before you move more"
            )
        }
        return losses
    }

    package var advice: String {
        switch phase {
        case .old where hasGoneBack:
            "the bridge has gone back; point the applications at the pool, or run 'henge flush' and switch again"
        case .old: adviceBeforeSwitch
        case .toHenge where isHengeSick, .henge where isHengeSick:
            "repair Henge, or run 'henge bridge back' to serve from the old server"
        case .toOld where isHengeSick:
            "writes fail until Henge is repaired; to give up its items instead, run 'henge bridge finish'"
        case .toHenge, .toOld:
            adviceWhileMoving
                + (hasShortConnections ? "; check that only monitors still connect to the old server" : "")
        case .henge:
            "once all bridges have finished, point the applications at Henge, then stop the bridges and the pool"
        }
    }

    private var adviceBeforeSwitch: String {
        guard availableSides == Side.allCases, !isHengeSick else {
            return "make both sides available before you switch"
        }
        if isHengeTooSmall { return "make room in Henge before you switch, or accept the loss with --allow-loss" }
        guard let directClients else {
            return
                "the old server does not list its clients; once all use the bridge, run 'henge bridge switch --force'"
        }
        if !directClients.isEmpty {
            return
                "point these direct clients at the bridge before you switch: \(DirectClientWatch.summary(directClients))"
        }
        return hasShortConnections
            ? "another client has just connected to the old server; once all use the bridge, run 'henge bridge switch', "
                + "with --allow-short-connections if that is a health check"
            : "no client goes direct; run 'henge bridge switch' to move to Henge"
    }

    private var adviceWhileMoving: String {
        if itemsLeft == 0 {
            return (hasLostItems ? "no item is left to move" : "every item has moved") + "; run 'henge bridge finish'"
        }
        guard coversMinute, let sourceHitShare, sourceHitShare < Self.cheapShare else {
            return "wait for more keys to move, or read those from 'henge bridge keys'; then run 'henge bridge finish'"
        }
        return
            "'henge bridge finish' now costs under 1% of the hits, and the sessions that have not been used in this phase"
    }
}
