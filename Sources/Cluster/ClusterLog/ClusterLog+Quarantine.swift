package import ClusterCore
import SliceTable

extension ClusterLog {
    /// Fences the quarantined node, which removes it from all in-sync sets. Only the leader calls this.
    ///
    /// - Parameter abandonsLastCopies: slices that only it has start empty elsewhere, once its lease has expired. Otherwise
    ///   its next generation resumes them.
    package mutating func fenceQuarantined(abandonsLastCopies: Bool, now: Instant, effects: inout [ClusterLogEffect]) {
        guard let node = table.quarantinedNode, let slot = table.slot(of: node) else { return }
        let fenced = table.nodeGeneration(in: slot)
        var entries: [TableEntry] = []
        if !table.hasEnded(fenced) {
            entries.append(.end(fenced, isOver: false, reassignments: reassignments(of: fenced)))
        }
        // In the same command, so that no `resume` comes between them.
        if abandonsLastCopies { entries.append(.abandon(fenced)) }
        if !entries.isEmpty { propose(entries, now: now, effects: &effects) }
    }
}
