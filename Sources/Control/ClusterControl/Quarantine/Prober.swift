import ClusterCore
import PeerProtocol

/// Probes the members that are suspected, and others to compare them with. A healthy cluster has no probes.
struct Prober: Sendable {
    /// Besides the quarantined members and those for comparison.
    private static let suspectsMax = 3
    /// With those for comparison. While one sick member holds up the clients, too few requests may reach a second one.
    private static let targetsMin = 4
    /// Between two rounds: usually, and after a late echo, because a loss of a few percent takes many probes to show.
    private static let intervalMilliseconds: (usual: UInt64, hurried: UInt64) = (20, 4)

    /// Iterated only where the order has no effect.
    private var histories: [NodeID: ProbeHistory] = [:]
    private var flaps = FlapHistory()
    private var meter = PauseMeter()
    private var targets: [NodeID] = []
    private var isHurried = false
    /// A member that was fenced repeatedly is to be probed, also if no request waits for it.
    private var hasNewFences = false
    private var nextRound = Instant(nanoseconds: 0)
    private var lastNumber: UInt64 = 0

    var nextDeadline: Instant { min(meter.nextDeadline, targets.isEmpty ? .distantFuture : nextRound) }

    var isIdle: Bool { histories.isEmpty && targets.isEmpty && !hasNewFences }

    /// Chooses whom to probe.
    ///
    /// - Parameters:
    ///   - suspects: the most suspected first.
    ///   - reporters: see `HealthBoard.loneReporters`. They are probed if there is room.
    ///   - members: all that can be probed, the living first.
    mutating func choose(
        suspects: [NodeID],
        reporters: [NodeID],
        quarantined: [NodeID],
        among members: [NodeID],
        now: Instant
    ) {
        histories = histories.filter { now.milliseconds(since: $0.value.probedAt) < ProbeHistory.windowMilliseconds }
        hasNewFences = false
        let troubled = members.filter { histories[$0]?.isTroubled(now: now) == true }
        let silent = members.filter {
            histories[$0]?.wasSilent(withinMilliseconds: FlapHistory.watchMilliseconds, now: now) == true
        }
        var chosen: [NodeID] = []
        for node in troubled + suspects + flaps.watched(now: now) + silent + reporters
        where chosen.count < Self.suspectsMax && !chosen.contains(node) && !quarantined.contains(node)
            && members.contains(node)
        {
            chosen.append(node)
        }
        isHurried = chosen.contains { histories[$0]?.wasLate(now: now) == true }
        // Troubled members must not outnumber those that they are compared with.
        let targetCount = max(Self.targetsMin, 2 * chosen.count(where: troubled.contains))
        let referenceCount = chosen.isEmpty ? 0 : targetCount - chosen.count
        let references = members.lazy.filter { !chosen.contains($0) && !quarantined.contains($0) }.prefix(
            referenceCount
        )
        targets = quarantined.filter(members.contains) + chosen + references
    }

    /// See `FlapHistory.follow`.
    mutating func follow(fenced: [NodeGeneration], isExpected: (NodeGeneration) -> Bool, now: Instant) {
        flaps.follow(fenced: fenced, isExpected: isExpected, now: now)
        if !fenced.isEmpty, !flaps.watched(now: now).isEmpty { hasNewFences = true }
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
    mutating func probe(_ node: NodeID, now: Instant) -> HealthProbe? {
        meter.noteProbe(now: now)
        lastNumber += 1
        return histories[node, default: ProbeHistory()].probe(lastNumber, now: now)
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
        let outage = histories[node]?.receive(echo, ownPausedMilliseconds: paused, isResyncing: isResyncing, now: now)
        if let outage { flaps.noteSilence(of: node, during: outage) }
    }

    mutating func noteConnectionChange(with node: NodeID, now: Instant) {
        histories[node]?.noteConnectionChange(now: now)
    }

    // MARK: - Findings

    /// - Parameter memberCount: with this node.
    func findings(
        quarantined: [NodeID],
        memberCount: Int,
        rules: ClusterRules = .all,
        now: Instant
    ) -> [SicknessReport.Finding] {
        let references = histories.filter { !quarantined.contains($0.key) && $0.value.isReference(now: now) }
        let probed = targets.filter { !quarantined.contains($0) }
        let group = rules.comparesWithHealthyNodes ? sickGroup(among: probed, references, now) : []
        var found: [NodeID: SickEvidence] = [:]
        for node in probed {
            let others = references.filter { $0.key != node && !group.contains($0.key) }.map(\.value)
            if others.isEmpty { continue }
            found[node] = histories[node]?.evidence(beside: rules.comparesSickNodes ? others : [], now: now)
        }
        if rules.findsFlappingNodes {
            let compares = rules.comparesFlappingNodes
            let flapping = probed.filter { node in
                found[node] == nil
                    && flaps.isFlapping(
                        node,
                        ignoring: { !compares || quarantined.contains($0) || found[$0] != nil },
                        memberCount: memberCount,
                        now: now
                    )
            }
            // Overload and packet loss at all nodes cause fences too, and chance may pick the same node each time.
            let others = references.filter { found[$0.key] == nil && !flapping.contains($0.key) }.map(\.value)
            if !flapping.isEmpty, !compares || (!others.isEmpty && others.allSatisfy { $0.isCalm(now: now) }) {
                for node in flapping { found[node] = SickEvidence(.flapping) }
            }
        }
        return targets.compactMap { node -> SicknessReport.Finding? in
            guard quarantined.contains(node) else { return found[node].map { .init(node: node, evidence: $0) } }
            return histories[node]?.passes(now: now) == true ? .init(node: node, evidence: nil) : nil
        }
    }

    /// The largest group of two or more members that are each far worse than all the rest; empty if there is none. With
    /// this node, the rest must be at least as many.
    private func sickGroup(among nodes: [NodeID], _ references: [NodeID: ProbeHistory], _ now: Instant) -> [NodeID] {
        var group = nodes.compactMap { node -> (node: NodeID, history: ProbeHistory, severity: Int)? in
            guard let history = references[node], history.evidence(beside: [], now: now) != nil else { return nil }
            return (node, history, history.severity(now: now))
        }
        group.sort { ($0.severity, $0.node) > ($1.severity, $1.node) }
        while group.count > 1 {
            let rest = references.filter { other in !group.contains { $0.node == other.key } }.map(\.value)
            if rest.count + 1 >= group.count, group.allSatisfy({ $0.history.evidence(beside: rest, now: now) != nil }) {
                return group.map(\.node)
            }
            group.removeLast()
        }
        return []
    }
}
