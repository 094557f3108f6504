import ClusterCore
import PeerProtocol
import SliceTable

/// The stream that a node follows.
struct InStream {
    var peer: PeerNumber
    var id: UInt64
    /// The number of the last entry applied.
    var applied: UInt64 = 0
    /// Nil once this node has all that the primary had when the stream began.
    var resync: ResyncReceiver?
    /// It follows the resync. Nil once it is over.
    var comparison: SliceComparison?
    /// Entries that arrived out of order.
    var early = ReorderBuffer.Queue()
}

/// An offer of an epoch that this node's log does not know yet.
struct EarlyOffer {
    var peer: PeerNumber
    var epoch: UInt32
    var stream: UInt64
    var watermark: StreamWatermark
    var size: SliceSize?
}

/// A node's state for one slice. `keeper` makes the decisions, and the other fields serve to carry them out.
struct SliceState {
    var keeper = SliceKeeper()
    /// The slice according to the log entries that this node has applied.
    var view = SliceView()
    /// One for each of the keeper's followers.
    var streams = OutStreams()
    var changes = ChangedKeys.Head()
    var answers = PendingReplies.Queue()
    var source: InStream?
    var earlyOffer: EarlyOffer?
    /// Since when the node waits for replicas before it serves, or before it takes writes.
    private(set) var waitsSince: Instant?
    /// Whether a write was turned away during that wait.
    private(set) var hasDeferredWrite = false
    /// Since when the node serves it, where it does.
    var servingSince = Instant(nanoseconds: 0)
    /// Whether replies wait until a removed replica can no longer serve reads.
    var awaitsReaders = false
    /// Its items are from the disk after a crash, and the log has not recorded this generation yet.
    private(set) var isRecovered = false
    /// Versions from here on came in tentative entries; `max` if the last write did not.
    private(set) var tentativeVersion = UInt64.max

    mutating func beginWait(now: Instant) { waitsSince = waitsSince ?? now }

    mutating func noteDeferredWrite() { hasDeferredWrite = true }

    mutating func endWait() { (waitsSince, hasDeferredWrite) = (nil, false) }

    /// An entry has brought versions from `version` on.
    @inline(__always)
    mutating func noteApplied(from version: UInt64, isTentative: Bool) {
        tentativeVersion = isTentative ? min(tentativeVersion, version) : .max
    }

    /// The slice's items are from the disk, and may be stale. No resync may skip the comparison with the primary's.
    mutating func markRecovered(_ rules: ReplicationRules) {
        isRecovered = true
        guard rules.spoilsRecoveredWatermarks else { return }
        // No primary is at this position, so the resync does not ask for the changed keys first.
        keeper = SliceKeeper(watermark: StreamWatermark(position: .max >> 1, sum: 0), emptyEpoch: 0)
    }

    /// Keeps recovered items through the empty starts that the log has recorded so far, because a resync must confirm them
    /// anyway. If the node has a role without one, the slice has started empty here, and the keeper has them removed.
    mutating func adoptRecovered(_ view: SliceView, _ rules: ReplicationRules) {
        let hasRole = view.own.map { view.row.inSync.contains($0) } == true || view.isPrevious
        let emptyEpoch = hasRole && rules.emptiesRecoveredSlices ? 0 : view.row.emptyEpoch
        keeper = SliceKeeper(watermark: keeper.watermark, emptyEpoch: emptyEpoch)
        isRecovered = view.own == nil
    }

    // For replicated writes and passes over all slices. Mutating, though they change nothing: else the keeper is copied for
    // the call.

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
}
