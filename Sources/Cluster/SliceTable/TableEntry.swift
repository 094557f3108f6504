package import ClusterCore

/// An entry of the log about slices and generations. What it does follows from the table and the entry alone.
package enum TableEntry: Hashable, Sendable {
    /// Activates a generation and gives it a slot, which primaries need to add it as a replica. The node's earlier
    /// generations are then over. It has no effect if the previous one has not ended yet.
    case begin(NodeGeneration)
    /// A primary changes the replicas or the primary of its slices.
    case change(SliceChange)
    /// The leader fences a generation, or a generation that has stopped serving ends itself. With `isOver`, its lease
    /// is not waited for. Its slices go to the nodes in `reassignments` if those are in sync, else to any replica.
    case end(NodeGeneration, isOver: Bool, reassignments: [SliceAssignment])
    /// The leader knows that the last lease of an ended generation has run out.
    case over(NodeGeneration)
    /// Assigns slices that have no replica left, or never had one. They start empty.
    case startEmpty([SliceAssignment], knownIndex: UInt64)
    /// Records this branch's weight against the branch with that id. Only the first such entry counts, so that both
    /// sides always compare the same numbers.
    case weigh(UInt64, slices: UInt32)
    /// A generation joins from another branch, without items. Slices written there are emptied here, because their
    /// items are older than what clients have seen. So are slices lost there, unless a generation that had them is in
    /// this branch.
    case comeBack(NodeGeneration, emptied: [Range<Int>], lost: [SliceLoss])
    /// The next generation of a node, which still has its items, goes on with the slices of which the one that ended had the
    /// last replica.
    case resume(NodeGeneration, after: UInt64)
    /// Raises the cluster version or changes the cluster's settings. The version never falls, and the id never changes.
    /// A version is proposed only when all members support it.
    case configure(ClusterProfile)
    /// Begins, changes or lifts a quarantine.
    case quarantine(Quarantine)
    /// No slice waits any longer for the next generation of a quarantined node.
    case abandon(NodeGeneration)
    /// Records the end of an outage, which may flush all items but sessions.
    case outage(Outage)
    /// Merges these records into the list of applications.
    case applications(ApplicationList)
}

/// A change proposed by the primary of slices, or by the previous primary before it releases them.
package struct SliceChange: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// Removes that replica from the in-sync set.
        case drop(NodeGeneration)
        /// Adds a resynced replica to the in-sync set.
        case add(NodeGeneration)
        /// Makes that replica the primary.
        case transfer(to: NodeGeneration)
        /// The sender has released what it transferred.
        case settle
    }

    package var action: Action
    package var sender: NodeGeneration
    /// The sender had applied the log up to here. The entry does nothing for a slice that another entry changed since;
    /// so it may come late, or twice.
    package var knownIndex: UInt64
    /// Runs of slices.
    package var slices: [Range<Int>]

    package init(_ action: Action, sender: NodeGeneration, knownIndex: UInt64, slices: [Range<Int>]) {
        self.action = action
        self.sender = sender
        self.knownIndex = knownIndex
        self.slices = slices
    }
}

/// Who gets a run of slices.
package struct SliceAssignment: Hashable, Sendable {
    package var slices: Range<Int>
    /// The first is the primary.
    package var owners: [NodeGeneration]

    package init(_ slices: Range<Int>, to owners: [NodeGeneration]) {
        self.slices = slices
        self.owners = owners
    }
}
