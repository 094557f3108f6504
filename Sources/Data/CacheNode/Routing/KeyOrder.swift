import ClusterCore

// A connection's requests for one key take effect in their order, and a read sees the connection's earlier writes.
//
// A request that had to wait for the reply to the previous one would cost a round trip. So it is sent right behind a write that
// is in flight, with that write's request id as its *predecessor*. The primary executes it only if it has executed the
// predecessor (`Predecessors`). That check alone keeps the order, whichever attempt is refused, lost or repeated.
//
// A write never follows a read in that way, because the read may be repeated and must not return the write. It
// passes only reads that are never sent (`ReadsBehindWrite`). `ReadOrder` keeps reads in order among themselves.

/// A pending request's place among those of its caller and key.
struct OrderLinks<Tag> {
    typealias Pending = UnsafeMutablePointer<PendingRequest<Tag>>

    /// Nil unless the request is in a `KeyOrder`.
    fileprivate var caller: UInt?
    fileprivate var hash: UInt64 = 0
    fileprivate(set) var earlier: Pending?
    fileprivate(set) var later: Pending?
    /// The nearest earlier request that `isWrite`.
    fileprivate(set) var earlierWrite: Pending?
    /// Of the last request of a list: the last one of the bucket's next list.
    fileprivate var nextInBucket: Pending?
    /// Whether it may change the item, and has not been executed here.
    fileprivate(set) var isWrite = false
    /// Whether a read that is not plain, such as `me`, lies between `earlierWrite` and this request.
    fileprivate(set) var followsInspection = false
    /// Whether it is a read that is not attempted, and ends with `earlierWrite`. So do all reads between them.
    var endsWithWrite = false
    /// How many writes up to this request have had to wait for a reply with a value, since the list was empty.
    fileprivate var readWaits: UInt8 = 0

    /// Whether it is a write that reads end with.
    @inline(__always)
    var endsReads: Bool { isWrite && later?.pointee.order.endsWithWrite == true }
}

/// What a new request finds of its caller's pending requests for the key.
struct EarlierRequests {
    /// Whether it has to follow one of them.
    let isObstacle: Bool
    let endsWithRead: Bool
    /// Whether all are writes that return no value.
    let hasOnlyWrites: Bool
    /// The round trips that they take one after the other, beyond the first.
    let readWaits: Int
}

/// A worker's pending requests in one list for each caller and key. It decides when each may be attempted.
struct KeyOrder<Tag>: ~Copyable {
    typealias Pending = UnsafeMutablePointer<PendingRequest<Tag>>

    enum Clearance {
        case free
        /// It may be sent to the node that this write has been sent to.
        case behind(Pending, at: PeerNumber)
        case wait
    }

    private static var bucketCount: Int { 2048 }
    /// Nothing follows a write that has been sent more often. Otherwise each refusal would repeat a whole pipeline.
    private static var sendsMax: UInt8 { 3 }

    /// The last request of each list. Lists are compared exactly, so a caller's address decides nothing.
    private let buckets = UnsafeMutablePointer<Pending?>.allocate(capacity: bucketCount)
    private let writesAwaitReads: Bool
    private let smallBytes: Int
    /// See `ReadsBehindWrite`. Those reads would miss before their own timeout if that of writes is shorter.
    let answersReadsFromWrites: Bool

    init(_ configuration: DataPlaneConfiguration) {
        (writesAwaitReads, smallBytes) = (configuration.rules.writesAwaitReads, configuration.buffers.smallBytes)
        answersReadsFromWrites = configuration.writeMilliseconds >= configuration.readMilliseconds
        buckets.initialize(repeating: nil, count: Self.bucketCount)
    }

    deinit { buckets.deallocate() }

    @inline(__always)
    private func bucket(_ hash: UInt64, _ caller: UInt) -> UnsafeMutablePointer<Pending?> {
        let mixed = (hash ^ UInt64(truncatingIfNeeded: caller)) &* 0x9e37_79b9_7f4a_7c15
        return buckets + (Int(truncatingIfNeeded: mixed &>> 40) & (Self.bucketCount &- 1))
    }

    /// The last request of a list, and that of the list before it in the bucket.
    @inline(__always)
    private func find(_ hash: UInt64, _ caller: UInt) -> (last: Pending?, before: Pending?) {
        var (last, before) = (bucket(hash, caller).pointee, Pending?.none)
        while let other = last, other.pointee.order.hash != hash || other.pointee.order.caller != caller {
            (last, before) = (other.pointee.order.nextInBucket, other)
        }
        return (last, before)
    }

    /// Makes a request the last of its list, or removes the list. Returns the request that was the last.
    @inline(__always)
    @discardableResult
    private func setLast(_ request: Pending?, _ hash: UInt64, _ caller: UInt) -> Pending? {
        let (last, before) = find(hash, caller)
        let rest = last?.pointee.order.nextInBucket
        request?.pointee.order.nextInBucket = rest
        if let before {
            before.pointee.order.nextInBucket = request ?? rest
        } else {
            bucket(hash, caller).pointee = request ?? rest
        }
        return last
    }

    // MARK: - The lists

