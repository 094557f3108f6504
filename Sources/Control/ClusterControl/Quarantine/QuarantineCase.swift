import ClusterCore
import SliceTable

/// One node's quarantine, and what the leader has observed during it.
struct QuarantineCase: Sendable {
    /// What the leader knows about the node at one moment.
    struct Facts {
        var slices = QuarantinedSlices()
        /// See `QuarantineSurvey.passes`.
        var passes = false
        /// Whether it takes part in the log and answers probes, however slowly.
        var canServe = true
        var hasObstacle = false
        /// Whether its items fit on the other nodes; nil unless `isDueToLeaveRing`.
        var fits: Bool?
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

    private(set) var quarantine: Quarantine
    /// When this node saw it begin or end.
    private var changedAt: Instant
    private var passingSince: Instant?
    private var obstacleSince: Instant?
    /// The node's last copies, and since when it has had so many.
    private var lastCopies: (count: Int, since: Instant)?

    init(_ quarantine: Quarantine, now: Instant) {
        self.quarantine = quarantine
        changedAt = now
    }

    private var probationMilliseconds: UInt64 {
        Self.probationMillisecondsMin << UInt64(min(quarantine.relapses, Self.relapsesMax))
    }

    /// The count for a quarantine that follows this one now.
    func nextRelapses(now: Instant) -> UInt8 {
        now.milliseconds(since: changedAt) < Self.relapseMilliseconds
            ? min(quarantine.relapses, Self.relapsesMax - 1) + 1 : 0
    }

    /// - Parameter delay: the re-replication delay in milliseconds.
    func isOutOfRing(delay: UInt64, now: Instant) -> Bool {
        quarantine.state == .outOfRing || (quarantine.state == .timed && now.milliseconds(since: changedAt) >= delay)
    }

    /// Whether the leader has to decide if the node leaves the ring.
    func isDueToLeaveRing(delay: UInt64, now: Instant) -> Bool {
        quarantine.state == .lacksRoom || (quarantine.state == .inRing && now.milliseconds(since: changedAt) >= delay)
    }

    /// Takes the log's present record of the same node.
    mutating func follow(_ new: Quarantine, now: Instant) {
        if new.isActive != quarantine.isActive || new.relapses != quarantine.relapses {
            self = QuarantineCase(new, now: now)
        }
        quarantine = new
    }

    /// This node does not lead, so it has not watched the node without a gap.
    mutating func standBy() {
        passingSince = nil
        obstacleSince = nil
        lastCopies = nil
    }

    mutating func review(_ facts: Facts, rules: ClusterRules, now: Instant) -> QuarantineJudge.Action? {
        passingSince = facts.passes && rules.quarantinedNodesReturn ? passingSince ?? now : nil
        obstacleSince = facts.hasObstacle ? obstacleSince ?? now : nil
        if now.milliseconds(since: passingSince ?? now) >= probationMilliseconds
            || now.milliseconds(since: obstacleSince ?? now) >= Self.obstacleMilliseconds
        {
            return change(to: .lifted)
        }
        let slices = facts.slices
        if lastCopies?.count != slices.lastCopies || (slices.lastCopies > 0 && facts.canServe) {
            lastCopies = (slices.lastCopies, now)
        }
        if facts.hasObstacle { return nil }
        return fence(slices, rules, now)
            ?? facts.fits.flatMap { change(to: $0 || !rules.quarantineNeedsRoom ? .outOfRing : .lacksRoom) }
    }

    private func fence(_ slices: QuarantinedSlices, _ rules: ClusterRules, _ now: Instant) -> QuarantineJudge.Action? {
        let waited = now.milliseconds(since: lastCopies?.since ?? now)
        if slices.lastCopies > 0, waited >= Self.lastCopyMilliseconds, rules.abandonsStuckLastCopies {
            return .fence(quarantine.node, abandonsLastCopies: true)
        }
        guard slices.primaries + slices.replicas > 0, rules.fencesQuarantinedNodes else { return nil }
        // A fence interrupts the transfer of last copies, so it waits while they are most of what the node serves.
        guard slices.lastCopies <= slices.primaries else { return nil }
        let isDue = slices.primaries == 0 || now.milliseconds(since: changedAt) >= Self.handoffMilliseconds
        return isDue ? .fence(quarantine.node, abandonsLastCopies: false) : nil
    }

    private func change(to state: Quarantine.State) -> QuarantineJudge.Action? {
        var changed = quarantine
        changed.state = state
        return changed == quarantine ? nil : .record(changed)
    }
}
