import ClusterCore
import SliceTable

/// Decides when quarantines begin and end, and when their nodes are fenced or leave the ring. Every node follows the log
/// with it, and the leader acts.
struct QuarantineJudge: Sendable {
    enum Action: Equatable {
        case record(Quarantine)
        case fence(NodeID, abandonsLastCopies: Bool)
    }

    /// For this long after an obstacle or a lifted quarantine none begins, so that replicas can catch up.
    private static let calmMilliseconds: UInt64 = 3000
    /// The time between two actions about a node, and between the beginnings of two quarantines.
    private static let retryMilliseconds: UInt64 = 500

    /// In the order of the log's quarantines.
    private var cases: [QuarantineCase] = []
    /// The quarantined nodes.
    private(set) var nodes: [NodeID] = []
    private var nextBeginning = Instant(nanoseconds: 0)
    /// Until when nothing is done about a node. Looked up only.
    private var idleUntil: [NodeID: Instant] = [:]

    /// Nil unless the node is quarantined.
    subscript(node: NodeID) -> QuarantineCase? { cases.first { $0.quarantine.node == node && $0.quarantine.isActive } }

    /// Takes the log's quarantines. Returns the nodes whose quarantine has ended, and the quarantines that have begun.
    @discardableResult
    mutating func follow(_ quarantines: [Quarantine], now: Instant) -> (ended: [NodeID], begun: [Quarantine]) {
        cases = quarantines.map { new in
            var known = cases.first { $0.quarantine.node == new.node } ?? QuarantineCase(new, now: now)
            known.follow(new, now: now)
            return known
        }
        let active = quarantines.filter(\.isActive)
        let before = exchange(&nodes, with: active.map(\.node))
        let (ended, begun) = (before.filter { !nodes.contains($0) }, active.filter { !before.contains($0.node) })
        if !ended.isEmpty { nextBeginning = now.advanced(byMilliseconds: Self.calmMilliseconds) }
        return (ended, begun)
    }

    /// This node does not lead.
    mutating func standBy() {
        for index in cases.indices { cases[index].standBy() }
    }

    /// Decides about a sick node that is not quarantined.
    mutating func judge(_ sick: NodeID, _ evidence: SickEvidence, hasObstacle: Bool, now: Instant) -> Action? {
        if hasObstacle { rest(sick, for: Self.calmMilliseconds, now) }
        guard max(nextBeginning, idleUntil[sick] ?? now) <= now else { return nil }
        nextBeginning = now.advanced(byMilliseconds: Self.retryMilliseconds)
        let relapses = cases.first { $0.quarantine.node == sick }?.nextRelapses(now: now) ?? 0
        return .record(Quarantine(node: sick, evidence: evidence, relapses: relapses))
    }

    /// Decides about a quarantined node.
    mutating func review(
        _ node: NodeID,
        _ facts: QuarantineCase.Facts,
        rules: ClusterRules = .all,
        now: Instant
    ) -> Action? {
        guard let index = cases.firstIndex(where: { $0.quarantine.node == node && $0.quarantine.isActive }),
            let action = cases[index].review(facts, rules: rules, now: now), idleUntil[node] ?? now <= now
        else { return nil }
        rest(node, for: Self.retryMilliseconds, now)
        return action
    }

    private mutating func rest(_ node: NodeID, for milliseconds: UInt64, _ now: Instant) {
        idleUntil = idleUntil.filter { $0.value > now }
        idleUntil[node] = now.advanced(byMilliseconds: milliseconds)
    }
}
