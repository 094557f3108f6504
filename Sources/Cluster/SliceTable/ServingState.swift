import ClusterCore

/// What a node knows of a slice when it decides about it: the table's row, and what else follows from the log.
package struct SliceView: Hashable, Sendable {
    package var row: SliceRow
    /// This node's slot; nil where its generation has ended or the table does not know it yet.
    package var own: NodeSlot?
    /// Whether none that may have served the slice, and has ended, can have a lease.
    package var areEarlierOver: Bool
    var rules: SliceRules = .all

    init(row: SliceRow, own: NodeSlot?, areEarlierOver: Bool, rules: SliceRules) {
        self.row = row
        self.own = own
        self.areEarlierOver = areEarlierOver
        self.rules = rules
    }

    /// Of a node that has applied nothing.
    package init() { self.init(row: SliceRow(), own: nil, areEarlierOver: false, rules: .all) }

    /// Whether it is to serve the slice. A row without replicas names who had the last one: that node's next generation has
    /// nothing, unless it goes on with what the last one had, by an entry of its own.
    package var isPrimary: Bool { own.map { row.primary == $0 && row.inSync.contains($0) } ?? false }
    package var isPrevious: Bool { own != nil && row.previous == own }
}

/// What a node does for one slice: prepares to serve, serves, releases the slice.
///
/// Writes, streams and leases are others' work; this says when they may begin and whom they wait for. All calls but
/// `apply` take the view of the entries that the node has applied.
package struct ServingState: Hashable, Sendable {
    /// An entry of this node that may or may not be recorded.
    package struct Proposal: Hashable, Sendable {
        package enum Kind: Hashable, Sendable {
            case drop
            case add
            case transfer
            case settle
        }

        package var kind: Kind
        /// Whom it is about; the node itself where it settles.
        package var replica: NodeSlot
        /// The node had applied the log up to here. The proposal is decided when the slice has changed since.
        package var knownIndex: UInt64

        package init(_ kind: Kind, _ replica: NodeSlot, knownIndex: UInt64) {
            self.kind = kind
            self.replica = replica
            self.knownIndex = knownIndex
        }
    }

    /// The epoch in which the node serves; 0 where it does not.
    package private(set) var servingEpoch: UInt32 = 0
    /// The epoch to whose primary the node has released the slice, the last time.
    package private(set) var releasedEpoch: UInt32 = 0
    /// The epoch for which the last primary said that it has released the slice to this node.
    package private(set) var grantedEpoch: UInt32 = 0
    /// The newest epoch that the node has prepared to serve, or has served.
    private var ownEpoch: UInt32 = 0
    /// The replicas that were made equal for it.
    package private(set) var equalReplicas = SlotSet()
    /// Its content is from this empty start or a later epoch.
    package private(set) var emptyEpoch: UInt32 = 0
    package private(set) var proposal: Proposal?

    package init(emptyEpoch: UInt32 = 0) { self.emptyEpoch = emptyEpoch }

    /// Entries were applied that changed the slice or this node's generation.
    ///
    /// - Returns: whether the node must throw away what it has of the slice, before anything else.
    package mutating func apply(_ view: SliceView) -> Bool {
        let row = view.row
        if let proposal, row.revision > proposal.knownIndex { self.proposal = nil }
        if view.own == nil { proposal = nil }
        // A node that regains the slice before releasing it has served without a gap, and continues.
        if servingEpoch > 0 { servingEpoch = view.isPrimary ? row.epoch : view.isPrevious ? servingEpoch : 0 }
        if ownEpoch != row.epoch || !view.isPrimary { equalReplicas = SlotSet() }
        guard row.emptyEpoch > emptyEpoch else { return false }
        emptyEpoch = row.emptyEpoch
        // Discarding the content also releases the slice at its previous primary.
        if view.isPrevious { releasedEpoch = row.epoch }
        servingEpoch = 0
        return view.rules.clearsAtEmptyStart
    }

    // MARK: Beginning

    /// Whether the slice is this node's to prepare: all who served it have released it, or are over.
    ///
    /// The old primary's word is enough, for it had begun only when all before it were.
    package func isNext(_ view: SliceView) -> Bool {
        guard view.isPrimary, servingEpoch == 0, releasedEpoch < view.row.epoch else { return false }
        return isGranted(view) || (view.row.previous == nil && view.areEarlierOver)
    }

    private func isGranted(_ view: SliceView) -> Bool { grantedEpoch == view.row.epoch }

    /// The last primary has released the slice to this node, in that epoch.
    package mutating func grant(epoch: UInt32) { grantedEpoch = max(grantedEpoch, epoch) }

    /// From now on the node's content is what the others are made equal to: it takes no earlier primary's writes any more.
    /// One that has ended and does not know it may still send some.
    package mutating func prepare(_ view: SliceView) {
        precondition(isNext(view), "epoch \(view.row.epoch) is not this node's to prepare")
        ownEpoch = view.row.epoch
    }

    /// A replica has exactly what this node has had since it began to prepare, and follows its stream.
    package mutating func noteEqual(_ replica: NodeSlot, _ view: SliceView) {
        if isNext(view), ownEpoch == view.row.epoch { equalReplicas.insert(replica) }
    }

    /// Whether the node may answer clients, given a lease. After a handoff all replicas are equal: the old primary had no
    /// write under way when it released the slice.
    package func mayBegin(_ view: SliceView) -> Bool {
        guard isNext(view), let own = view.own else { return false }
        return isGranted(view) || view.row.inSync.removing(own).isSubset(of: equalReplicas)
            || !view.rules.resyncsBeforeServing
    }

    package mutating func begin(_ view: SliceView) {
        precondition(mayBegin(view), "epoch \(view.row.epoch) is not this node's to serve")
        servingEpoch = view.row.epoch
        ownEpoch = view.row.epoch
    }

    // MARK: Serving

    /// The replicas that a reply waits for: all in the table, and one whose `add` may be committed. A replica that is
    /// being dropped counts until the `drop` is applied.
    package func awaitedReplicas(_ view: SliceView) -> SlotSet {
        var result = view.row.inSync
        if let own = view.own { result.remove(own) }
        if let proposal {
            if proposal.kind == .add, view.rules.awaitsProposedReplica { result.insert(proposal.replica) }
            if proposal.kind == .drop, !view.rules.awaitsRecordedDrop { result.remove(proposal.replica) }
        }
        return result
    }

    /// Whether a node resyncs from, or takes writes of, a stream that began in an epoch. Not of one from before the slice
    /// began empty, whose writes are gone; not of one that this node's log does not know yet, for an empty start on the
    /// way there would throw away what it resynced; and of none that is older than what it prepared itself.
    package func takesStream(of epoch: UInt32, _ view: SliceView) -> Bool {
        if epoch <= ownEpoch, view.rules.ignoresEarlierPrimaries { return false }
        return (epoch >= view.row.emptyEpoch && epoch <= view.row.epoch) || !view.rules.ignoresOldStreams
    }

    // MARK: Proposals

    /// Whether the node may propose this now. One thing at a time: the last must be decided.
    package func mayPropose(_ kind: Proposal.Kind, _ replica: NodeSlot, _ view: SliceView) -> Bool {
        guard proposal == nil, let own = view.own else { return false }
        let serves = servingEpoch > 0
        let isInSync = view.row.inSync.contains(replica)
        switch kind {
        case .drop: return (serves || isNext(view)) && isInSync && replica != own
        case .add: return serves && view.isPrimary && !isInSync
        case .transfer: return serves && view.isPrimary && isInSync && replica != own
        case .settle: return view.isPrevious && releasedEpoch == view.row.epoch
        }
    }

    /// Notes a proposal. Until it is decided it may be sent again, as it was.
    package mutating func propose(_ proposal: Proposal, _ view: SliceView) {
        precondition(mayPropose(proposal.kind, proposal.replica, view), "\(proposal.kind) is not to be proposed now")
        self.proposal = proposal
    }

    // MARK: Releasing

    /// Whether the node may stop serving and say so to the next primary, once no write is under way. Not while a proposal
    /// is: a drop that is recorded then could bring the slice back to a node that has released the slice.
    package func mayRelease(_ view: SliceView) -> Bool {
        guard servingEpoch > 0, view.isPrevious, !view.isPrimary else { return false }
        return proposal == nil || !view.rules.decidesBeforeRelease
    }

    /// Stops serving.
    ///
    /// - Returns: the epoch that the next primary is told is its own.
    package mutating func release(_ view: SliceView) -> UInt32 {
        precondition(mayRelease(view), "epoch \(view.row.epoch) is not to be let go")
        servingEpoch = 0
        releasedEpoch = view.row.epoch
        return releasedEpoch
    }
}
