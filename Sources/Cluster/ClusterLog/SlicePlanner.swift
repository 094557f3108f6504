import ClusterCore
import SliceTable

/// Chooses, at the leader, the nodes that get the slices of a fenced generation and the slices without a replica.
struct SlicePlanner {
    let table: SliceTable
    let members: MemberList
    let desired: DesiredOwners
    let savedSlices: SavedSliceWait
    let configuration: ClusterLogConfiguration

    /// The new primaries of a generation's slices, by the ring. A slice with one replica left needs no choice.
    func reassignments(of nodeGeneration: NodeGeneration) -> [SliceAssignment] {
        guard let slot = table.slot(of: nodeGeneration) else { return [] }
        return assignments(max: configuration.assignmentsMax) { slice in
            let row = table[slice]
            guard row.primary == slot, row.inSync.count > 2 else { return [] }
            let nextPrimary = desired.owners(of: slice).first { owner in
                table.slot(of: owner).map { $0 != slot && row.inSync.contains($0) } ?? false
            }
            return nextPrimary.map { [$0] } ?? []
        }
    }

    /// Whether no slice is assigned yet, and a live owner has not registered.
    var lacksFirstOwners: Bool {
        table.unassignedCount == table.sliceCount
            && desired.owners.contains { table.slot(of: $0) == nil && members[$0.node]?.isDown == false }
    }

    /// The next entries that start slices empty. Each fits into one message.
    ///
    /// Every member works on each entry, and a member that is too busy to ping is fenced, so a large cluster gets only a few
    /// at a time. Slow disks get more, because the entries are synced together.
    ///
    /// - Parameter syncMilliseconds: how long the leader's disk takes for a sync.
    func emptyStarts(appliedIndex: UInt64, syncMilliseconds: UInt64) -> [TableEntry] {
        let usual = members.pace.isLarge ? 4 : 24 / max(1, members.all.count)
        let assignments = emptyAssignments(commandsMax: max(usual, Int(clamping: syncMilliseconds / 10)))
        return stride(from: 0, to: assignments.count, by: configuration.assignmentsMax).map { start in
            .startEmpty(Array(assignments[start...].prefix(configuration.assignmentsMax)), knownIndex: appliedIndex)
        }
    }

    /// Chooses owners for the slices that must start empty: unassigned ones, and those whose last replica is lost.
    private func emptyAssignments(commandsMax: Int) -> [SliceAssignment] {
        if desired.width == 0 || table.unassignedCount == 0 { return [] }
        var live = desired.owners.filter { owner in
            !table.hasEnded(owner)
                && members[owner.node].map { $0.nodeGeneration == owner && $0.isStaying } == true
        }
        for sick in table.quarantinedNodes where live.count > 1 { live.removeAll { $0.node == sick } }
        let isLive = Set(live)
        return assignments(max: configuration.assignmentsMax * commandsMax) { slice in
            let row = table[slice]
            guard row.inSync.isEmpty, row.primary.map({ isLost($0) }) ?? true else { return [] }
            // While all nodes stop, an empty start would serve nobody, and void what the last primary has saved.
            if live.isEmpty, row.primary != nil { return [] }
            let owners = desired.owners(of: slice)
            if live.isEmpty || !configuration.clusterRules.substitutesOwners {
                return owners.filter { !table.hasEnded($0) }
            }
            let present = owners.filter(isLive.contains)
            // The re-replication delay keeps absent owners in the ring. It postpones copying, never serving.
            return present.isEmpty
                ? (0..<min(desired.width, live.count)).map { live[(slice + $0) % live.count] } : present
        }
    }

    /// Whether that node's items count as lost: it is down or no longer a member, and no saved store is awaited.
    private func isLost(_ slot: NodeSlot) -> Bool {
        let nodeGeneration = table.nodeGeneration(in: slot)
        if savedSlices.awaits(nodeGeneration.node) { return false }
        return members[nodeGeneration.node]?.isDown ?? true
    }

    /// Merges adjacent slices with the same owners into at most `countMax` runs.
    private func assignments(max countMax: Int, _ owners: (Int) -> [NodeGeneration]) -> [SliceAssignment] {
        var assignments: [SliceAssignment] = []
        for slice in 0..<table.sliceCount {
            let owners = owners(slice)
            if owners.isEmpty { continue }
            if let last = assignments.last, last.slices.upperBound == slice, last.owners == owners {
                assignments[assignments.count - 1].slices = last.slices.lowerBound..<(slice + 1)
            } else if assignments.count == countMax {
                break
            } else {
                assignments.append(SliceAssignment(slice..<(slice + 1), to: owners))
            }
        }
        return assignments
    }
}
