import ClusterCore
import PeerProtocol

/// Probes the members that are suspected, and one more to compare them with. A healthy cluster has no probes.
struct Prober: Sendable {
    private static let targetsMax = 3
    /// Between two rounds: usually, and after a late echo, because a loss of a few percent takes many probes to show.
    private static let intervalMilliseconds: (usual: UInt64, hurried: UInt64) = (20, 4)

    /// Iterated only where the order has no effect.
    private var histories: [NodeID: ProbeHistory] = [:]
    private var meter = PauseMeter()
    private var targets: [NodeID] = []
    private var isHurried = false
    private var nextRound = Instant(nanoseconds: 0)
    private var lastNumber: UInt64 = 0

    var nextDeadline: Instant { min(meter.nextDeadline, targets.isEmpty ? .distantFuture : nextRound) }

    var isIdle: Bool { histories.isEmpty && targets.isEmpty }

    /// Chooses whom to probe.
    ///
    /// - Parameters:
    ///   - suspects: the most suspected first.
    ///   - members: all that can be probed.
    mutating func choose(suspects: [NodeID], quarantined: NodeID?, among members: [NodeID], now: Instant) {
        histories = histories.filter { now.milliseconds(since: $0.value.probedAt) < ProbeHistory.windowMilliseconds }
        let troubled = members.filter { histories[$0]?.isTroubled(now: now) == true }
        targets = []
        for node in (quarantined.map { [$0] } ?? []) + troubled + suspects
        where targets.count < Self.targetsMax && !targets.contains(node) && members.contains(node) {
            targets.append(node)
        }
        isHurried = quarantined == nil && troubled.contains { histories[$0]?.wasLate(now: now) == true }
        if targets.contains(where: { $0 != quarantined }),
            let reference = members.first(where: { !targets.contains($0) })
        {
            targets.append(reference)
        }
    }

    func isAnswering(_ node: NodeID, now: Instant) -> Bool { histories[node]?.isReference(now: now) ?? false }

    mutating func forget(_ node: NodeID) { histories[node] = nil }

    /// Returns the members that are due for a `probe`.
    mutating func advance(to now: Instant) -> [NodeID] {
        meter.advance(to: now)
        guard nextRound <= now else { return [] }
        let interval = isHurried ? Self.intervalMilliseconds.hurried : Self.intervalMilliseconds.usual
        nextRound = now.advanced(byMilliseconds: interval)
        return targets
    }

    /// Nil while one is in flight.
    mutating func probe(_ node: NodeID, needsFullSize: Bool = false, now: Instant) -> HealthProbe? {
        meter.noteProbe(now: now)
        lastNumber += 1
        return histories[node, default: ProbeHistory()].probe(lastNumber, needsFullSize: needsFullSize, now: now)
    }

    mutating func echo(_ probe: HealthProbe, now: Instant) -> HealthProbe {
        meter.noteProbe(now: now)
        return HealthProbe(
            number: probe.number,
            isFullSize: probe.isFullSize,
            isEcho: true,
            pausedMilliseconds: meter.pausedMilliseconds
        )
    }

    mutating func receive(_ echo: HealthProbe, from node: NodeID, isResyncing: Bool, now: Instant) {
        meter.advance(to: now)
        let paused = meter.pausedMilliseconds
        histories[node]?.receive(echo, ownPausedMilliseconds: paused, isResyncing: isResyncing, now: now)
    }

    mutating func noteConnectionChange(with node: NodeID, now: Instant) {
        histories[node]?.noteConnectionChange(now: now)
    }

    /// - Parameter compares: false only in the simulator's control.
    func findings(quarantined: NodeID?, compares: Bool = true, now: Instant) -> [SicknessReport.Finding] {
        targets.compactMap { node -> SicknessReport.Finding? in
            guard let history = histories[node] else { return nil }
            if node == quarantined { return history.passes(now: now) ? .init(node: node, evidence: nil) : nil }
            let others = histories.filter { $0.key != node && $0.key != quarantined && $0.value.isReference(now: now) }
            guard !others.isEmpty,
                let evidence = history.evidence(beside: compares ? Array(others.values) : [], now: now)
            else { return nil }
            return .init(node: node, evidence: evidence)
        }
    }
}
