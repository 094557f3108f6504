import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// A primary's stream to one replica, which may not be in sync yet.
///
///     offered ─▶ pulled ─▶ finishing ─▶ following
///        └─────── equal watermarks ─────────┘
struct OutStream {
    enum State {
        /// Nothing is sent until the replica has responded to the offer, which was last sent at `since`.
        case offered(StreamWatermark, since: Instant, repetitions: Int)
        /// The replica asks for the content part by part.
        case pulled
        /// All content is sent.
        case finishing
        /// The replica has all content from before the stream began.
        case following
    }

    let replica: NodeSlot
    /// Whether the replica has yet to compare its items.
    fileprivate(set) var isComparing = false
    let peer: PeerNumber
    let id: UInt64
    fileprivate(set) var state: State
    /// The number of the next entry. It is 1 as long as the stream is offered.
    fileprivate(set) var next: UInt64 = 1

    /// Whether writes are sent on it.
    var isFlowing: Bool {
        if case .offered = state { false } else { true }
    }

    var isResyncing: Bool {
        if case .following = state { false } else { true }
    }

    func belongs(to follower: SliceKeeper.Follower) -> Bool { replica == follower.replica && id == follower.stream }
}

/// The streams from a slice's primary to its replicas. It numbers their entries and writes the frames.
struct OutStreams {
    /// What an acknowledgement means for its stream.
    enum Progress {
        /// Its position counts, if it has one.
        case acknowledged
        /// The same, and the replica has all content, so `follow` is to be called.
        case completes
        /// It accepts an offer, but the slice was written to since. The stream has to be offered again.
        case outdated
    }

    /// No two have the same `id`.
    private(set) var all: [OutStream] = []
    /// See `SliceSummary.areEntriesTentative`. Only `SliceStates` sets it.
    var areEntriesTentative = false
    /// After a replica has refused an offer, no offers are made before this time.
    private var retryAt = Instant(nanoseconds: 0)

    /// The number of replicas that are not known to have the content from before their streams.
    var resyncCount: Int { all.reduce(into: 0) { $0 += $1.isResyncing ? 1 : 0 } }

    var hasOpenOffer: Bool { all.contains { !$0.isFlowing } }

    var comparingReplicas: SlotList { all.reduce(into: SlotList()) { if $1.isComparing { $0.append($1.replica) } } }

    @inline(__always)
    func index(of id: UInt64, to peer: PeerNumber) -> Int? { all.firstIndex { $0.id == id && $0.peer == peer } }

    func flowing(to replica: NodeSlot) -> Int? { all.firstIndex { $0.replica == replica && $0.isFlowing } }

    @inline(__always)
    mutating func prefetch() { Prefetch.read(storageOf: &all) }

    // MARK: - Opening and closing

    func mayOffer(now: Instant) -> Bool { retryAt <= now }

    mutating func delayOffers(until instant: Instant) { retryAt = instant }

    /// Adds a stream that is offered at `watermark`.
    mutating func open(
        _ id: UInt64,
        to replica: NodeSlot,
        peer: PeerNumber,
        at watermark: StreamWatermark,
        now: Instant
    ) {
        precondition(!all.contains { $0.id == id }, "stream \(id) is open already")
        all.append(
            OutStream(replica: replica, peer: peer, id: id, state: .offered(watermark, since: now, repetitions: 0))
        )
    }

    /// Returns an offer that has to be sent again, and restarts its wait; nil if there is none.
    ///
    /// - Parameter milliseconds: the wait before the first repetition.
    mutating func takeOverdueOffer(after milliseconds: UInt64, now: Instant) -> OutStream? {
        for index in all.indices {
            guard case .offered(let watermark, let since, let count) = all[index].state,
                now.milliseconds(since: since) >= Backoff.milliseconds(milliseconds, repetitions: count)
            else { continue }
            all[index].state = .offered(watermark, since: now, repetitions: count + 1)
            return all[index]
        }
        return nil
    }

    mutating func remove(at index: Int) -> OutStream { all.remove(at: index) }

    mutating func removeAll() { all = [] }

