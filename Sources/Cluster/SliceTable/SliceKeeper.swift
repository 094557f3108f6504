// What a node does for one slice, with its streams to others.
//
//             log names it primary              others are equal, lease
//   follows ─────────────────────▶ prepares ───────────────────────────▶ serves ─▶ releases the slice, follows the next
//      ▲                                                                    │
//      └────────────────────────── the log names another ◀──────────────────┘
//
// Every node that has a replica, or is to have one, gets a *stream* of the primary's writes. It begins with what the primary
// has (`StreamWatermark`): who has the same follows at once, who has not is sent what it lacks first. Answers wait for the
// replicas that the log names; `ServingState` knows which these are and when the node may do what.
//
// The store, the bytes and the connections are the owner's. It asks `next` what to do until there is nothing, after news
// of the log, of a stream, or of the ring, and when time has passed.

package import ClusterCore

/// How far a node is in a slice's writes. Where two watermarks are equal, so is the content.
package struct StreamWatermark: Hashable, Sendable {
    /// The number of writes so far.
    package private(set) var position: UInt64 = 0
    /// Over all of them.
    package private(set) var sum: UInt64 = 0

    package init() {}

    /// As another node told it.
    package init(position: UInt64, sum: UInt64) {
        self.position = position
        self.sum = sum
    }

    /// `hash`: of the write.
    package mutating func add(_ hash: UInt64) {
        position += 1
        sum &+= KeyHash.mix(hash ^ KeyHash.mix(position))
    }

    /// Content that is between two watermarks is like nobody else's.
    ///
    /// - Parameters:
    ///   - stream: that `nodeGeneration` opened last, or that is followed.
    ///   - isFollower: whether the content is that of who follows it: the two ends had the same before.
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
        /// The position that it has; nil until it has had everything once.
        package fileprivate(set) var acknowledged: UInt64?
        /// Whether answers waited for it as a replica of the log.
        fileprivate var isCounted = false
        /// Answers wait for it though the log does not name it yet: it is to be added once it has everything up to here,
        /// which clients may have seen before.
        fileprivate var awaitedFrom: UInt64?
        /// Answers have waited for it too long once: it is added if it catches up by itself.
        fileprivate var isSlow = false

        init(replica: NodeSlot, stream: UInt64) {
            self.replica = replica
            self.stream = stream
        }
    }

    /// Whose writes this node takes.
    private struct Leader: Hashable, Sendable {
        var nodeGeneration: NodeGeneration
        var epoch: UInt32
        var stream: UInt64
        /// Whether everything has come that the leader had at the beginning.
        var isComplete: Bool
    }

    /// What is to be done next.
    package enum Step: Hashable, Sendable {
        /// Offer a stream of the epoch to that node.
        case open(Follower, epoch: UInt32)
        /// Tell that node, before anything else is answered, that the log's entry with that index dropped its replica. It
        /// may not have heard of it when this node and the voters are gone.
        case dismiss(Follower, index: UInt64)
        /// Send that node nothing more.
        case close(Follower)
        /// Answer clients from now on.
        case serve
        /// Tell the next primary, at the end of its stream, that the slice is its own in that epoch.
        case release(to: NodeSlot, epoch: UInt32)
        /// Have this recorded. The same again after a while, as long as `proposal` stands.
        case propose(ServingState.Proposal)
    }

    /// What a node knows beside the log when it decides.
    package struct Situation {
        /// The desired owners of the slice, starting with the preferred primary.
        package var owners: SlotList
        package var hasLease: Bool
        /// Whether answers wait for replicas.
        package var hasUnanswered: Bool
        /// Whether an answer, or the beginning, has waited for replicas for too long: those that lack something are dropped.
        package var isLate: Bool
        /// Nodes for which answers of any slice have waited for too long: from now on answers wait for them a moment only.
        ///
        /// They stay replicas of what nobody writes to. Were they dropped from all at once, a node that paused for
        /// a tenth of a second would leave the primary alone with everything, and a crash right then would lose it.
        package var late: SlotList
        /// Replicas that are busy, not silent. Replies go on waiting for them as long as their streams work.
        package var progressing: SlotList
        /// Whether an answer has waited for that moment.
        package var hasWaited: Bool
        /// Up to here the node has applied the log.
        package var appliedIndex: UInt64
        /// Nodes to which a stream can be opened.
        package var reachable: SlotList
        /// Nodes that are about to stop: they are given nothing. A replica that one has counts until its generation has
        /// ended.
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
            self.hasWaited = hasWaited
            self.appliedIndex = appliedIndex
            self.reachable = reachable
            self.stopping = stopping
            self.comparing = comparing
        }
    }

    /// What becomes of an offer.
    package enum OfferAnswer: Hashable, Sendable {
        case refused
        /// This node has the same, and follows.
        case equal
        /// It needs what the other has, first.
        case lacking
    }

    private var servingState = ServingState()
    package private(set) var watermark = StreamWatermark()
    package private(set) var followers: [Follower] = []
    private var leader: Leader?
    /// A replica may have answered clients by itself up to here, though it has not said so.
    private var answeredByReplica: UInt64 = 0
    /// The epoch of the streams to the followers.
    private var streamEpoch: UInt32 = 0
    private var lastStream: UInt64 = 0
    /// The stream that this node followed broke then.
    private var brokenAt: Instant?
    /// The log's entry that dropped this replica, by the primary's word.
    private var dismissedIndex: UInt64 = 0

    package init() {}

    /// For content that an earlier process has left.
    package init(watermark: StreamWatermark, emptyEpoch: UInt32) {
        self.watermark = watermark
        servingState = ServingState(emptyEpoch: emptyEpoch)
    }

    // MARK: What there is to know

    /// The content is from this empty start or a later epoch.
    package var emptyEpoch: UInt32 { servingState.emptyEpoch }

    /// The epoch in which this node serves the slice; 0 where it does not. It needs a lease too.
    package var servingEpoch: UInt32 { servingState.servingEpoch }

    /// What this node wants recorded and is not decided.
    package var proposal: ServingState.Proposal? { servingState.proposal }

    /// Whether the slice is this node's to serve as soon as the other replicas are equal, or have been dropped.
    package func awaitsReplicas(_ view: SliceView) -> Bool { servingState.isNext(view) && !servingState.mayBegin(view) }

    /// Whom an answer waits for: the replicas that the log names, and who is about to be one.
    package func awaitedReplicas(_ view: SliceView) -> SlotSet {
        var result = servingState.awaitedReplicas(view)
        for follower in followers where follower.awaitedFrom != nil { result.insert(follower.replica) }
        return result
    }

    /// Shows where `followers` lies, without a look at what it has. Mutating only so that nothing is copied.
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
        if servingState.servingEpoch == 0, !servingState.isNext(view) { followers = [] }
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
            // Where its stream broke, what it knows counts on the whole time (`isDoubtful`).
            guard let acknowledged = follower(replica)?.acknowledged else { return situation.isLate }
            let isOverdue = situation.isLate || (situation.hasWaited && situation.late.contains(replica))
            return isOverdue && acknowledged < watermark.position && !situation.progressing.contains(replica)
        }
        for index in followers.indices where followers[index].awaitedFrom != nil {
            guard !view.isPrimary || isLate(followers[index].replica) else { continue }
            followers[index].awaitedFrom = nil
            followers[index].isSlow = true
        }
        if let late = awaited.first(where: isLate) { return propose(.drop, late, view, situation) }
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
            let late = view.row.inSync.first { isLacking($0) && (situation.isLate || situation.late.contains($0)) }
            return late.flatMap { propose(.drop, $0, view, situation) }
        }
        guard situation.hasLease else { return nil }
        beginStreams(view)
        servingState.begin(view)
        return .serve
    }

    /// Streams of an earlier epoch are over.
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

    /// Brings the slice nearer to the desired placement: new replicas, then another primary, then no replicas beyond.
    ///
    /// An owner that is away is not waited for where this node is to go: the next one takes over.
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

    /// Writes are not counted until the next stream is opened: nobody follows, and none is waited for.
    package mutating func stopCounting(as nodeGeneration: NodeGeneration) {
        watermark.invalidate(lastStream, of: nodeGeneration, isFollower: false)
    }

    /// A follower has everything up to a position; the first time, it has all that was there before the stream too.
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

    /// Somebody who serves the slice, or is to, offers its writes, and says what it has. `slot`: where the log has that
    /// generation; nil where it has none.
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
        // Another than the epoch's primary offers what it has in a branch of the log that this node left. To follow that one
        // would be to refuse the primary as long as the epoch lasts.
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
    /// - Returns: the position that it has now; nil while it lacks what was there before.
    package mutating func take(_ hash: UInt64) -> UInt64? {
        guard leader?.isComplete == true else { return nil }
        watermark.add(hash)
        return watermark.position
    }

    /// Everything has come that the leader had up to a watermark.
    package mutating func complete(_ other: StreamWatermark) {
        leader?.isComplete = true
        watermark = other
    }

    /// What came is not what was sent, or cannot be taken: this node follows nobody, and is like nobody.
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

    /// Whether this replica, which counts by all that the node knows of the log, may lack writes that clients have seen: the
    /// primary dropped it, or could have without its word coming here.
    ///
    /// - Parameters:
    ///   - milliseconds: how long the primary lives on, at least, before it goes on without this replica.
    ///   - heard: when the primary gave a sign of life last.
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
