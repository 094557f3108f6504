import CacheStore
package import ClusterCore
import DequeModule
package import PeerProtocol
import SliceTable

/// Who waits for a write.
package struct Origin: Hashable, Sendable {
    /// The worker that executed it and must answer; with `peer`, that member's worker, which waits.
    package var worker: UInt16
    /// The link that the request came on; 0: one of the worker's own clients.
    package var link: UInt32
    /// The request's number there.
    package var id: UInt64
    /// Who asked another node, in whose place this one answers; nobody where this one was asked.
    package var peer: PeerNumber

    package init(worker: UInt16, link: UInt32, id: UInt64, peer: PeerNumber = .none) {
        self.worker = worker
        self.link = link
        self.id = id
        self.peer = peer
    }
}

/// An answer that owns its bytes.
package struct Reply: Sendable {
    package var head: ReplyHead
    /// Nil where it is empty, as it is for most writes: references to an empty array are counted as well.
    private let bytes: [UInt8]?

    func withValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        bytes?.withUnsafeBytes(body) ?? body(UnsafeRawBufferPointer(start: nil, count: 0))
    }

    init(_ head: ReplyHead, value: ItemValue? = nil) {
        self.head = head
        bytes = value.flatMap { $0.count > 0 ? $0.array : nil }
    }
}

/// An answer that waits until the copies have a write: the client's own, which has taken effect here, or another that the
/// answer shows.
struct PendingAnswer {
    /// Copies must be so far.
    var position: UInt64
    /// Of a write that copies may lack until then.
    var version: UInt64
    var origin: Origin
    var reply: Reply
    var since: Instant
    /// The copy that tells who asked, as soon as it has the write.
    var answerer: NodeSlot?
}

/// A holder's stream to one copy, or to a node that is to be one.
struct OutStream {
    enum State {
        /// Nothing is sent before the other says what it has.
        case offered(SliceMark, since: Instant)
        /// Sending the content; `awaiting` is the last batch's number.
        case copying(cursor: UInt64, inventory: [UInt64: UInt64], awaiting: UInt64)
        /// All content is sent.
        case finishing
        /// The other has all that was there before the stream.
        case following
    }

    var copy: NodeSlot
    var peer: PeerNumber
    var id: UInt64
    var state: State
    /// The number of the next entry.
    var next: UInt64 = 1

    /// Whether writes are sent on it.
    var isFlowing: Bool {
        if case .offered = state { false } else { true }
    }

    var isLearning: Bool {
        if case .following = state { false } else { true }
    }
}

/// The stream that a node follows.
struct InStream {
    var peer: PeerNumber
    var id: UInt64
    /// The number of the last entry applied.
    var applied: UInt64 = 0
    /// Hashes of keys that the holder has, by what has come so far; nil once all is there.
    var confirmed: Set<UInt64>?
    /// Entries that came before their turn.
    var early: [(sequence: UInt64, body: [UInt8])] = []
}

/// An offer of an epoch that this node's log does not know yet.
struct EarlyOffer {
    var peer: PeerNumber
    var epoch: UInt32
    var stream: UInt64
    var mark: SliceMark
}

/// A slice at a node. `keeper` says what is to be done; the rest is what does it.
struct SliceState {
    var keeper = SliceKeeper()
    /// By the entries of the log that the node has applied.
    var view = SliceView()
    /// One for each of the keeper's followers.
    var streams: [OutStream] = []
    var answers: Deque<PendingAnswer> = []
    /// A copy that has answered by itself since it was asked last what it has.
    var taciturn: NodeSlot?
    var source: InStream?
    var earlyOffer: EarlyOffer?
    /// Since when the node waits for copies before it serves, or before it takes writes.
    var waitsSince: Instant?
    /// Since when the node serves it, where it does.
    var servingSince = Instant(nanoseconds: 0)
    /// Whether answers wait until a copy that is none any more answers no reads.
    var awaitsReaders = false
    /// What became of requests for the slice is known from then on, as far as `RequestMemory` keeps it.
    var requestsKnownSince = Instant(nanoseconds: 0)
    /// No offers before this moment: somebody refused.
    var retryAt = Instant(nanoseconds: 0)

    // What each replicated write asks. Mutating, though they change nothing: else the keeper is copied for the call.

    var mayAnswer: Bool {
        @inline(never) mutating get { keeper.servingEpoch > 0 && !awaitsReaders }
    }

    var acknowledgedPosition: UInt64 {
        @inline(never) mutating get { keeper.acknowledgedPosition(view) }
    }

    @inline(never)
    mutating func has(_ copy: NodeSlot, upTo position: UInt64) -> Bool { keeper.has(copy, upTo: position) }

    /// Whether that is the stream that this node follows.
    @inline(never)
    mutating func follows(_ stream: UInt64, of peer: PeerNumber, _ life: Life?) -> Bool {
        guard source?.id == stream, source?.peer == peer, let life else { return false }
        return keeper.follows(stream, of: life, view)
    }
}