    /// Removes the streams that belong to none of `followers`.
    mutating func removeAll(except followers: [SliceKeeper.Follower]) {
        all.removeAll { stream in !followers.contains(where: stream.belongs) }
    }

    // MARK: - Progress

    /// A replica has asked for a part, which starts its stream. Returns false if the resync is over.
    mutating func acceptPull(at index: Int) -> Bool {
        switch all[index].state {
        case .offered, .pulled:
            all[index].state = .pulled
            return true
        case .finishing, .following: return false
        }
    }

    mutating func setComparing(_ isComparing: Bool, at index: Int) { all[index].isComparing = isComparing }

    /// Records that the whole content has been sent.
    mutating func finishResync(at index: Int) {
        switch all[index].state {
        case .pulled: all[index].state = .finishing
        case .offered, .finishing, .following: preconditionFailure("\(all[index]) sends no content")
        }
    }

    /// Records that the replica has all content.
    mutating func follow(at index: Int) {
        switch all[index].state {
        case .offered, .finishing: all[index].state = .following
        case .pulled, .following: preconditionFailure("\(all[index]) awaits no first position")
        }
    }

    /// - Parameter watermark: the slice's current watermark.
    @inline(__always)
    func progress(
        of acknowledgement: AcknowledgementFrame,
        at index: Int,
        watermark: @autoclosure () -> StreamWatermark
    ) -> Progress {
        switch all[index].state {
        case .offered(let offered, _, _):
            if acknowledgement.position != nil { return offered == watermark() ? .completes : .outdated }
        case .finishing: if acknowledgement.position != nil { return .completes }
        case .pulled, .following: break
        }
        return .acknowledged
    }

    // MARK: - Entries

    /// Puts a write into every flowing stream.
    ///
    /// - Parameter answerer: the slot, plus one, of the replica that replies to `requester`.
    @inline(__always)
    mutating func sendWrite(
        _ slice: Int,
        watermark: StreamWatermark,
        request: CarriedOut?,
        requester: Requester?,
        answerer: NodeSlot,
        removal: UInt8 = 0,
        _ turn: inout Turn,
        _ write: (inout ByteBuffer) -> EntryFrame.Kind
    ) {
        // The payload is encoded once, in the first frame, and copied to the others. Only the headers differ.
        var payload: Range<Int>?
        var kind: EntryFrame.Kind = removal == 0 ? .stored : .removed
        for index in all.indices where all[index].isFlowing {
            let sequence = all[index].next
            all[index].next += 1
            turn.send(to: .peer(all[index].peer)) { buffer in
                let start = EntryFrame.begin(
                    slice: slice,
                    stream: all[index].id,
                    sequence: sequence,
                    watermark: watermark,
                    request: request,
                    requester: all[index].replica + 1 == answerer ? requester : nil,
                    kind: kind,
                    isTentative: areEntriesTentative,
                    removal: removal,
                    in: &buffer
                )
                if let payload {
                    buffer.appendOwn(payload)
                } else {
                    let first = buffer.count
                    kind = write(&buffer)
                    if removal == 0 { EntryFrame.replaceKind(kind, before: first, in: &buffer) }
                    payload = first..<buffer.count
                }
                Frame.end(start, in: &buffer)
            }
        }
    }

    /// Puts one entry that is no write into one stream.
    mutating func send(
        _ slice: Int,
        at index: Int,
        watermark: StreamWatermark,
        kind: EntryFrame.Kind,
        _ turn: inout Turn,
        _ write: (inout ByteBuffer) -> Void
    ) {
        let stream = all[index]
        precondition(stream.isFlowing, "an entry of the kind \(kind) on stream \(stream.id), which is only offered")
        all[index].next += 1
        turn.send(to: .peer(stream.peer)) {
            let start = EntryFrame.begin(
                slice: slice,
                stream: stream.id,
                sequence: stream.next,
                watermark: watermark,
                kind: kind,
                isTentative: areEntriesTentative,
                in: &$0
            )
            write(&$0)
            Frame.end(start, in: &$0)
        }
    }
}
