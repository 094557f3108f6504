import ClusterCore
import PeerProtocol
import SliceTable

/// The stream of a primary's writes that a replica follows.
struct InStream {
    let peer: PeerNumber
    let id: UInt64
    /// The number of the last entry that was applied. It rises by one with each.
    private(set) var applied: UInt64 = 0
    /// Nil once this node has all that the primary had when the stream began. A finished resync never restarts.
    private(set) var resync: PullProgress?
    /// The comparison that follows the resync. Nil if there is none, or once it is over.
    var comparison: SliceComparison?
    /// Entries that cannot be applied yet. All have numbers above `applied`.
    var early = ReorderBuffer.Queue()

    init(peer: PeerNumber, id: UInt64, resync: PullProgress? = nil) {
        (self.peer, self.id, self.resync) = (peer, id, resync)
    }

    @inline(__always)
    mutating func noteApplied(_ sequence: UInt64) {
        precondition(sequence == applied &+ 1, "entry \(sequence) follows entry \(applied)")
        applied = sequence
    }

    /// Records a part of the resync, unless that is over.
    mutating func advanceResync(past part: ResyncPart) { resync?.advance(part.method, to: part.next) }

    /// Ends the resync. The slice's roles derive from that, so it needs a `StateChange`.
    mutating func finishResync() {
        precondition(resync != nil, "stream \(id) has no resync")
        resync = nil
    }
}

/// A primary's offer of a stream.
struct StreamOffer {
    let peer: PeerNumber
    let epoch: UInt32
    let stream: UInt64
    let watermark: StreamWatermark
    let size: SliceSize
}
