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
    package let movesPerSecond: Double
    package let sourceHitShare: Double?
    package let availableSides: [Side]
    package let isReady: Bool
    package private(set) var problems: [String] = []
    private let hasShortConnections: Bool
    private let coversMinute: Bool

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

        for upstream in phase == .henge ? [bridge.henge] : [bridge.old, bridge.henge] {
            if let problem = upstream.problem { problems.append("\(upstream.side.title) is unavailable: \(problem)") }
        }
        if !bridge.acceptsClients {
            problems.append("clients are refused until the old server accepts the flush of --flush-after-crash")
        }
        if bridge.mover?.isOverdue == true { problems.append("a move is overdue, so writes fail") }
        if let failure = bridge.mover?.lastFailure, isRecent(failure.time) { problems.append(failure.reason) }
        if phase != .old, let directClients, !directClients.isEmpty {
            let names = DirectClientWatch.summary(directClients)
            problems.append("direct clients of the old server cause stale values: \(names); point them at the bridge")
        }
    }

    package var advice: String {
        switch phase {
        case .old: adviceBeforeSwitch
        case .toHenge, .toOld:
            adviceWhileMoving
                + (hasShortConnections ? "; check that only monitors still connect to the old server" : "")
        case .henge:
            "once all bridges have finished, point the applications at Henge, then stop the bridges and the pool"
        }
    }

    private var adviceBeforeSwitch: String {
        guard availableSides == Side.allCases else { return "make both sides available before you switch" }
        guard let directClients else {
            return
                "the old server does not list its clients; once all use the bridge, run 'henge bridge switch --force'"
        }
        if !directClients.isEmpty {
            return
                "point these direct clients at the bridge before you switch: \(DirectClientWatch.summary(directClients))"
        }
        return hasShortConnections
            ? "another client has just connected to the old server; once all use the bridge, run 'henge bridge switch'"
            : "no client goes direct; run 'henge bridge switch' to move to Henge"
    }

    private var adviceWhileMoving: String {
        if itemsLeft == 0 { return "every item has moved; run 'henge bridge finish'" }
        guard coversMinute, let sourceHitShare, sourceHitShare < Self.cheapShare else {
            return "wait for more keys to move, or read those from 'henge bridge keys'; then run 'henge bridge finish'"
        }
        return
            "'henge bridge finish' now costs under 1% of the hits, and the sessions that have not been used in this phase"
    }
}
