import CacheStore
import ClusterCore
import PeerProtocol

/// The requests of a worker's clients that have left the call stack, until the delegate has their results.
///
/// It keeps those that cannot be attempted now. Large values wait for the window to their primary (`TransferWindows`).
/// A read whose value fits neither the link nor its caller is deferred: only the value's size is kept, and the read is
/// repeated when the caller has reserved room for it. Requests whose slice nobody serves are parked. `Router` makes the
/// attempts.
struct OpenRequests<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Submitted = UnsafeMutablePointer<RoutedRequest<Delegate.Details>>
    typealias Pending = UnsafeMutablePointer<PendingRequest<Delegate.Tag>>

    private let inPlace = InPlace()
    private let configuration: DataPlaneConfiguration
    private var table: RequestTable<Delegate.Tag>
    private var windows: TransferWindows
    private var deferredCount = 0
    /// Oldest first. Some may have ended or been sent since.
    private var parked: [UInt64] = []
    /// When `takeParked` is due.
    private(set) var retryAt = Instant.distantFuture
    /// When the requests are next checked for their deadlines.
    private(set) var timeoutCheckAt = Instant.distantFuture
    /// Only its counts of deferred reads and of waits for a window.
    private(set) var buffers = BufferStatistics()

    /// - Parameter firstUse: see `RequestTable`.
    init(_ configuration: DataPlaneConfiguration, firstUse: UInt32) {
        self.configuration = configuration
        table = RequestTable(firstUse: firstUse)
        windows = TransferWindows(bytesMax: configuration.buffers.windowBytes)
    }

    deinit {
        for id in table.identifiers {
            if let request = table[id], !request.pointee.isDetached { Delegate.discard(request.pointee.tag) }
        }
    }

    @inline(__always)
    var count: Int { table.count }

    /// How many more requests may be submitted while all of them wait. Deferred reads do not count, or a client that does not
    /// read could stop the others.
    @inline(__always)
    var freeCount: Int { configuration.requestsMax &- table.count &+ deferredCount }

    @inline(__always)
    var hasRoom: Bool { freeCount > 0 }

    // These are `RequestTable`'s.
    @inline(__always)
    subscript(id: UInt64) -> Pending? { table[id] }
    @inline(__always)
    var nextIdentifier: UInt64 { table.nextIdentifier }
    var identifiers: [UInt64] { table.identifiers }
    func identifier(ofRow row: Int) -> UInt64? { table.identifier(ofRow: row) }
    @inline(__always)
    mutating func renumber(_ id: UInt64) -> UInt64 { table.renumber(id) }
    @inline(__always)
    func successor(of id: UInt64) -> UInt64 { table.successor(of: id) }

    // MARK: - Beginning and end

    /// Keeps a request until it is answered.
    mutating func add(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        isForwarded: Bool,
        isQueued: Bool = false,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> UInt64 {
        let suspension = delegate.suspend(entry, of: caller, isForwarded: isForwarded)
        var frame = entry.pointee.frame
        if frame.returnsValue { frame.allowanceBytes = UInt64(truncatingIfNeeded: configuration.buffers.tinyBytes) }
        // Makes room in the frame; each attempt sets the time.
        if AbandonedWrite.concerns(frame.verb) { frame.abandonableAt = .max }
        if frame.writer != 0, !routes.checksAbandonedKeys { frame.writer = 0 }
        if timeoutCheckAt == .distantFuture {
            timeoutCheckAt = now.advanced(byMilliseconds: configuration.checkMilliseconds)
        }
        let isBehind = now.milliseconds(since: suspension.lastTimeout) < configuration.requestBehindMilliseconds
        let timeout =
            suspension.isAwaited
            ? configuration.timeoutMilliseconds(isRead: frame.isRead) : configuration.requestMilliseconds
        let patience = isBehind ? min(timeout, configuration.requestBehindMilliseconds) : timeout
        var request = PendingRequest(
            suspension.tag,
            slice: Int(entry.pointee.slice),
            frame: frame,
            state: isForwarded ? .parked : .executing,
            since: now,
            deadline: now.advanced(byMilliseconds: patience)
        )
        if configuration.rules.forwardsWritesAsOverdue { request.noteWait(since: suspension.waitsSince) }
        if now < suspension.overdueUntil, configuration.rules.forwardsWritesAsOverdue { request.markOverdue() }
        if frame.value.count > configuration.buffers.smallBytes, !isQueued {
            let primary = routes.primary(of: request.slice)
            request.occupyWindow(of: primary)
            windows.occupy(request.transferBytes, of: primary)
        }
        if !isForwarded, frame.isCarriedOutOnce {
            // Only a read is asked for again where this node loses the slice meanwhile, so the value is not needed.
            let bare = RequestFrame(id: 0, epoch: 0, verb: frame.verb, exptime: frame.exptime, key: frame.key)
            return table.insert(request, frame: bare, attachment: suspension.attachment)
        }
        return table.insert(request, frame: frame, attachment: suspension.attachment)
    }

    /// Answers a request of the table and forgets it.
    mutating func finish(
        _ id: UInt64,
        _ reply: ReplyView,
        _ ending: RequestEnding,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        if reply.value.count > configuration.buffers.tinyBytes, dropValue(id, reply, &delegate, now) { return }
        guard let request = table.remove(id) else { return }
        if request.pointee.window != nil { leaveWindow(request, answeredAt: ending == .answered ? now : nil) }
        if !request.pointee.isDetached { delegate.finish(request, reply, ending, hasRoom: hasRoom, now) }
        if request.pointee.transferBytes > RequestTable<Delegate.Tag>.frameBytesKept { table.releaseFrame(of: id) }
    }

    /// Reports a timeout. A removal that the write timeout has cut short stays in the table, and is still carried out.
    mutating func giveUp(
        _ id: UInt64,
        _ request: Pending,
        _ counters: inout RoutingCounters,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        let reply = ReplyView(ReplyHead(.unknown))
        if request.pointee.isDetached { return finish(id, reply, .timedOut, &delegate, now) }
        counters.timedOut += 1
        let isUnclear = request.pointee.mayBeDone && request.pointee.isCarriedOutOnce
        if isUnclear { counters.ambiguous += 1 }
        guard request.pointee.isRemoval, configuration.writeMilliseconds < configuration.requestMilliseconds else {
            return finish(id, reply, request.pointee.isUnsent && !isUnclear ? .unserved : .timedOut, &delegate, now)
        }
        delegate.finish(request, reply, .timedOut, hasRoom: hasRoom, now)
        request.pointee.detach(until: request.pointee.since.advanced(byMilliseconds: configuration.requestMilliseconds))
    }

    /// All requests have been checked for their deadlines.
    mutating func noteChecked(now: Instant) {
        timeoutCheckAt = table.isEmpty ? .distantFuture : now.advanced(byMilliseconds: configuration.checkMilliseconds)
    }

    // MARK: - Parked requests

    mutating func park(_ id: UInt64, _ counters: inout RoutingCounters, _ now: Instant) {
        table[id]?.pointee.park()
        keepParked(id, now)
        counters.parked += 1
    }

    /// What was asked may or may not have happened: whoever is the primary next knows, and does it once.
    mutating func lost(_ id: UInt64, _ counters: inout RoutingCounters, _ now: Instant) {
        guard let request = table[id] else { return }
        request.pointee.loseAnswer()
        park(id, &counters, now)
    }

    /// Returns a request from `takeParked` without an attempt.
    mutating func keepParked(_ id: UInt64, _ now: Instant) {
        parked.append(id)
        retryAt = min(retryAt, now.advanced(byMilliseconds: configuration.retryMilliseconds))
    }

    mutating func takeParked() -> [UInt64] {
        retryAt = .distantFuture
        defer { parked.removeAll(keepingCapacity: true) }
        return parked
    }

    // MARK: - Windows

    /// Whether `takeQueued` may have something.
    var isWindowDue: Bool { windows.isDue }

    /// Queues a large write if the window to its primary is full. Returns whether it did.
    @inline(never)
    mutating func enqueue(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        let primary = routes.primary(of: Int(entry.pointee.slice))
        if windows.hasRoom(for: primary) { return false }
        enqueue(add(entry, caller, isForwarded: true, isQueued: true, routes, &delegate, now), for: primary)
        return true
    }

    private mutating func enqueue(_ id: UInt64, for primary: PeerNumber) {
        table[id]?.pointee.enqueue(for: primary)
        windows.enqueue(id, for: primary)
        buffers.windowWaits += 1
    }

    /// The next queued request for which there is room. It occupies its window, and is to be attempted.
    mutating func takeQueued() -> (id: UInt64, request: Pending)? {
        while let id = windows.takeReady() {
            guard let request = table[id], let window = request.pointee.window else { continue }
            extendQueued(request)
            windows.occupy(request.pointee.transferBytes, of: window)
            request.pointee.park()
            return (id, request)
        }
        return nil
    }

    /// A queued request does not time out as long as its primary answers those before it.
    func extendQueued(_ request: Pending) {
        guard let answeredAt = request.pointee.window.flatMap(windows.lastAnswer) else { return }
        let timeout = configuration.timeoutMilliseconds(isRead: request.pointee.isRead)
        let deadline = answeredAt.advanced(byMilliseconds: timeout)
        request.pointee.restart(until: max(request.pointee.deadline, deadline))
    }

    private mutating func leaveWindow(_ request: Pending, answeredAt: Instant?) {
        guard let primary = request.pointee.window else { return }
        if case .queued = request.pointee.state { return }
        windows.release(request.pointee.transferBytes, of: primary, answeredAt: answeredAt)
    }

    // MARK: - Deferred reads

    mutating func deferValue(
        _ id: UInt64,
        _ request: Pending,
        valueBytes: Int,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        leaveWindow(request, answeredAt: now)
        delegate.deferValue(of: request, id: id, valueBytes: valueBytes)
        request.pointee.deferValue(of: valueBytes)
        deferredCount += 1
        buffers.deferredReads += 1
    }

    /// Drops a value that its caller has no room for, and defers the read. Returns whether it did.
    @inline(never)
    private mutating func dropValue(
        _ id: UInt64,
        _ reply: ReplyView,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        guard let request = table[id], request.pointee.isRepeatable,
            reply.value.count > request.pointee.transferBytes,
            !delegate.admits(valueBytes: reply.value.count, for: request.pointee.tag)
        else { return false }
        // The primary remembers the win, and reports it again.
        if reply.head.facts?.isWinner == true { request.pointee.loseAnswer() }
        deferValue(id, request, valueBytes: reply.value.count, &delegate, now)
        return true
    }

    /// Ends a read's deferral. Returns whether it is to be attempted at `peer` now; otherwise it waits for that window.
    mutating func resume(_ id: UInt64, _ request: Pending, at peer: PeerNumber, _ now: Instant) -> Bool {
        deferredCount -= 1
        let timeout = configuration.timeoutMilliseconds(isRead: request.pointee.isRead)
        request.pointee.restart(until: now.advanced(byMilliseconds: timeout))
        request.pointee.park()
        guard request.pointee.transferBytes > configuration.buffers.smallBytes else { return true }
        guard windows.hasRoom(for: peer) else {
            enqueue(id, for: peer)
            return false
        }
        request.pointee.occupyWindow(of: peer)
        windows.occupy(request.pointee.transferBytes, of: peer)
        return true
    }

    /// Forgets a deferred read.
    mutating func cancel(_ id: UInt64) {
        guard let request = table.remove(id) else { preconditionFailure("request \(id) is not deferred") }
        deferredCount -= 1
        Delegate.discard(request.pointee.tag)
    }
}
