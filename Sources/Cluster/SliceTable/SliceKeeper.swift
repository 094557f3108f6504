// What a node does for one slice, with its streams to others.
//
//             log names it primary              others are equal, lease
//   follows ─────────────────────▶ prepares ───────────────────────────▶ serves ─▶ releases the slice, follows the next
//      ▲                                                                    │
//      └────────────────────────── the log names another ◀──────────────────┘
//
// Every current or prospective replica gets a *stream* of the primary's writes, which begins with the primary's
// `StreamWatermark`. A replica with an equal watermark follows at once; any other is resynced first. Replies wait for
// the in-sync replicas. `ServingState` tracks these, and which transitions are allowed.
//
// The caller owns the store, buffers and connections. It calls `next` until that returns nil, after any change of the
// log, a stream or the ring, and when time has passed.

package import ClusterCore

/// How far a node is in a slice's writes. Where two watermarks are equal, so is the content.
package struct StreamWatermark: Hashable, Sendable {
    /// The number of writes so far.
    package private(set) var position: UInt64 = 0
    /// A checksum of those writes.
    package private(set) var sum: UInt64 = 0

    package init() {}

    /// A watermark received from another node.
    package init(position: UInt64, sum: UInt64) {
        self.position = position
        self.sum = sum
    }

    /// `hash`: of the write.
    package mutating func add(_ hash: UInt64) {
        position += 1
        sum &+= KeyHash.mix(hash ^ KeyHash.mix(position))
    }

    /// Makes the watermark differ from all others, for content that no position describes.
    ///
    /// - Parameters:
    ///   - stream: the stream that `nodeGeneration` opened last, or the one being followed.
    ///   - isFollower: distinguishes the stream's two ends, which may have had equal watermarks.
    mutating func invalidate(_ stream: UInt64, of nodeGeneration: NodeGeneration, isFollower: Bool) {
        let name = KeyHash.mix(
            nodeGeneration.node.high ^ KeyHash.mix(nodeGeneration.node.low ^ KeyHash.mix(nodeGeneration.generation))
        )
        sum = KeyHash.mix(sum &+ KeyHash.mix((stream << 1 | (isFollower ? 1 : 0)) &+ name)) | 1
    }
}

