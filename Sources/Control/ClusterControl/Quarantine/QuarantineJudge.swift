import ClusterCore
import SliceTable

/// Decides when a quarantine begins and ends, and when its node is fenced. Every node follows the log with it, and the
/// leader acts.
struct QuarantineJudge: Sendable {
    enum Action: Equatable {
        case record(Quarantine)
        case fence(abandonsLastCopies: Bool)
    }

    /// The first probation. It doubles with each relapse, up to 640 s.
    private static let probationMillisecondsMin: UInt64 = 10_000
    private static let relapsesMax: UInt8 = 6
    /// A quarantine this soon after the same node's last one is a relapse.
    private static let relapseMilliseconds: UInt64 = 3_600_000
    /// For how long the node may hand off before it is fenced.
    private static let handoffMilliseconds: UInt64 = 500
    private static let lastCopyMilliseconds: UInt64 = 10_000
    /// An obstacle must last this long to lift a quarantine, because a fenced node may be back in a moment.
    private static let obstacleMilliseconds: UInt64 = 1000
    /// For this long after an obstacle no quarantine begins, so that replicas can catch up.
    private static let calmMilliseconds: UInt64 = 3000
    private static let retryMilliseconds: UInt64 = 500

    /// The log's latest quarantine, and when this node saw it begin or end.
    private(set) var latest: Quarantine?
    private var changedAt = Instant(nanoseconds: 0)
    private var passingSince: Instant?
    private var obstacleSince: Instant?
    private var idleUntil = Instant(nanoseconds: 0)
    /// The node's last copies, and since when it has had so many.
    private var lastCopies: (count: Int, since: Instant)?

    var node: NodeID? { latest.flatMap { $0.isActive ? $0.node : nil } }

    var probationMilliseconds: UInt64 {
        Self.probationMillisecondsMin << UInt64(min(latest?.relapses ?? 0, Self.relapsesMax))
    }

    /// The node, if it has been quarantined for so long.
    func node(forMilliseconds milliseconds: UInt64, now: Instant) -> NodeID? {
        now.milliseconds(since: changedAt) >= milliseconds ? node : nil
    }

    /// The log's quarantine has changed.
    mutating func follow(_ quarantine: Quarantine?, now: Instant) {
        self = QuarantineJudge()
        latest = quarantine
        changedAt = now
        if node == nil { idleUntil = now.advanced(byMilliseconds: Self.calmMilliseconds) }
    }

    /// This node does not lead, so it has not watched the node without a gap.
    mutating func standBy() {
        passingSince = nil
        obstacleSince = nil
        lastCopies = nil
    }

    /// Decides about a sick node while none is quarantined.
    mutating func judge(_ sick: NodeID, _ evidence: SickEvidence, hasObstacle: Bool, now: Instant) -> Action? {
        if hasObstacle { idleUntil = now.advanced(byMilliseconds: Self.calmMilliseconds) }
        var new = Quarantine(node: sick, evidence: evidence)
        if let latest, latest.node == sick, now.milliseconds(since: changedAt) < Self.relapseMilliseconds {
            new.relapses = min(latest.relapses, Self.relapsesMax - 1) + 1
        }
        return paced(.record(new), now)
    }

    /// Decides about the quarantined node.
    ///
    /// - Parameters:
    ///   - passes: see `HealthBoard.passes`.
    ///   - canServe: whether it takes part in the log and answers probes, however slowly.
    mutating func review(
        _ slices: QuarantinedSlices,
        passes: Bool,
        canServe: Bool,
        hasObstacle: Bool,
        rules: ClusterRules = .all,
        now: Instant
    ) -> Action? {
        guard var lifted = latest, lifted.isActive else { return nil }
        lifted.isActive = false
        passingSince = passes && rules.quarantinedNodesReturn ? passingSince ?? now : nil
        obstacleSince = hasObstacle ? obstacleSince ?? now : nil
        if now.milliseconds(since: passingSince ?? now) >= probationMilliseconds
            || now.milliseconds(since: obstacleSince ?? now) >= Self.obstacleMilliseconds
        {
            return paced(.record(lifted), now)
        }
        if lastCopies?.count != slices.lastCopies || (slices.lastCopies > 0 && canServe) {
            lastCopies = (slices.lastCopies, now)
        }
        let waited = now.milliseconds(since: lastCopies?.since ?? now)
        if slices.lastCopies > 0, waited >= Self.lastCopyMilliseconds, !hasObstacle, rules.abandonsStuckLastCopies {
            return paced(.fence(abandonsLastCopies: true), now)
        }
        guard slices.primaries + slices.replicas > 0, !hasObstacle, rules.fencesQuarantinedNodes else { return nil }
        // A fence interrupts the transfer of last copies, so it waits while they are most of what the node serves.
        guard slices.lastCopies <= slices.primaries else { return nil }
        let isDue = slices.primaries == 0 || now.milliseconds(since: changedAt) >= Self.handoffMilliseconds
        return isDue ? paced(.fence(abandonsLastCopies: false), now) : nil
    }

    private mutating func paced(_ action: Action, _ now: Instant) -> Action? {
        guard idleUntil <= now else { return nil }
        idleUntil = now.advanced(byMilliseconds: Self.retryMilliseconds)
        return action
    }
}