    /// Nil if the caller has no pending request for the key.
    @inline(__always)
    func earlierRequests(_ hash: UInt64, of caller: UInt, isWrite: Bool) -> EarlierRequests? {
        guard let last = find(hash, caller).last else { return nil }
        let hasWrite = last.pointee.order.isWrite || last.pointee.order.earlierWrite != nil
        return EarlierRequests(
            isObstacle: hasWrite || (isWrite && writesAwaitReads),
            endsWithRead: last.pointee.isRead,
            hasOnlyWrites: last.pointee.isNonIdempotent && last.pointee.order.readWaits == 0,
            readWaits: Int(last.pointee.order.readWaits)
        )
    }

    @inline(__always)
    func append(_ request: Pending, hash: UInt64, caller: UInt, isWrite: Bool) {
        request.pointee.order = OrderLinks(caller: caller, hash: hash, isWrite: isWrite)
        guard let last = setLast(request, hash, caller) else { return }
        let waits = last.pointee.order.readWaits
        (last.pointee.order.later, request.pointee.order.earlier) = (request, last)
        request.pointee.order.earlierWrite = last.pointee.order.isWrite ? last : last.pointee.order.earlierWrite
        request.pointee.order.followsInspection =
            !last.pointee.order.isWrite && (!last.pointee.isPlainRead || last.pointee.order.followsInspection)
        request.pointee.order.readWaits = waits
        if isWrite, !last.pointee.isNonIdempotent {
            request.pointee.order.readWaits = waits > 0 && mayPassReads(request) ? waits : min(waits, .max - 1) + 1
        }
        ReadOrder.noteAppended(request)
    }

    /// Whether the reads right before a write can be expected to end with the write before them.
    @inline(never)
    private func mayPassReads(_ write: Pending) -> Bool {
        guard answersReadsFromWrites, !write.pointee.order.followsInspection,
            let earlier = write.pointee.order.earlierWrite, earlier.pointee.isUnsent
        else { return false }
        return earlier.pointee.decodedFrame.determinesItem && write.pointee.decodedFrame.determinesItem
    }

    /// Returns the next request of its list.
    @inline(__always)
    func remove(_ request: Pending) -> Pending? {
        let links = request.pointee.order
        guard let caller = links.caller else { return nil }
        if let later = links.later {
            ReadOrder.noteEnd(of: request)
            later.pointee.order.earlier = links.earlier
            forEachFollower(from: later, ofWrite: links.isWrite) { $0.pointee.order.earlierWrite = links.earlierWrite }
        } else {
            setLast(links.earlier, links.hash, caller)
        }
        links.earlier?.pointee.order.later = links.later
        request.pointee.order = OrderLinks()
        return links.later
    }

    /// Visits the requests for which the one before `first` may be the obstacle.
    @inline(__always)
    func forEachFollower(from first: Pending, ofWrite isWrite: Bool, _ body: (Pending) -> Void) {
        var next = Optional(first)
        while let request = next {
            body(request)
            next = isWrite && !request.pointee.order.isWrite ? request.pointee.order.later : nil
        }
    }

    // MARK: - Attempts

    /// The request that has to take effect first, if it is still pending.
    @inline(__always)
    func obstacle(to request: Pending) -> Pending? {
        guard let earlier = request.pointee.order.earlier else { return nil }
        return request.pointee.order.isWrite && writesAwaitReads && !earlier.pointee.order.endsWithWrite
            ? earlier : request.pointee.order.earlierWrite
    }

    /// A write has been answered. If it has used up its sends in search of the primary, those behind it get theirs back.
    /// Otherwise each of them would need a round trip of its own after a handoff.
    @inline(__always)
    func noteAnswer(to write: Pending) {
        guard write.pointee.sendCount > Self.sendsMax, write.pointee.hasAwaitedPrimary else { return }
        for request in sequence(first: write, next: { $0.pointee.order.later }) where request.pointee.isUnsent {
            request.pointee.forgetSends()
        }
    }

    @inline(__always)
    func clearance(of request: Pending) -> Clearance {
        if request.pointee.reads.isHeld || request.pointee.order.endsWithWrite { return .wait }
        guard let write = obstacle(to: request) else { return .free }
        // It has taken effect here, and stays in the list only for the reads that end with it.
        if write.pointee.isNonIdempotent, case .executing = write.pointee.state { return .free }
        guard write.pointee.isNonIdempotent, case .forwarded(let peer) = write.pointee.state,
            request.pointee.sendCount < write.pointee.sendCount, write.pointee.sendCount <= Self.sendsMax
        else { return .wait }
        // An inspection waits for the write's reply, and would report the access of a read that has passed it.
        if request.pointee.isPlainRead {
            return request.pointee.order.followsInspection ? .wait : .behind(write, at: peer)
        }
        // A large write would take the window from the requests that it waits for. And if a replica's response to a delete
        // were lost, the delete could be kept, and remove the acknowledged write behind it.
        let mayFollow =
            request.pointee.isNonIdempotent && request.pointee.transferBytes <= smallBytes
            && !(write.pointee.isRemoval && write.pointee.isAnswerable)
        return mayFollow ? .behind(write, at: peer) : .wait
    }
}
