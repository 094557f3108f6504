package import ClusterCore

/// Slices whose replicas in a branch of the log are all gone, so that it is unknown whether they were written there.
package struct SliceLoss: Hashable, Sendable {
    /// The in-sync replicas. If one of them is alive in the other branch, nothing was written without it.
    package var nodeGenerations: [NodeGeneration]
    package var slices: [Range<Int>]

    package init(_ slices: [Range<Int>], of nodeGenerations: [NodeGeneration]) {
        self.slices = slices
        self.nodeGenerations = nodeGenerations
    }
}

/// The slices for which the nodes of a branch that ends may not be able to report whether they were written.
package struct BranchLosses: Hashable, Sendable {
    /// How long a node waits for the reports of unreachable replicas. It may not have received the whole log yet.
    package static let patienceMilliseconds: UInt64 = 700

    /// Slices whose last replica has ended.
    package var ended: [SliceLoss] = []
    /// Slices whose replicas are all out of reach. They may have crashed, or have left for the other branch.
    package var unreachable: [SliceLoss] = []

    package init() {}

    /// What the branch with that table has to empty. A replica that has already joined it has reported its own writes.
    ///
    /// - Returns: nil while it is worth waiting for more entries of the log.
    package func report(to table: SliceTable, waitedMilliseconds: UInt64) -> [SliceLoss]? {
        // A later generation does not count: a process that was restarted does not know what it wrote.
        let unreported = unreachable.filter { !$0.nodeGenerations.contains(where: table.branches.returned.contains) }
        // Replicas that are members of that branch have nothing to report.
        let isAwaited = unreported.contains { $0.nodeGenerations.allSatisfy { table.slot(of: $0) == nil } }
        return isAwaited && waitedMilliseconds < Self.patienceMilliseconds ? nil : ended + unreported
    }
}

extension SliceTable {
    /// The lost slices for which no replica is a member of this branch.
    func unreported(of lost: [SliceLoss]) -> [Range<Int>] {
        lost.filter { !$0.nodeGenerations.contains { slot(of: $0) != nil } }.flatMap(\.slices)
    }

    /// The slices that this branch lost after an index, to be reported to the branch that its nodes join.
    ///
    /// - Parameter isThere: whether a generation is available to report its writes.
    package func losses(after index: UInt64, isThere: (NodeGeneration) -> Bool) -> BranchLosses {
        // Generations that a fork ends continue in the other branch, so their slices are not lost.
        let beginnings = branches.all.map { $0.sharedIndex + 1 }
        let areThere = nodeGenerations.nodes.indices.map { isThere(nodeGeneration(in: NodeSlot($0))) }
        func isLost(_ row: SliceRow) -> Bool { row.lostIndex > index && !beginnings.contains(row.lostIndex) }
        var losses = BranchLosses()
        let hasReports = !branches.returned.isEmpty && rules.passesOnReports
        losses.ended = groupSlices { row in
            // A report from a third branch may have emptied the slice. No node remembers the writes that it stood for.
            if hasReports, row.emptyIndex > index || row.inSync.isEmpty { return SlotSet() }
            guard isLost(row) else { return nil }
            // After an earlier empty start, the last replica does not know the writes from before it.
            let isFirst = row.emptyIndex <= index || row.emptyIndex > row.lostIndex
            return isFirst ? SlotSet([row.lostSlot]) : SlotSet()
        }
        losses.unreachable = groupSlices { row in
            isLost(row) || row.inSync.isEmpty || row.inSync.contains { areThere[Int($0)] } ? nil : row.inSync
        }
        return losses
    }

    /// Groups the slices by their result of `owners`, and leaves out those for which it is nil.
    private func groupSlices(by owners: (SliceRow) -> SlotSet?) -> [SliceLoss] {
        var groups: [(owners: SlotSet, slices: [Range<Int>])] = []
        for slice in 0..<sliceCount {
            guard let owners = owners(self[slice]) else { continue }
            let place = groups.firstIndex { $0.owners == owners } ?? groups.count
            if place == groups.count { groups.append((owners, [])) }
            groups[place].slices.add(slice)
        }
        return groups.map { group in SliceLoss(group.slices, of: group.owners.map(nodeGeneration)) }
    }
}
