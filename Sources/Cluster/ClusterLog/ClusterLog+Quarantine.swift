package import ClusterCore
import Raft
import SliceTable

extension ClusterLog {
    /// Fences a quarantined node, which removes it from all in-sync sets. Only the leader calls this.
    ///
    /// - Parameter abandonsLastCopies: slices that only it has start empty elsewhere, once its lease has expired. Otherwise
    ///   its next generation resumes them.
    package mutating func fenceQuarantined(
        _ node: NodeID,
        abandonsLastCopies: Bool,
        now: Instant,
        effects: inout [ClusterLogEffect]
    ) {
        guard table.isQuarantined(node), let slot = table.slot(of: node) else { return }
        let fenced = table.nodeGeneration(in: slot)
        var entries: [TableEntry] = []
        if !table.hasEnded(fenced) {
            entries.append(.end(fenced, isOver: false, reassignments: reassignments(of: fenced)))
        }
        // In the same command, so that no `resume` comes between them.
        if abandonsLastCopies { entries.append(.abandon(fenced)) }
        if !entries.isEmpty { propose(entries, now: now, effects: &effects) }
    }

    /// Transfers the leadership to a voter that is not among these nodes.
    package mutating func handOffLead(avoiding sick: [NodeID], now: Instant, effects: inout [ClusterLogEffect]) {
        let healthy = raft.newestVoters.current.filter { !sick.contains($0) }
        withRaft(now, &effects) { raft, words in
            _ = healthy.contains { raft.handOff(to: $0, now: now, effects: &words) }
        }
    }
}
