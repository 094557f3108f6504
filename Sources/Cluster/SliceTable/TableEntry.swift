package import ClusterCore

/// An entry of the log about slices and generations. What it does follows from the table and the entry alone.
package enum TableEntry: Hashable, Sendable {
    /// A generation takes part from now on: it has a slot, by which primaries name it before they add it. The earlier
    /// ones of its node are over; where the last one has not ended yet, nothing happens.
    case begin(NodeGeneration)
    /// Who serves slices changes who has them.
    case change(SliceChange)
    /// The leader ends a generation, or a generation itself once it serves nothing: then `isOver`, and nobody waits for
    /// its lease. Its slices go to the nodes of `reassignments`, where these have a replica; elsewhere to any replica.
    case end(NodeGeneration, isOver: Bool, reassignments: [SliceAssignment])
    /// The leader knows that the last lease of an ended generation has run out.
    case over(NodeGeneration)
    /// Slices of which no replica is left, or that nobody had yet, begin with nothing.
    case startEmpty([SliceAssignment], knownIndex: UInt64)
    /// Another branch of the log was met, which is named by its id; so many slices this one has. The first such entry
    /// counts, so that both sides compare the same numbers whenever they look.
    case weigh(UInt64, slices: UInt32)
    /// A generation that was in another branch comes to this one, with nothing. Slices that were written there are
    /// emptied here, for what this branch has of them is older than what clients have seen; and so are those that were
    /// lost there, unless a generation that had them is here.
    case comeBack(NodeGeneration, emptied: [Range<Int>], lost: [SliceLoss])
    /// The next generation of a node, which still has its items, goes on with the slices of which the one that ended had the
    /// last replica.
    case resume(NodeGeneration, after: UInt64)
    /// Raises the cluster version or changes the cluster's settings. The version never falls, and the id never changes.
    /// A version is proposed only when all members support it.
    case configure(ClusterProfile)
    /// Begins or lifts a quarantine. It has no effect while another node is quarantined. From cluster version 4 on.
    case quarantine(Quarantine)
    /// No slice waits any longer for the next generation of the quarantined node. From cluster version 4 on.
    case abandon(NodeGeneration)
}

/// What the primary of slices wants, or the one before that has not released the slice.
package struct SliceChange: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// That replica is waited for no more.
        case drop(NodeGeneration)
        /// That generation has everything and is waited for from now on.
        case add(NodeGeneration)
        /// That replica is to serve.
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
    /// The first is to serve.
    package var owners: [NodeGeneration]

    package init(_ slices: Range<Int>, to owners: [NodeGeneration]) {
        self.slices = slices
        self.owners = owners
    }
}
