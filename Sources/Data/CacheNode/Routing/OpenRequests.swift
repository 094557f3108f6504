import CacheStore
import ClusterCore
import PeerProtocol

/// The requests of a worker's clients that have left the call stack, until the delegate has their results.
///
/// It keeps each request's state in step with the `WaitTable`, and limits the memory of their values. `Coordinator` makes
/// the attempts.
struct OpenRequests<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Submitted = UnsafeMutablePointer<RoutedRequest<Delegate.Details>>
    typealias Pending = UnsafeMutablePointer<PendingRequest<Delegate.Tag>>

    /// The large values in flight to or from one node. The limit keeps the link's queue short for small requests.
    private struct Window {
        var bytes = 0
        /// When one of them was last answered.
        var answeredAt = Instant(nanoseconds: 0)
    }

    private let inPlace = InPlace()
    private let configuration: DataPlaneConfiguration
    private var table: RequestTable<Delegate.Tag>
    /// Only this type changes its lists.
    var order: KeyOrder<Delegate.Tag>
    /// Only this type adds and removes the waits of requests.
    var waits = WaitTable()
    /// Those in use. Requests wait only for a window that is full.
    private var windows: [PeerNumber: Window] = [:]
    /// The waits that are `isChargedToCaller`.
    private var deferredCount = 0
    /// When the requests are next checked for their deadlines.
    private(set) var timeoutCheckAt = Instant.distantFuture
    /// Only its counts of waits and of false misses.
    var statistics = BufferStatistics()

    /// - Parameter firstUse: see `RequestTable`.
    init(_ configuration: DataPlaneConfiguration, firstUse: UInt32) {
        self.configuration = configuration
        table = RequestTable(firstUse: firstUse)
        order = KeyOrder(configuration)
    }

    deinit {
        for id in table.identifiers {
            if let request = table[id], !request.pointee.isDetached { Delegate.discard(request.pointee.tag) }
        }
    }

    @inline(__always)
    var count: Int { table.count }

    /// How many more requests may be submitted while all of them wait. Those that are deferred or wait for an earlier one
    /// do not count, or one client could stop the others.
    @inline(__always)
    var freeCount: Int { configuration.requestsMax &- table.count &+ deferredCount }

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

    /// Keeps a request until it is answered. A large write whose window is full waits for it.
    ///
    /// - Parameter isExecuted: it has taken effect here, and waits for replicas.
    mutating func add(
        _ entry: Submitted,
        _ caller: Delegate.Caller,
        isExecuted: Bool,
        _ routes: borrowing RouteTable,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> (id: UInt64, request: Pending) {
        let suspension = delegate.suspend(entry, of: caller, isForwarded: !isExecuted)
        var frame = entry.pointee.frame
        if frame.returnsValue { frame.allowanceBytes = UInt64(truncatingIfNeeded: configuration.buffers.tinyBytes) }
        // Makes room in the frame; each attempt sets the time.
        if !frame.isRead, configuration.rules.refusesOvertakenDeletes || AbandonedWrite.concerns(frame.verb) {
            frame.abandonableAt = .max
        }
        let timeout =
            suspension.isAwaited
            ? configuration.timeoutMilliseconds(isRead: frame.isRead) : configuration.requestMilliseconds
        var request = PendingRequest<Delegate.Tag>(
            suspension.tag,
            slice: Int(entry.pointee.slice),
            frame: frame,
            since: now,
            deadline: deadline(after: timeout, lastTimeout: suspension.lastTimeout, now)
        )
        request.mayReadCopy = entry.pointee.mayReadCopy
        if configuration.rules.forwardsWritesAsOverdue { request.noteWait(since: suspension.waitsSince) }
        if now < suspension.overdueUntil, configuration.rules.forwardsWritesAsOverdue { request.markOverdue() }
        if isExecuted {
            request.executeHere()
            // Only a read is attempted again if this node loses the slice meanwhile.
            frame.value = UnsafeRawBufferPointer(start: nil, count: 0)
        }
        scheduleCheck(now)
        let (id, added) = table.insert(request, frame: frame, attachment: suspension.attachment)
        if !(isExecuted && request.isNonIdempotent) {
            let isWrite = !isExecuted && !request.isRead
            order.append(added, hash: entry.pointee.hash, caller: Delegate.identity(of: caller), isWrite: isWrite)
        }
        if request.transferBytes > configuration.buffers.smallBytes, order.obstacle(to: added) == nil {
            enterWindow(of: routes.primary(of: request.slice), id, added)
        }
        return (id, added)
    }

    /// The same for a kept delete, which has no caller.
    mutating func add(_ delete: KeptDelete, _ now: Instant) -> (id: UInt64, request: Pending) {
        scheduleCheck(now)
        let deadline = now.advanced(byMilliseconds: configuration.requestMilliseconds)
        return delete.withFrame { frame in
            let slice = Slice.index(of: KeyHash.hash(frame.key))
            return table.insert(
                PendingRequest(nil, slice: slice, frame: frame, since: delete.receivedAt, deadline: deadline),
                frame: frame,
                attachment: UnsafeRawBufferPointer(start: nil, count: 0)
            )
        }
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
        if waits.count > 0 { leaveWaits(request) }
        if request.pointee.window != nil { leaveWindow(request, answeredAt: ending == .answered ? now : nil) }
        if ending == .answered { order.noteAnswer(to: request) }
        leaveOrder(request, hasTimedOut: ending != .answered)
        if !request.pointee.isDetached { delegate.finish(request, reply, ending, hasRoom: freeCount > 0, now) }
        if request.pointee.transferBytes > RequestTable<Delegate.Tag>.frameBytesKept { table.releaseFrame(of: id) }
    }

    /// A request right behind one that has timed out gets less time, so that a client does not wait for each in full.
    @inline(__always)
    private func deadline(after timeout: UInt64, lastTimeout: Instant, _ now: Instant) -> Instant {
        let short = configuration.requestBehindMilliseconds
        return now.advanced(
            byMilliseconds: now.milliseconds(since: lastTimeout) < short ? min(timeout, short) : timeout
        )
    }

    @inline(__always)
    private mutating func scheduleCheck(_ now: Instant) {
        if timeoutCheckAt == .distantFuture {
            timeoutCheckAt = now.advanced(byMilliseconds: configuration.checkMilliseconds)
        }
    }

    /// All requests have been checked for their deadlines.
    mutating func noteChecked(now: Instant) {
        timeoutCheckAt = .distantFuture
        if !table.isEmpty { scheduleCheck(now) }
    }

    // MARK: - Waits

    /// Nil unless the request waits.
    func reason(of request: Pending) -> WaitReason? { request.pointee.row.map { waits[$0].reason } }

    /// How many reads wait, and how many writes of other processes.
    func count(waitingFor reason: WaitReason) -> (reads: Int, returnedWrites: Int) {
        var (reads, writes) = (0, 0)
        waits.forEach(reason) { waiter in
            switch waiter {
            case .request(let id): if table[id]?.pointee.isNonIdempotent == false { reads += 1 }
            case .remote(_, _, let frame): if frame == nil { writes += 1 } else { reads += 1 }
            case .failover: break
            }
        }
        return (reads, writes)
    }

    /// Lets a request wait, in place of any earlier wait.
    mutating func wait(
        _ id: UInt64,
        _ request: Pending,
        for reason: WaitReason,
        until: Instant = .distantFuture,
        bytes: Int = 0
    ) {
        endWait(of: request)
        if reason.isChargedToCaller { deferredCount += 1 }
        let wait = WaitTable.Wait(waiter: .request(id: id), reason: reason, until: until, bytes: bytes)
        request.pointee.wait(in: waits.add(wait))
    }

    mutating func endWait(of request: Pending) {
        guard let row = request.pointee.row else { return }
        if waits.remove(row).reason.isChargedToCaller { deferredCount -= 1 }
        request.pointee.wake()
    }

    /// Removes the next wait that has been woken.
    mutating func takeWoken() -> WaitTable.Wait? {
        let wait = waits.takeWoken()
        if wait?.reason.isChargedToCaller == true { deferredCount -= 1 }
        if case .request(let id) = wait?.waiter { table[id]?.pointee.wake() }
        return wait
    }

    /// A request ends. That makes room at its node for one that was refused there.
    @inline(never)
    private mutating func leaveWaits(_ request: Pending) {
        guard !request.pointee.isUnsent else { return endWait(of: request) }
        let node = if case .forwarded(let peer) = request.pointee.state { peer } else { PeerNumber.none }
        if let row = waits.first(of: .primaryRoom(node)) { waits.wake(row) }
    }

    // MARK: - The order of a key's requests

    /// Lets the later requests of its key go on without this one.
    @inline(__always)
    mutating func leaveOrder(_ request: Pending, hasTimedOut: Bool = false) {
        let isWrite = request.pointee.order.isWrite
        guard let next = order.remove(request) else { return }
        let hasReleased = ReadOrder.release(from: next)
        guard deferredCount > 0 else { return }
        // A short timeout of reads must not shorten that of the write behind.
        let isShort = request.pointee.isRead && configuration.readMilliseconds < configuration.requestBehindMilliseconds
        wakeFollowers(from: next, ofWrite: isWrite || hasReleased, hasTimedOut: hasTimedOut && !isShort)
    }

    /// Lets the requests follow that have waited for one which has just been sent.
    @inline(__always)
    mutating func wakeFollowers(of request: Pending) {
        guard deferredCount > 0, request.pointee.order.isWrite, let next = request.pointee.order.later else { return }
        wakeFollowers(from: next, ofWrite: true, hasTimedOut: false)
    }

    @inline(never)
    private mutating func wakeFollowers(from first: Pending, ofWrite isWrite: Bool, hasTimedOut: Bool) {
        var rows: [WaitTable.Row] = []
        order.forEachFollower(from: first, ofWrite: isWrite) { request in
            guard let row = request.pointee.row, waits[row].reason == .earlierRequest else { return }
            if case .wait = order.clearance(of: request) { return }
            if hasTimedOut { request.pointee.limitTime(to: configuration.requestBehindMilliseconds) }
            rows.append(row)
        }
        for row in rows { waits.wake(row) }
    }

    /// Suspends a request's time limit, and lets it wait for an earlier one.
    mutating func awaitEarlierRequest(_ id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ now: Instant) {
        // The earlier reads may need its memory and its place in the window.
        if request.pointee.reads.isHeld { releaseRoom(of: request, &delegate) }
        request.pointee.suspendDeadline(now)
        wait(id, request, for: .earlierRequest)
    }

    /// Ends that wait. A large write may have to wait for the window to `peer` next.
    mutating func resumeInOrder(_ id: UInt64, _ request: Pending, at peer: PeerNumber, _ now: Instant) {
        request.pointee.restart(until: now.advanced(byMilliseconds: UInt64(request.pointee.leftMilliseconds)))
        if request.pointee.window == nil, order.obstacle(to: request) == nil { enterWindow(of: peer, id, request) }
    }

    /// Returns whether a request may end with this result; see `ReadOrder`. Earlier reads may end with it first. If it may
    /// not, it is repeated.
    @inline(never)
    mutating func admit(
        _ reply: ReplyView,
        from source: ResultSource,
        _ id: UInt64,
        _ request: Pending,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        // Other clients wait for the refill that follows such a miss.
        guard reply.status == .hit || reply.status == .miss, !reply.head.missBound.isRefillAwaited,
            configuration.rules.ordersReads
        else { return true }
        var taker = ReadOrder.firstTaker(of: reply.head, to: request, source)
        while let earlier = taker, earlier != request {
            let (earlierID, next) = (earlier.pointee.decodedFrame.id, ReadOrder.read(after: earlier))
            ReadOrder.noteResult(reply.head, of: earlier, isOfAttempt: false)
            finish(earlierID, reply, .answered, &delegate, now)
            // It stays if its client has no room for the value.
            taker = table[earlierID] == nil ? next : nil
        }
        if taker != nil {
            ReadOrder.noteResult(reply.head, of: request, isOfAttempt: source == .attempt)
            return true
        }
        // Deferred reads are fetched in their order, as memory allows. Held ones would all fetch their values again at once.
        if request.pointee.isForwarded, request.pointee.isRepeatable, request.pointee.transferBytes == 0,
            reply.value.count > configuration.buffers.tinyBytes, reply.head.facts?.isWinner != true,
            let earlier = ReadOrder.read(before: request), earlier.pointee.transferBytes > 0
        {
            deferValue(id, request, valueBytes: reply.value.count, &delegate, now)
            return false
        }
        hold(id, request, &delegate, now)
        // The responses to the reads behind it would find it pending.
        for later in sequence(first: request, next: ReadOrder.read(after:)).dropFirst() {
            if later.pointee.reads.isHeld { break }
            if later.pointee.isForwarded { hold(later.pointee.decodedFrame.id, later, &delegate, now) }
        }
        if ReadOrder.release(from: request) { wakeFollowers(from: request, ofWrite: true, hasTimedOut: false) }
        return false
    }

    /// Gives up a read's attempts, and lets it wait for the reads before it.
    private mutating func hold(_ id: UInt64, _ request: Pending, _ delegate: inout Delegate, _ now: Instant) {
        ReadOrder.hold(request)
        request.pointee.failoverSerial = 0
        // The primary remembers a win, and reports it again.
        if request.pointee.isRemembered { request.pointee.loseAnswer() }
        awaitEarlierRequest(table.renumber(id), request, &delegate, now)
    }

    // MARK: - Windows

    func hasRoom(inWindowOf peer: PeerNumber) -> Bool { windows[peer]?.bytes ?? 0 < configuration.buffers.windowBytes }

    /// Occupies the window with a large value, or waits for it.
    @inline(never)
    mutating func enterWindow(of peer: PeerNumber, _ id: UInt64, _ request: Pending) {
        guard request.pointee.transferBytes > configuration.buffers.smallBytes else { return }
        if hasRoom(inWindowOf: peer) { return occupyWindow(of: peer, request) }
        wait(id, request, for: .window(peer))
        statistics.windowWaits += 1
    }

    /// A read that its node has refused has no value in flight. It may be refused until its deadline, as when its item is
    /// being repaired, so it must not hold up the node's other slices.
    mutating func yieldWindow(_ request: Pending) {
        guard request.pointee.isRead else { return }
        leaveWindow(request, answeredAt: nil)
        request.pointee.leaveWindow()
    }

    /// Takes back the place that `yieldWindow` gave up. Returns false if the request waits for it.
    mutating func reenterWindow(of peer: PeerNumber, _ id: UInt64, _ request: Pending) -> Bool {
        guard request.pointee.window == nil, request.pointee.transferBytes > configuration.buffers.smallBytes else {
            return true
        }
        guard hasRoom(inWindowOf: peer) else {
            wait(id, request, for: .windowAgain(peer))
            return false
        }
        occupyWindow(of: peer, request)
        return true
    }

    private mutating func occupyWindow(of peer: PeerNumber, _ request: Pending) {
        request.pointee.occupyWindow(of: peer)
        windows[peer, default: Window()].bytes += request.pointee.transferBytes
    }

    /// A request does not time out in a window's queue as long as the node answers those before it.
    func extendDeadline(of request: Pending) {
        guard case .window(let peer) = reason(of: request), let window = windows[peer] else { return }
        let timeout = configuration.timeoutMilliseconds(isRead: request.pointee.isRead)
        let deadline = window.answeredAt.advanced(byMilliseconds: timeout)
        request.pointee.restart(until: max(request.pointee.deadline, deadline))
    }

    /// - Parameter answeredAt: nil if the request has timed out or was refused.
    private mutating func leaveWindow(_ request: Pending, answeredAt: Instant?) {
        guard let peer = request.pointee.window else { return }
        windows[peer]?.bytes -= request.pointee.transferBytes
        if let answeredAt { windows[peer]?.answeredAt = answeredAt }
        while hasRoom(inWindowOf: peer),
            let row = waits.first(of: .windowAgain(peer)) ?? waits.first(of: .window(peer)),
            case .request(let id) = waits[row].waiter, let next = table[id]
        {
            extendDeadline(of: next)
            occupyWindow(of: peer, next)
            waits.wake(row)
        }
        if windows[peer]?.bytes == 0 { windows[peer] = nil }
    }

    // MARK: - The client's room

    /// Reserves the client's memory for a value before it is read from the disk. Returns false if the read is deferred instead.
    mutating func reserve(
        _ id: UInt64,
        _ request: Pending,
        valueBytes: Int,
        _ delegate: inout Delegate,
        _ now: Instant
    ) -> Bool {
        if secureRoom(for: request, valueBytes: valueBytes, &delegate) { return true }
        deferValue(id, request, valueBytes: valueBytes, &delegate, now)
        return false
    }

    /// Makes sure that a read's value of this length will not be dropped. Returns false if its caller has no room.
    func secureRoom(for read: Pending, valueBytes: Int, _ delegate: inout Delegate) -> Bool {
        guard read.pointee.returnsValue, valueBytes > max(read.pointee.transferBytes, configuration.buffers.tinyBytes)
        else { return true }
        guard read.pointee.transferBytes == 0, delegate.reserve(valueBytes: valueBytes, for: read.pointee.tag) else {
            return false
        }
        read.pointee.expectValue(of: valueBytes)
        return true
    }

    /// Gives back a read's memory and its place in the window.
    mutating func releaseRoom(of read: Pending, _ delegate: inout Delegate) {
        guard read.pointee.transferBytes > 0 else { return }
        leaveWindow(read, answeredAt: nil)
        delegate.release(valueBytes: read.pointee.transferBytes, for: read.pointee.tag)
        read.pointee.forgetValue(allowanceBytes: configuration.buffers.tinyBytes)
    }

    /// Keeps only the size of a read's value. The read is repeated when its caller has reserved room for it.
    mutating func deferValue(
        _ id: UInt64,
        _ request: Pending,
        valueBytes: Int,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        leaveWindow(request, answeredAt: now)
        delegate.deferValue(of: request, id: id, valueBytes: valueBytes)
        request.pointee.deferValue(of: valueBytes, now)
        wait(id, request, for: .clientRoom)
        statistics.deferredReads += 1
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

    /// Ends a read's deferral, which does not count towards its timeout. It may have to wait for the window to `peer` next.
    ///
    /// - Parameter lastTimeout: see `Suspension`.
    mutating func resume(_ id: UInt64, _ request: Pending, at peer: PeerNumber, lastTimeout: Instant, _ now: Instant) {
        endWait(of: request)
        let left = max(UInt64(request.pointee.leftMilliseconds), configuration.requestBehindMilliseconds)
        let timeout = min(left, configuration.timeoutMilliseconds(isRead: request.pointee.isRead))
        request.pointee.restart(until: deadline(after: timeout, lastTimeout: lastTimeout, now))
        enterWindow(of: peer, id, request)
    }

    /// Forgets a deferred read.
    mutating func cancel(_ id: UInt64) {
        guard let request = table.remove(id) else { preconditionFailure("request \(id) is not deferred") }
        endWait(of: request)
        leaveOrder(request)
        Delegate.discard(request.pointee.tag)
    }
}
