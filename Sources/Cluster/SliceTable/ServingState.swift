import ClusterCore

/// What a node knows of a slice when it decides about it: the table's row, and what else follows from the log.
package struct SliceView: Hashable, Sendable {
    package var row: SliceRow
    /// This node's slot; nil where its generation has ended or the table does not know it yet.
    package var own: NodeSlot?
    /// Whether the leases of all ended generations that may have served the slice have expired.
    package var areEarlierOver: Bool
    var rules: SliceRules = .all

    init(row: SliceRow, own: NodeSlot?, areEarlierOver: Bool, rules: SliceRules) {
        self.row = row
        self.own = own
        self.areEarlierOver = areEarlierOver
        self.rules = rules
    }

    /// The view of a node that has applied no entries.
    package init() { self.init(row: SliceRow(), own: nil, areEarlierOver: false, rules: .all) }

    /// Whether this node is the primary. A row without in-sync replicas still names its last primary, but that node's
    /// next generation gets the slice only through a `resume` entry.
    package var isPrimary: Bool { own.map { row.primary == $0 && row.inSync.contains($0) } ?? false }
    package var isPrevious: Bool { own != nil && row.previous == own }
}

/// What a node does for one slice: prepares to serve, serves, releases the slice.
///
/// It decides when writes and streams may begin and which replicas they wait for; other types implement them and the
/// leases. All calls but `apply` take the view of the entries that the node has applied.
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
        /// The replica that it concerns; this node for `settle`.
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
    /// The epoch of the primary to which this node last released the slice.
    package private(set) var releasedEpoch: UInt32 = 0
    /// The epoch for which the last primary said that it has released the slice to this node.
    package private(set) var grantedEpoch: UInt32 = 0
    /// The newest epoch that the node has prepared to serve, or has served.
    private var ownEpoch: UInt32 = 0
    /// The replicas that have been resynced for that epoch.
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

    /// Whether this node may prepare to serve: all earlier primaries have released the slice or lost their leases.
    ///
    /// The previous primary's release suffices, because the same condition held when it began to serve.
    package func isNext(_ view: SliceView) -> Bool {
        guard view.isPrimary, servingEpoch == 0, releasedEpoch < view.row.epoch else { return false }
        return isGranted(view) || (view.row.previous == nil && view.areEarlierOver)
    }

    private func isGranted(_ view: SliceView) -> Bool { grantedEpoch == view.row.epoch }

    /// The last primary has released the slice to this node, in that epoch.
    package mutating func grant(epoch: UInt32) { grantedEpoch = max(grantedEpoch, epoch) }

    /// Makes this node's content the source for resyncs. It rejects the writes of earlier primaries from now on: one
    /// that does not know that it is fenced may still send some.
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

    /// Whether this node accepts a stream that began in `epoch`. It refuses epochs before the last empty start, whose
    /// writes are gone; epochs that its log has not reached, since an unapplied empty start would discard the resynced
    /// items; and epochs older than the one that it has prepared itself.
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

    /// Whether the node may release the slice to the next primary, once no write is in flight. Not while a proposal is
    /// undecided: a committed drop could return the slice to this node after the release.
    package func mayRelease(_ view: SliceView) -> Bool {
        guard servingEpoch > 0, view.isPrevious, !view.isPrimary else { return false }
        return proposal == nil || !view.rules.decidesBeforeRelease
    }

    /// Stops serving.
    ///
    /// - Returns: the epoch to grant to the next primary.
    package mutating func release(_ view: SliceView) -> UInt32 {
        precondition(mayRelease(view), "epoch \(view.row.epoch) is not to be let go")
        servingEpoch = 0
        releasedEpoch = view.row.epoch
        return releasedEpoch
    }
}