package struct SliceKeeper: Sendable {
    /// A node that gets this one's writes.
    package struct Follower: Hashable, Sendable {
        package let replica: NodeSlot
        /// Rises with each stream of this slice that the node opens.
        package let stream: UInt64
        /// The acknowledged position; nil until its initial resync is complete.
        package fileprivate(set) var acknowledged: UInt64?
        /// Whether it was among `ServingState.awaitedReplicas` at the last check.
        fileprivate var isCounted = false
        /// Set if replies wait for it although it is not in sync yet. It is added once it reaches this position, up to
        /// which clients may have seen writes.
        fileprivate var awaitedFrom: UInt64?
        /// It has delayed replies for too long once, so it is added only if it catches up without being waited for.
        fileprivate var isSlow = false

        init(replica: NodeSlot, stream: UInt64) {
            self.replica = replica
            self.stream = stream
        }
    }

    /// The node whose stream this node follows.
    private struct Leader: Hashable, Sendable {
        var nodeGeneration: NodeGeneration
        var epoch: UInt32
        var stream: UInt64
        /// Whether the initial resync is complete.
        var isComplete: Bool
    }

    /// What is to be done next.
    package enum Step: Hashable, Sendable {
        /// Offer a stream of the epoch to that node.
        case open(Follower, epoch: UInt32)
        /// Before any further reply, notify that node that the entry at `index` dropped its replica. It might otherwise
        /// never find out, if this node and the voters become unreachable.
        case dismiss(Follower, index: UInt64)
        /// Send that node nothing more.
        case close(Follower)
        /// Answer clients from now on.
        case serve
        /// Grant the slice to the next primary for that epoch, as the last message of its stream.
        case release(to: NodeSlot, epoch: UInt32)
        /// Propose this to the log, and retry as long as `proposal` is set.
        case propose(ServingState.Proposal)
    }

    /// The inputs of a decision other than the log.
    package struct Situation {
        /// The desired owners of the slice, starting with the preferred primary.
        package var owners: SlotList
        package var hasLease: Bool
        /// Whether answers wait for replicas.
        package var hasUnanswered: Bool
        /// Whether a reply or a takeover has waited too long for replicas. Those that lag are dropped.
        package var isLate: Bool
        /// Nodes that have delayed the replies of any slice for too long. Replies now wait for them only briefly.
        ///
        /// They remain replicas of slices without writes. If they were dropped from all slices, a pause of 0.1 s would
        /// leave the primary with the only copy of everything, and a crash then would lose it.
        package var late: SlotList
        /// Replicas that are busy, not silent. Replies go on waiting for them as long as their streams work.
        package var progressing: SlotList
        /// Replicas that stay even if they are late, because the fault may be this node's.
        package var unconfirmed: SlotList
        /// Whether a reply has used up the brief wait for the nodes in `late`.
        package var hasWaited: Bool
        /// Up to here the node has applied the log.
        package var appliedIndex: UInt64
        /// Nodes to which a stream can be opened.
        package var reachable: SlotList
        /// Nodes that are about to stop, and get no new slices. Their replicas count until their generation has ended.
        package var stopping: SlotList
        /// Replicas that still compare their items with this node's. A transfer to one of them waits.
        package var comparing: SlotList

        package init(
            owners: SlotList,
            hasLease: Bool,
            hasUnanswered: Bool,
            isLate: Bool,
            late: SlotList = SlotList(),
            progressing: SlotList = SlotList(),
            unconfirmed: SlotList = SlotList(),
            hasWaited: Bool = false,
            appliedIndex: UInt64,
            reachable: SlotList,
            stopping: SlotList = SlotList(),
            comparing: SlotList = SlotList()
        ) {
            self.owners = owners
            self.hasLease = hasLease
            self.hasUnanswered = hasUnanswered
            self.isLate = isLate
            self.late = late
            self.progressing = progressing
            self.unconfirmed = unconfirmed
            self.hasWaited = hasWaited
            self.appliedIndex = appliedIndex
            self.reachable = reachable
            self.stopping = stopping
            self.comparing = comparing
        }
    }

    /// The reply to the offer of a stream.
    package enum OfferAnswer: Hashable, Sendable {
        case refused
        /// The watermarks are equal, so this node follows at once.
        case equal
        /// This node needs a resync first.
        case lacking
    }

    private var servingState = ServingState()
    package private(set) var watermark = StreamWatermark()
    package private(set) var followers: [Follower] = []
    private var leader: Leader?
    /// A replica may have replied to clients up to this position, before its acknowledgement arrived here.
    private var answeredByReplica: UInt64 = 0
    /// The epoch of the streams to the followers.
    package private(set) var streamEpoch: UInt32 = 0
    private var lastStream: UInt64 = 0
    /// When the stream that this node followed broke.
    private var brokenAt: Instant?
    /// The index of the entry that dropped this replica, as reported by the primary.
    private var dismissedIndex: UInt64 = 0

    package init() {}

    /// For content that an earlier process has left.
    package init(watermark: StreamWatermark, emptyEpoch: UInt32) {
        self.watermark = watermark
        servingState = ServingState(emptyEpoch: emptyEpoch)
    }

    // MARK: Queries

    /// The content is from this empty start or a later epoch.
    package var emptyEpoch: UInt32 { servingState.emptyEpoch }

    /// The epoch in which this node serves the slice; 0 where it does not. It needs a lease too.
    package var servingEpoch: UInt32 { servingState.servingEpoch }

    /// This node's undecided proposal.
    package var proposal: ServingState.Proposal? { servingState.proposal }

    /// Whether the slice is this node's to serve as soon as the other replicas are equal, or have been dropped.
    package func awaitsReplicas(_ view: SliceView) -> Bool { servingState.isNext(view) && !servingState.mayBegin(view) }

    /// The replicas that a reply waits for: those in sync, and those about to be added.
    package func awaitedReplicas(_ view: SliceView) -> SlotSet {
        var result = servingState.awaitedReplicas(view)
        for follower in followers where follower.awaitedFrom != nil { result.insert(follower.replica) }
        return result
    }

    /// Passes the address of `followers` without reading the array. Mutating only to avoid a copy.
    package mutating func withFollowers(_ body: (UnsafePointer<[Follower]>) -> Void) {
        withUnsafePointer(to: &followers, body)
    }

    private func follower(_ replica: NodeSlot) -> Follower? { followers.first { $0.replica == replica } }

    /// Answers up to this position need not wait: every replica that counts has it.
    package func acknowledgedPosition(_ view: SliceView) -> UInt64 {
        var least = watermark.position
        for replica in awaitedReplicas(view) {
            least = min(least, follower(replica)?.acknowledged ?? 0)
        }
        return least
    }

    /// Clients may have seen all up to here.
    ///
    /// A replica whose stream begins anew has acknowledged nothing, though answers have waited for it before.
    private func answeredPosition(_ view: SliceView) -> UInt64 {
        let areAllKnown = awaitedReplicas(view).allSatisfy { follower($0)?.acknowledged != nil }
        return areAllKnown ? max(acknowledgedPosition(view), answeredByReplica) : watermark.position
    }

    /// Whether a replica has said that it has everything up to a position.
    package func has(_ replica: NodeSlot, upTo position: UInt64) -> Bool {
        follower(replica)?.acknowledged.map { $0 >= position } ?? false
    }

    // MARK: The log

    /// Entries were applied that changed the slice or this node's generation.
    ///
    /// - Returns: whether the content is to be thrown away.
    package mutating func apply(_ view: SliceView) -> Bool {
        let isEmptied = servingState.apply(view)
        if isEmptied {
            watermark = StreamWatermark()
            leader = nil
        }
        // The caller ends the streams of these followers now. It would not notice if `beginStreams` dropped them.
        let isPreparing = servingState.isNext(view) && streamEpoch == view.row.epoch
        if servingState.servingEpoch == 0, !isPreparing { followers = [] }
        return isEmptied
    }

    /// What to do now; nil where there is nothing before something changes.
    package mutating func next(_ view: SliceView, _ situation: Situation) -> Step? {
        if servingState.isNext(view) { return prepare(view, situation) }
        if view.isPrevious, servingState.servingEpoch == 0 {
            return propose(.settle, view.own ?? 0, view, situation)
        }
        guard servingState.servingEpoch > 0, let own = view.own else { return nil }
        let awaited = servingState.awaitedReplicas(view)
        for index in followers.indices where followers[index].isCounted != awaited.contains(followers[index].replica) {
            followers[index].isCounted.toggle()
            if !followers[index].isCounted { return .dismiss(followers[index], index: view.row.revision) }
        }
        if let surplus = followers.firstIndex(where: { follower in
            !awaited.contains(follower.replica) && !situation.owners.contains(follower.replica)
        }) {
            return .close(followers.remove(at: surplus))
        }
        for replica in awaited { if let step = open(replica, situation) { return step } }
        for owner in situation.owners where owner != own && !awaited.contains(owner) {
            if let step = open(owner, situation) { return step }
        }
        func isLate(_ replica: NodeSlot) -> Bool {
            // A replica with a broken stream gets the full deadline, because `isDoubtful` relies on that.
            guard let acknowledged = follower(replica)?.acknowledged else { return situation.isLate }
            let isOverdue = situation.isLate || (situation.hasWaited && situation.late.contains(replica))
            return isOverdue && acknowledged < watermark.position && !situation.progressing.contains(replica)
        }
        for index in followers.indices where followers[index].awaitedFrom != nil {
            guard !view.isPrimary || isLate(followers[index].replica) else { continue }
            followers[index].awaitedFrom = nil
            followers[index].isSlow = true
        }
        if let late = awaited.first(where: { isLate($0) && !situation.unconfirmed.contains($0) }) {
            return propose(.drop, late, view, situation)
        }
        guard view.isPrimary else {
            guard let nextPrimary = view.row.primary, !situation.hasUnanswered, servingState.mayRelease(view),
                acknowledgedPosition(view) == watermark.position
            else { return nil }
            return .release(to: nextPrimary, epoch: release(view))
        }
        return rebalanceStep(own, view, situation)
    }

    private mutating func release(_ view: SliceView) -> UInt32 {
        followers = []
        return servingState.release(view)
    }

    private mutating func prepare(_ view: SliceView, _ situation: Situation) -> Step? {
        if !servingState.mayBegin(view) {
            servingState.prepare(view)
            beginStreams(view)
            func isLacking(_ replica: NodeSlot) -> Bool {
                replica != view.own && !servingState.equalReplicas.contains(replica)
            }
            for replica in view.row.inSync where isLacking(replica) {
                if let step = open(replica, situation) { return step }
            }
            let late = view.row.inSync.first {
                isLacking($0) && (situation.isLate || situation.late.contains($0))
                    && !situation.unconfirmed.contains($0)
            }
            return late.flatMap { propose(.drop, $0, view, situation) }
        }
        guard situation.hasLease else { return nil }
        beginStreams(view)
        servingState.begin(view)
        return .serve
    }

    /// Drops the streams of an earlier epoch.
    private mutating func beginStreams(_ view: SliceView) {
        guard streamEpoch != view.row.epoch else { return }
        streamEpoch = view.row.epoch
        answeredByReplica = 0
        followers = []
        leader = nil
    }

    private mutating func open(_ replica: NodeSlot, _ situation: Situation) -> Step? {
        guard follower(replica) == nil, situation.reachable.contains(replica) else { return nil }
        lastStream += 1
        let new = Follower(replica: replica, stream: lastStream)
        followers.append(new)
        return .open(new, epoch: streamEpoch)
    }

    /// The next step towards the desired placement: add replicas, transfer the primary role, drop surplus replicas.
    ///
    /// If this node is not a desired owner, it skips unavailable owners and hands off to the next one.
    private mutating func rebalanceStep(_ own: NodeSlot, _ view: SliceView, _ situation: Situation) -> Step? {
        let inSync = view.row.inSync
        func isThere(_ owner: NodeSlot) -> Bool {
            if owner == own { return true }
            return situation.reachable.contains(owner) && !situation.late.contains(owner)
                && !situation.stopping.contains(owner)
        }
        for owner in situation.owners where !inSync.contains(owner) && isThere(owner) {
            guard let index = followers.firstIndex(where: { $0.replica == owner }),
                let acknowledged = followers[index].acknowledged, servingState.mayPropose(.add, owner, view)
            else { return nil }
            // Where a slice is written to without pause, a follower is always a little behind.
            let answered = followers[index].awaitedFrom ?? answeredPosition(view)
            guard acknowledged >= answered else {
                if !followers[index].isSlow { followers[index].awaitedFrom = answered }
                return nil
            }
            followers[index].awaitedFrom = nil
            return propose(.add, owner, view, situation)
        }
        let isWanted = situation.owners.contains(own)
        guard let first = isWanted ? situation.owners.first : situation.owners.first(where: isThere) else { return nil }
        if first != own {
            let isReady = isThere(first) && !situation.comparing.contains(first)
            return isReady ? propose(.transfer, first, view, situation) : nil
        }
        guard situation.owners.allSatisfy(inSync.contains) else { return nil }
        return inSync.first { !situation.owners.contains($0) }.flatMap { propose(.drop, $0, view, situation) }
    }

    private mutating func propose(
        _ kind: ServingState.Proposal.Kind,
        _ replica: NodeSlot,
        _ view: SliceView,
        _ situation: Situation
    ) -> Step? {
        guard servingState.mayPropose(kind, replica, view) else { return nil }
        let proposal = ServingState.Proposal(kind, replica, knownIndex: situation.appliedIndex)
        servingState.propose(proposal, view)
        return .propose(proposal)
    }

    // MARK: Streams to others

    /// A write took effect here, and goes to all followers. `isAnsweredByReplica`: a replica may tell a client of it.
    package mutating func write(_ hash: UInt64, isAnsweredByReplica: Bool = false) {
        precondition(servingState.servingEpoch > 0, "a write where the slice is not served")
        watermark.add(hash)
        if isAnsweredByReplica { answeredByReplica = watermark.position }
    }

    /// Invalidates the watermark: without followers, writes are not counted until the next stream is opened.
    package mutating func stopCounting(as nodeGeneration: NodeGeneration) {
        watermark.invalidate(lastStream, of: nodeGeneration, isFollower: false)
    }

    /// Records a follower's acknowledged position. The first acknowledgement also completes its resync.
    ///
    /// - Returns: whether it is the first time.
    @discardableResult
    package mutating func acknowledge(
        _ replica: NodeSlot,
        stream: UInt64,
        position: UInt64,
        _ view: SliceView
    ) -> Bool {
        guard let index = followers.firstIndex(where: { $0.replica == replica && $0.stream == stream }) else {
            return false
        }
        let isFirst = followers[index].acknowledged == nil
        followers[index].acknowledged = max(followers[index].acknowledged ?? 0, min(position, watermark.position))
        if position == watermark.position { servingState.noteEqual(replica, view) }
        return isFirst
    }

    /// The stream broke, or the follower refuses it: it must begin anew.
    package mutating func interrupt(_ replica: NodeSlot, stream: UInt64? = nil) {
        followers.removeAll { $0.replica == replica && (stream == nil || $0.stream == stream) }
    }

    // MARK: Streams from others

    /// Handles the offer of a stream, with its watermark, from the current or next primary. `slot` is the sender's slot
    /// in the table, or nil if it has none.
    package mutating func offer(
        _ stream: UInt64,
        of epoch: UInt32,
        by nodeGeneration: NodeGeneration,
        in slot: NodeSlot?,
        at other: StreamWatermark,
        _ view: SliceView
    ) -> OfferAnswer {
        guard view.own != nil, servingState.servingEpoch == 0, servingState.takesStream(of: epoch, view) else {
            return .refused
        }
        // A sender other than the epoch's primary is in a branch of the log that this node has left. Following it would
        // make this node refuse the real primary for the rest of the epoch.
        guard epoch != view.row.epoch || (slot != nil && slot == view.row.primary) else { return .refused }
        if let leader {
            let isLater =
                epoch > leader.epoch
                || (epoch == leader.epoch && nodeGeneration == leader.nodeGeneration && stream > leader.stream)
            guard isLater else { return .refused }
        }
        let isEqual = other == watermark
        leader = Leader(nodeGeneration: nodeGeneration, epoch: epoch, stream: stream, isComplete: isEqual)
        brokenAt = nil
        if !isEqual { watermark.invalidate(stream, of: nodeGeneration, isFollower: true) }
        return isEqual ? .equal : .lacking
    }

    /// Whether what comes on a stream is to be taken.
    package func follows(_ stream: UInt64, of nodeGeneration: NodeGeneration, _ view: SliceView) -> Bool {
        guard let leader, leader.nodeGeneration == nodeGeneration, leader.stream == stream,
            servingState.servingEpoch == 0
        else { return false }
        return servingState.takesStream(of: leader.epoch, view)
    }

    /// A write came on the stream that this node follows.
    ///
    /// - Returns: the new position; nil until the resync is complete.
    package mutating func take(_ hash: UInt64) -> UInt64? {
        guard leader?.isComplete == true else { return nil }
        watermark.add(hash)
        return watermark.position
    }

    /// Completes the resync at the primary's watermark.
    package mutating func complete(_ other: StreamWatermark) {
        leader?.isComplete = true
        watermark = other
    }

    /// Leaves a stream whose data is corrupt or cannot be applied, and invalidates the watermark.
    package mutating func abandonStream() {
        guard let leader else { return }
        watermark.invalidate(leader.stream, of: leader.nodeGeneration, isFollower: true)
        self.leader = nil
    }

    /// The primary has ended the stream. The watermark still describes the content, so a later resync can start from it.
    package mutating func leaveStream() { leader = nil }

    /// The connection from a node broke.
    package mutating func noteBreak(of node: NodeID, now: Instant) {
        if leader?.nodeGeneration.node == node { brokenAt = brokenAt ?? now }
    }

    /// The primary said that the log has dropped this replica.
    package mutating func noteDismissal(_ index: UInt64) { dismissedIndex = max(dismissedIndex, index) }

    /// Whether this replica may lack acknowledged writes although its log lists it as in sync: the primary has dropped
    /// it, or could have done so without the notification arriving.
    ///
    /// - Parameters:
    ///   - milliseconds: the least time that the primary waits before it continues without this replica.
    ///   - heard: when the last message came from the primary.
    package func isDoubtful(
        _ view: SliceView,
        after milliseconds: UInt64,
        heard: (NodeID) -> Instant
    ) -> Bool {
        guard servingState.servingEpoch == 0 else { return false }
        if dismissedIndex > view.row.revision { return true }
        guard let leader, let brokenAt else { return false }
        return heard(leader.nodeGeneration.node) > brokenAt.advanced(byMilliseconds: milliseconds)
    }

    /// The last primary has released the slice to this node.
    package mutating func grant(epoch: UInt32) { servingState.grant(epoch: epoch) }
}
