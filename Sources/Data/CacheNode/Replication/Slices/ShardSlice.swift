import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// A reference to one slice of a shard, valid under the shard's lock.
///
/// It reads all of the slice's state, and records the progress of writes and streams. That leaves the slice's
/// `SliceSummary` as it is. Every other modification needs a `StateChange`.
struct ShardSlice {
    /// The slice's number in the cluster.
    let number: Int
    let local: LocalSlice
    private let pointer: UnsafeMutablePointer<SliceState>

    @inline(__always)
    init(_ number: Int, _ local: LocalSlice, state: UnsafeMutablePointer<SliceState>) {
        (self.number, self.local, pointer) = (number, local, state)
    }

    func beginChange() -> StateChange { StateChange(self, pointer) }

    // MARK: - Queries

    var state: SliceState {
        @inline(__always) unsafeAddress { UnsafePointer(pointer) }
    }

    @inline(__always) var view: SliceView { pointer.pointee.view }
    @inline(__always) var watermark: StreamWatermark { pointer.pointee.keeper.watermark }
    @inline(__always) var servingEpoch: UInt32 { pointer.pointee.servingEpoch }
    @inline(__always) var awaitsReplicas: Bool { pointer.pointee.awaitsReplicas }
    @inline(__always) var awaitedReplicas: SlotSet { pointer.pointee.awaitedReplicas }
    @inline(__always) var mayAnswer: Bool { pointer.pointee.mayAnswer }
    @inline(__always) var acknowledgedPosition: UInt64 { pointer.pointee.acknowledgedPosition }
    var brokenInvariants: [ShardInvariant] { pointer.pointee.brokenInvariants }

    /// Whether the node serves the slice, is about to, or has not finished handing it off.
    var leads: Bool { view.isPrimary || view.isPrevious || servingEpoch > 0 }

    /// Whether the node follows a stream, and its resync is over.
    @inline(__always) var isComplete: Bool { pointer.pointee.source != nil && pointer.pointee.source?.resync == nil }

    @inline(__always)
    func has(_ replica: NodeSlot, upTo position: UInt64) -> Bool { pointer.pointee.has(replica, upTo: position) }

    /// The index of an outgoing stream; nil if it has ended.
    @inline(__always)
    func stream(_ id: UInt64, to peer: PeerNumber) -> Int? { pointer.pointee.streams.index(of: id, to: peer) }

    /// Whether that is the incoming stream.
    func hasSource(_ id: UInt64, of peer: PeerNumber) -> Bool { state.source?.id == id && state.source?.peer == peer }

    /// Whether this node accepts the entries of that stream.
    @inline(__always)
    func follows(_ stream: UInt64, of peer: PeerNumber, _ peers: PeerDirectory) -> Bool {
        pointer.pointee.follows(stream, of: peer, peers.nodeGeneration(of: peer))
    }

    @inline(__always)
    func prefetch() { Prefetch.read(whole: pointer) }

    /// Prefetches the lists that a write changes at the primary.
    @inline(__always)
    func prefetchLists() {
        pointer.pointee.streams.prefetch()
        pointer.pointee.answers.prefetch()
        pointer.pointee.keeper.withFollowers { Prefetch.read(storageOf: $0) }
    }

    // MARK: - Progress at the primary

    var answers: PendingReplies.Queue {
        @inline(__always) _read { yield pointer.pointee.answers }
        @inline(__always) nonmutating _modify { yield &pointer.pointee.answers }
    }

    var changes: ChangedKeys.Head {
        @inline(__always) _read { yield pointer.pointee.changes }
        @inline(__always) nonmutating _modify { yield &pointer.pointee.changes }
    }

    /// See `OutStreams.sendWrite`. `countWrite` must follow.
    @inline(__always)
    func sendWrite(
        request: CarriedOut?,
        requester: Requester?,
        answerer: NodeSlot,
        removal: UInt8,
        _ turn: inout Turn,
        _ write: (inout ByteBuffer) -> EntryFrame.Kind
    ) {
        pointer.pointee.streams.sendWrite(
            number,
            watermark: watermark,
            request: request,
            requester: requester,
            answerer: answerer,
            removal: removal,
            &turn,
            write
        )
    }

    /// Advances the watermark by a write of this primary.
    @inline(__always)
    func countWrite(_ digest: UInt64, isAnsweredByReplica: Bool) {
        pointer.pointee.keeper.write(digest, isAnsweredByReplica: isAnsweredByReplica)
    }

    /// Puts an entry that is no write into one stream.
    func send(_ kind: EntryFrame.Kind, on index: Int, _ turn: inout Turn, _ write: (inout ByteBuffer) -> Void) {
        pointer.pointee.streams.send(number, at: index, watermark: watermark, kind: kind, &turn, write)
    }

    /// Records the position that a stream's replica has reached. Returns whether it is its first.
    @inline(__always)
    func acknowledge(_ position: UInt64, on index: Int) -> Bool {
        let (replica, stream) = (pointer.pointee.streams.all[index].replica, pointer.pointee.streams.all[index].id)
        return pointer.pointee.keeper.acknowledge(replica, stream: stream, position: position, pointer.pointee.view)
    }

    /// Records that a replica will compare its items. It says so before it accepts the stream.
    func expectComparison(on index: Int) {
        if !state.streams.all[index].isFlowing { pointer.pointee.streams.setComparing(true, at: index) }
    }

    func finishResync(on index: Int) { pointer.pointee.streams.finishResync(at: index) }

    func noteDeferredWrite() { pointer.pointee.noteDeferredWrite() }

    /// Records whether the primary has to wait for replicas before it serves or takes writes.
    func noteWait(_ isWaiting: Bool, now: Instant) {
        if isWaiting { pointer.pointee.beginWait(now: now) } else { pointer.pointee.endWait() }
    }

    // MARK: - Progress at a replica

    /// Modifies the stream that the node follows. Returns nil if there is none.
    @inline(__always)
    @discardableResult
    func updateSource<Result>(_ body: (inout InStream) -> Result) -> Result? {
        // The condition proves the unwrapping safe. A binding would copy the stream's lists.
        pointer.pointee.source == nil ? nil : body(&pointer.pointee.source!)
    }

    /// Advances the watermark by a write of the stream.
    @inline(__always)
    func countReplicatedWrite(hash: UInt64, version: UInt64, isTentative: Bool) {
        pointer.pointee.noteApplied(from: version, isTentative: isTentative)
        _ = pointer.pointee.keeper.take(EntryFrame.digest(hash: hash, version: version))
    }

    func keepEarlyOffer(_ offer: StreamOffer) { pointer.pointee.earlyOffer = offer }

    /// Removes and returns the early offer once the log has reached its epoch.
    func takeEarlyOffer() -> StreamOffer? {
        guard let epoch = pointer.pointee.earlyOffer?.epoch, epoch <= view.row.epoch else { return nil }
        return pointer.pointee.earlyOffer.take()
    }

    func noteDismissal(_ index: UInt64) { pointer.pointee.keeper.noteDismissal(index) }

    func noteBreak(of node: NodeID, now: Instant) { pointer.pointee.keeper.noteBreak(of: node, now: now) }

    /// Records that the previous primary has released the slice. The keeper's next step serves it.
    func noteGrant(epoch: UInt32) { pointer.pointee.keeper.grant(epoch: epoch) }
}
