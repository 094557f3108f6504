import ClusterCore
import SliceTable

/// Decides whether this node leaves its branch of the log for another node's. Both sides must come to the same result.
struct BranchMeeting {
    enum Outcome: Hashable {
        case stay
        case leave(LogSwitch)
        /// This branch must first record its weight; see `ClusterLogEffect.weigh`.
        case weigh(against: UInt64, after: UInt64)
    }

    let branches: BranchTable
    /// The id of the branch that this node is in or is joining; 0 if it knows none.
    let branchID: UInt64
    let appliedIndex: UInt64
    /// Whether a quorum answers this node.
    let isLed: Bool
    /// See `Branching.isLonely`.
    let isLonely: Bool
    /// Whether any voter answers this node.
    let hasContact: Bool
    /// See `QuorumHistory.mayHaveServed`.
    let mayHaveServed: Bool
    let rules: ClusterRules

    /// - Parameter version: the sender's cluster version, if it is known.
    func outcome(of lineage: Lineage, from sender: NodeID, version: ClusterVersion?) -> Outcome {
        // A node without a quorum joins this branch by itself.
        guard lineage.isLed, let other = lineage.branches.last, branchID != 0, other.branchID != branchID else {
            return .stay
        }
        var logSwitch = LogSwitch(cause: .split, contact: sender, branch: other.branchID, version: version)
        if appliedIndex == 0 {
            // The branch that this node was joining is gone too. The writes since those two diverged are unknown.
            logSwitch.writes = .all
            return !hasContact && isLonely ? .leave(logSwitch) : .stay
        }
        let parting = branches.parting(from: lineage.branches)
        let shared = parting.sharedIndex
        if shared == 0 { logSwitch.cause = .otherCluster }
        logSwitch.writes = writes(after: shared)
        guard isLed else { return isLonely ? .leave(logSwitch) : .stay }
        // Both sides have a quorum. Of unrelated clusters the older one continues, and otherwise the heavier branch.
        if shared == 0, let own = parting.own?.bootstrapTime, let other = parting.other?.bootstrapTime, own != other,
            rules.olderClusterWins
        {
            return own > other ? .leave(logSwitch) : .stay
        }
        guard let weight = branches.weight(against: other.branchID) else {
            return .weigh(against: other.branchID, after: shared)
        }
        guard let otherWeight = lineage.weight else { return .stay }
        let isOlder = parting.own.map { own in parting.other.map { own < $0 } ?? false } ?? true
        return (weight == otherWeight ? !isOlder : weight < otherWeight) ? .leave(logSwitch) : .stay
    }

    private func writes(after shared: UInt64) -> LogSwitch.Writes? {
        if shared == 0, !mayHaveServed { return .nothing }
        guard appliedIndex > shared else { return nil }
        // The table knows which writers are gone only for its last branch.
        let isKnown = branches.all.last?.sharedIndex ?? 0 <= shared
        return isKnown ? .after(shared) : .all
    }
}
