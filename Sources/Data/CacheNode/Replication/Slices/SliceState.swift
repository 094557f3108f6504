import ClusterCore
import PeerProtocol
import SliceTable

/// A node's state for one slice. `keeper` makes the decisions, and the other fields serve to carry them out.
///
/// A node can have both roles at once: it follows the previous primary's stream while it prepares its own streams.
/// `brokenInvariants` checks the relations that the fields state.
struct SliceState {
    var keeper = SliceKeeper()
    /// The slice according to the log entries that this node has applied.
    var view = SliceView()

    // As the primary.

    /// Each of the keeper's followers has one, and there are no others.
    var streams = OutStreams()
    /// Empty unless the node serves the slice. Their positions never fall, and none is beyond the keeper's watermark.
    var answers = PendingReplies.Queue()
    /// The start of the slice's list of changed keys. It is reset whenever the watermark may change without an entry.
    var changes = ChangedKeys.Head()
    /// Since when the node waits for replicas before it serves, or before it takes writes.
    private(set) var waitsSince: Instant?
    /// Whether a write was turned away during that wait.
    private(set) var hasDeferredWrite = false
    /// When the node began to serve the slice. It matters only while the node does.
    var servingSince = Instant(nanoseconds: 0)
    /// Whether replies wait until a removed replica can no longer serve reads.
    var awaitsReaders = false

    // As a replica.

    /// Nil while the node serves the slice.
    var source: InStream?
    /// An offer that waits for the log. Its epoch is later than that of `view`.
    var earlyOffer: StreamOffer?
    /// Versions from here on came in tentative entries; `max` if the last write did not.
    private(set) var tentativeVersion = UInt64.max
    /// Whether the items are from the disk after a crash, and the log has not recorded this generation yet.
    private(set) var isRecovered = false

    // MARK: - Transitions

    /// Adopts a new view. Returns whether the log has restarted the slice empty.
    mutating func apply(_ new: SliceView, _ rules: ReplicationRules) -> Bool {
        if isRecovered { adoptRecovered(new, rules) }
        view = new
        return keeper.apply(new)
    }

    /// Ends an outgoing stream. The keeper opens another where one is needed.
    mutating func endStream(at index: Int) {
        let stream = streams.remove(at: index)
        keeper.interrupt(stream.replica, stream: stream.id)
    }

    mutating func beginWait(now: Instant) { waitsSince = waitsSince ?? now }

    mutating func noteDeferredWrite() { hasDeferredWrite = true }

    mutating func endWait() { (waitsSince, hasDeferredWrite) = (nil, false) }

    /// Records that an entry has brought versions from `version` on.
    @inline(__always)
    mutating func noteApplied(from version: UInt64, isTentative: Bool) {
        tentativeVersion = isTentative ? min(tentativeVersion, version) : .max
    }

    /// Marks the slice's items as recovered from the disk. They may be stale, so no resync may skip comparing them.
    mutating func markRecovered(_ rules: ReplicationRules) {
        precondition(view.own == nil && source == nil, "a slice is recovered after it has got a role")
        isRecovered = true
        guard rules.spoilsRecoveredWatermarks else { return }
        // No primary is at this position, so the resync does not ask for the changed keys first.
        keeper = SliceKeeper(watermark: StreamWatermark(position: .max >> 1, sum: 0), emptyEpoch: 0)
    }

    /// Keeps recovered items through the empty starts that the log has recorded so far, because a resync must confirm them
    /// anyway. If the node has a role without one, the slice has started empty here, and the keeper has them removed.
    private mutating func adoptRecovered(_ view: SliceView, _ rules: ReplicationRules) {
        let emptyEpoch = (view.isInSync || view.isPrevious) && rules.emptiesRecoveredSlices ? 0 : view.row.emptyEpoch
        keeper = SliceKeeper(watermark: keeper.watermark, emptyEpoch: emptyEpoch)
        isRecovered = view.own == nil
    }

    // MARK: - Queries

    // These are mutating although they change nothing. Otherwise the compiler copies the keeper for each call.

    var servingEpoch: UInt32 {
        @inline(never) mutating get { keeper.servingEpoch }
    }

    var awaitsReplicas: Bool {
        @inline(never) mutating get { keeper.awaitsReplicas(view) }
    }

    var awaitedReplicas: SlotSet {
        @inline(never) mutating get { keeper.awaitedReplicas(view) }
    }

    var mayAnswer: Bool {
        @inline(never) mutating get { keeper.servingEpoch > 0 && !awaitsReaders }
    }

    var acknowledgedPosition: UInt64 {
        @inline(never) mutating get { keeper.acknowledgedPosition(view) }
    }

    @inline(never)
    mutating func has(_ replica: NodeSlot, upTo position: UInt64) -> Bool { keeper.has(replica, upTo: position) }

    /// Whether that is the stream that this node follows.
    @inline(never)
    mutating func follows(_ stream: UInt64, of peer: PeerNumber, _ nodeGeneration: NodeGeneration?) -> Bool {
        guard source?.id == stream, source?.peer == peer, let nodeGeneration else { return false }
        return keeper.follows(stream, of: nodeGeneration, view)
    }

    /// The invariants of the fields that do not hold. It is empty between any two events.
    var brokenInvariants: [ShardInvariant] {
        mutating get {
            var broken: [ShardInvariant] = []
            let (isServed, all) = (servingEpoch > 0, streams.all)
            if keeper.followers.contains(where: { follower in !all.contains { $0.belongs(to: follower) } }) {
                broken.append(.followersHaveStreams)
            }
            if all.count > keeper.followers.count { broken.append(.streamsHaveFollowers) }
            if isServed, !view.isPrimary, !view.isPrevious { broken.append(.logNamesPrimary) }
            if isServed, source != nil { broken.append(.primaryFollowsNoStream) }
            if !isServed, !answers.isEmpty { broken.append(.onlyPrimaryHoldsReplies) }
            if !answers.isOrdered(upTo: keeper.watermark.position) { broken.append(.repliesAreOrdered) }
            if let source, !source.early.isAfter(source.applied) { broken.append(.heldEntriesAreUnapplied) }
            if let earlyOffer, earlyOffer.epoch <= view.row.epoch { broken.append(.earlyOfferAwaitsLog) }
            return broken
        }
    }
}

extension SliceView {
    /// Whether the log lists this node among those that have the slice, as the primary or otherwise.
    var isInSync: Bool { own.map(row.inSync.contains) ?? false }
}
