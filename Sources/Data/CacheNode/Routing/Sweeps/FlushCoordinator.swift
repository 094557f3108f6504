import CacheStore
import ClusterCore
import PeerProtocol

// Carries out a flush_all across all slices.
//
// Each slice is flushed by its primary, which alone can order the flush among the slice's writes. To avoid 16,384
// requests, each primary gets one for all its slices, and reports which it flushed. Slices that remain, because they
// are moving or their primary has failed, are retried until the request times out.
//
//     missing ──▶ under way, here or at another node ──▶ flushed
//        ▲                        │ lost, refused
//        └────────────────────────┘
//
// A full flush only records a version. A tenant's flush has to visit every item, so it runs incrementally. A flush
// by prefix records a rule, and waits while a slice has too many of those.
//
// A client's flush_prefix takes two flushes. The first has one slice, and only waits in the `FlushQueues` of that slice's
// primary. The second starts there, and flushes all slices for everything that has waited. Frequent ones have a `FlushPace`.

/// One flush, asked for by a client, or by another node for the slices that this one serves.
///
/// Loops over slices belong in its methods. Outside, the compiler may copy the whole flush to read one slice's progress.
private struct Flush<Tag> {
    enum Requester {
        case client(Tag)
        case node(link: UInt32, id: UInt64)
        /// Waiters of this node's `FlushQueues`.
        case queue(tenant: UInt32, waiters: [Origin])
    }

    enum Progress: UInt8 {
        case missing
        case here
        /// Requested from another node or, if another node coordinates the flush, left to that node.
        case elsewhere
        case flushed
    }

    /// A request to another primary.
    struct Inquiry {
        var id: UInt64
        var peer: PeerNumber
        var slices: [Int]
    }

    /// An id consists of `RequestFrame.flushBit`, the flush's number, and this many bits for the slice or inquiry.
    static var partBits: UInt64 { Slice.bits }

    /// The items that a tenant's flush visits per event-loop iteration. Each blocks the worker for about 50 ns.
    static var itemsPerTurnMax: Int { 4096 }

    /// For how many items a slice counts in a flush by prefix, besides one for every 8 bytes of its filter.
    static var itemsPerRule: Int { 32 }
    /// The delay before `missing` slices are retried, and the same while they wait for a sweep or a pace.
    static var retryMilliseconds: UInt64 { 5 }
    static var sweepRetryMilliseconds: UInt64 { 100 }

    let number: UInt64
    let requester: Requester
    let scope: FlushScope
    /// The client's time, made absolute so that all slices are flushed at the same moment.
    let exptime: Int64
    var deadline: Instant
    var slices: [Progress]
    /// How many slices are `missing`, and how many under way.
    var missingCount: Int
    private(set) var hereCount = 0
    var inquiries: [Inquiry] = []
    /// The slices that another node has requested and that are not processed yet, in reverse order.
    var queue: [SliceEpoch] = []
    /// Where the pass over this node's `missing` slices continues in the next iteration; 0 between passes.
    private(set) var nextSlice = 0
    /// While that pass goes on, other primaries are not asked again before this time.
    var nextInquiry = Instant(nanoseconds: 0)
    var pace: FlushPace?
    /// Whether a slice has had too many rules for it.
    var hasAwaitedSweep = false
    /// The tenant whose queue it has put this worker in charge of, until the coordinator takes that over.
    var openedQueue: UInt32?

    /// Whether another process coordinates it.
    var isServed: Bool { if case .node = requester { true } else { false } }

    /// The bits that the ids of all its requests share.
    var mark: UInt64 { RequestFrame.flushBit | number << Self.partBits }

    var isSettled: Bool { missingCount == 0 && hereCount == 0 && inquiries.isEmpty && queue.isEmpty }

    /// When it has to be looked at again, unless work is left for the next iteration.
    func nextStep(after now: Instant) -> Instant {
        guard missingCount > 0 else { return deadline }
        return now.advanced(byMilliseconds: hasAwaitedSweep ? Self.sweepRetryMilliseconds : Self.retryMilliseconds)
    }

    mutating func change(_ slice: Int, to progress: Progress) {
        if slices[slice] == .missing { missingCount -= 1 }
        if slices[slice] == .here { hereCount -= 1 }
        if progress == .missing { missingCount += 1 }
        if progress == .here { hereCount += 1 }
        slices[slice] = progress
    }

    /// Flushes this node's slices within one iteration's budget. Returns whether work remains for the next.
    mutating func run(
        _ shards: LocalShards?,
        _ routes: borrowing RouteTable,
        worker: UInt16,
        _ turn: inout Turn
    ) -> Bool {
        guard let shards else {
            queue = []
            return false
        }
        var budget = Self.itemsPerTurnMax
        if let slices = pace?.step(now: turn.now.instant) {
            if slices == 0 { return missingCount > 0 || !queue.isEmpty }
            budget = slices * itemsPerSlice
        }
        while let next = queue.last {
            if budget <= 0 { return true }
            queue.removeLast()
            budget -= run(next.slice, epoch: next.epoch, shards, worker: worker, &turn)
        }
        let start = exchange(&nextSlice, with: 0)
        guard missingCount > 0 else { return false }
        for slice in start..<Slice.count where slices[slice] == .missing {
            guard routes.role(in: slice) == .primary else { continue }
            if budget <= 0 {
                nextSlice = slice
                return true
            }
            budget -= run(slice, shards, worker: worker, &turn)
        }
        return false
    }

    /// Flushes a slice if this node is its primary in `epoch` or an earlier one. A flush that was sent before the
    /// primary changed would remove later writes. Returns the number of items visited.
    private mutating func run(
        _ slice: Int,
        epoch: UInt32 = .max,
        _ shards: LocalShards,
        worker: UInt16,
        _ turn: inout Turn
    ) -> Int {
        let origin = Origin(worker: worker, link: 0, id: mark | UInt64(slice))
        if case .prefix(let prefix, let tenant) = scope {
            guard slice == FlushQueues.slice(of: tenant) else { return 0 }
            let waiter = FlushQueues.QueuedFlush(prefix: prefix, origin: origin, deadline: deadline)
            if shards.withShard(of: slice, { $0.flushQueues.add(waiter, tenant: tenant) }) { openedQueue = tenant }
            change(slice, to: .here)
            return 0
        }
        var looked = 0
        let execution: FlushExecution = shards.withShard(of: slice) { shard in
            guard shard.laterEpoch(than: epoch, slice: slice) == 0 else { return .elsewhere }
            let flush = scope.flush(in: shard, exptime: exptime, turn.now)
            if flush.tenant != nil { looked = shard.itemCount(of: slice) }
            if looked > 0, shard.isRepeated(flush, in: slice) { looked = 0 }
            return shard.flush(slice, flush, origin: origin, &turn)
        }
        switch execution {
        case .done: change(slice, to: .flushed)
        case .awaitsReplicas: change(slice, to: .here)
        case .elsewhere: return 0
        case .awaitsSweep:
            hasAwaitedSweep = true
            return 0
        }
        return scope.filter == nil ? looked : itemsPerSlice
    }

    /// For a flush by prefix.
    private var itemsPerSlice: Int { Self.itemsPerRule + (scope.filter?.encodedBytes ?? 0) / 8 }

    /// Records the outcome of a slice that has waited for its replicas. Returns false if it has not.
    mutating func complete(_ slice: Int, isDone: Bool) -> Bool {
        guard slices[slice] == .here else { return false }
        let undone: Progress = isServed ? .elsewhere : .missing
        change(slice, to: isDone ? .flushed : undone)
        return true
    }

    /// The `missing` slices of each other primary, by the value of its number.
    func missingSlices(_ topology: Topology) -> [[Int]] {
        let (primaries, own) = (topology.primaries, topology.own)
        var lists: [[Int]] = []
        for slice in 0..<Slice.count where slices[slice] == .missing {
            let primary = primaries[slice]
            if primary == own || primary == .none { continue }
            while lists.count <= Int(primary.value) { lists.append([]) }
            lists[Int(primary.value)].append(slice)
        }
        return lists
    }

    /// Records a request to another primary, and returns the request's value.
    mutating func begin(_ inquiry: Inquiry, epochs: [UInt32]) -> ByteBuffer {
        var list = ByteBuffer(capacity: inquiry.slices.count * 6)
        scope.filter?.append(to: &list)
        for slice in inquiry.slices {
            FlushList.append(SliceEpoch(slice: slice, epoch: epochs[slice]), to: &list)
            change(slice, to: .elsewhere)
        }
        inquiries.append(inquiry)
        return list
    }

    /// Records the outcome of those slices that are still left to another node.
    mutating func settle(_ list: some Sequence<Int>, as progress: Progress) {
        for slice in list where slices[slice] == .elsewhere { change(slice, to: progress) }
    }

    /// Ends an inquiry, and marks the slices that it has not flushed as `missing` again.
    mutating func end(_ index: Int) { settle(inquiries.remove(at: index).slices, as: .missing) }
}

/// The flushes that a worker has under way. Calls that can end a client's flush report it through `finish`, with the flush's
/// tag and, unless every slice was flushed, its failure.
struct FlushCoordinator<Tag>: ~Copyable {
    typealias Finish = (Tag, SweepFailure?) -> Void

    /// How many flushes of one kind a worker has under way, at most; others wait. Each takes 16 KiB.
    static var flushesMax: Int { 64 }

    private let worker: UInt16
    private let shards: LocalShards?
    private let timeoutMilliseconds: UInt64
    /// The flushes under way, oldest first.
    private var flushes: [Flush<Tag>] = []
    /// The tenants whose queues this worker is in charge of, and that have no flush under way.
    private var dueQueues: [UInt32] = []
    private var flushCounter: UInt64 = 0
    private var inquiryCounter: UInt64 = 0
    /// When `advance` has something to do.
    private(set) var nextDeadline = Instant.distantFuture

    init(worker: UInt16, shards: LocalShards?, timeoutMilliseconds: UInt64) {
        self.worker = worker
        self.shards = shards
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Whether another flush may begin. Each stage of `flush_prefix` has room of its own, so that it blocks neither the
    /// next one nor other flushes. Among the waiting commands, those of other tenants count half.
    func hasRoom(for scope: FlushScope, isServed: Bool) -> Bool {
        var halves = 0
        for index in flushes.indices where flushes[index].scope.isByClients == scope.isByClients {
            switch (scope.queuedTenant, flushes[index].scope.queuedTenant) {
            case (nil, nil): halves += 2
            case (let own?, let other?) where flushes[index].isServed == isServed: halves += own == other ? 2 : 1
            default: break
            }
        }
        return halves < 2 * Self.flushesMax
    }

    static func isFlush(_ id: UInt64) -> Bool { id & RequestFrame.flushBit != 0 }

    private func index(ofFlush id: UInt64) -> Int? {
        let number = (id & ~RequestFrame.flushBit) >> Flush<Tag>.partBits
        return flushes.firstIndex { $0.number == number }
    }

    /// Begins a client's flush; there must be room.
    ///
    /// - Parameter exptime: 0 for now, or absolute Unix seconds.
    mutating func begin(
        _ tag: Tag,
        scope: FlushScope,
        exptime: Int64,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn,
        finish: Finish
    ) {
        let queueSlice = scope.queuedTenant.map(FlushQueues.slice(of:))
        let missing = queueSlice == nil ? Slice.count : 0
        var flush = newFlush(.client(tag), exptime: exptime, scope: scope, missing: missing, turn.context)
        if let queueSlice { flush.change(queueSlice, to: .missing) }
        start(flush, routes, &turn, finish)
    }

    /// Serves another node's request to flush the slices of which it believes this node to be the primary.
    mutating func serve(
        _ frame: RequestFrame,
        link: UInt32,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn,
        finish: Finish
    ) {
        var value = ByteReader(frame.value)
        guard let scope = try? FlushScope(frame, value: &value), let list = try? FlushList(value.rest()),
            hasRoom(for: scope, isServed: true)
        else {
            turn.send(to: .link(link)) { ResponseFrame(id: frame.id, reply: .busy).append(to: &$0) }
            return
        }
        var flush = newFlush(
            .node(link: link, id: frame.id),
            exptime: frame.exptime,
            scope: scope,
            missing: 0,
            turn.context
        )
        flush.queue = list.reversed()
        // The few slices that are asked for again must not count as a further flush.
        if flush.queue.count * 2 > routes.topology.ownSliceCount {
            flush.pace = pace(of: scope, routes, turn.now.instant)
        }
        start(flush, routes, &turn, finish)
    }

    /// A client's prefix waits for the next `advance`, so that all those of one iteration share a flush.
    private mutating func start(
        _ flush: Flush<Tag>,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn,
        _ finish: Finish
    ) {
        flushes.append(flush)
        if flush.scope.queuedTenant == nil { return advance(routes, &turn, finish: finish) }
        nextDeadline = min(nextDeadline, turn.now.instant)
    }

    /// Creates a flush that starts with all slices `missing`, or with none. The caller may add single ones.
    private mutating func newFlush(
        _ requester: Flush<Tag>.Requester,
        exptime: Int64,
        scope: FlushScope,
        missing: Int,
        _ context: Context
    ) -> Flush<Tag> {
        flushCounter += 1
        return Flush(
            number: flushCounter,
            requester: requester,
            scope: scope,
            exptime: exptime,
            deadline: context.now.instant.advanced(byMilliseconds: timeoutMilliseconds),
            slices: Array(repeating: missing > 0 ? .missing : .elsewhere, count: Slice.count),
            missingCount: missing
        )
    }

    /// Counts a flush of a tenant's clients. Nil unless that one is frequent.
    private func pace(of scope: FlushScope, _ routes: borrowing RouteTable, _ now: Instant) -> FlushPace? {
        guard scope.isByClients, let tenant = scope.filter?.tenant, let shards,
            shards.withShard(
                of: FlushQueues.slice(of: tenant),
                { $0.flushQueues.rates.count(tenant: tenant, now: now) }
            )
        else { return nil }
        return FlushPace(sliceCount: routes.topology.ownSliceCount, now: now)
    }

    /// Begins the next flush of each due queue, or gives the queue up if it is empty.
    private mutating func beginQueuedFlushes(_ routes: borrowing RouteTable, _ context: Context) {
        guard let shards else { return }
        let sessions = routes.topology.sessions
        for tenant in exchange(&dueQueues, with: []) {
            let next = shards.withShard(of: FlushQueues.slice(of: tenant)) {
                $0.flushQueues.takeNext(of: tenant, sessions: sessions, now: context.now.instant)
            }
            guard let next else { continue }
            var flush = newFlush(
                .queue(tenant: tenant, waiters: next.waiters.map(\.origin)),
                exptime: 0,
                scope: .matching(next.filter, byClients: true),
                missing: Slice.count,
                context
            )
            flush.deadline = next.waiters.map(\.deadline).max() ?? flush.deadline
            flush.pace = pace(of: flush.scope, routes, context.now.instant)
            flushes.append(flush)
        }
    }

    /// Retries the missing slices, and replies to flushes that are complete or have timed out.
    mutating func advance(_ routes: borrowing RouteTable, _ turn: inout Turn, finish: Finish) {
        nextDeadline = .distantFuture
        if !dueQueues.isEmpty { beginQueuedFlushes(routes, turn.context) }
        var index = 0
        while index < flushes.count {
            var isLeft = false
            // The commands go to the slice's next primary. This flush could then remove what is written after their replies.
            if case .queue(let tenant, _) = flushes[index].requester {
                let isPrimary = routes.role(in: FlushQueues.slice(of: tenant)) == .primary
                if !isPrimary || !turn.mayServe { flushes[index].deadline = turn.now.instant }
            }
            if turn.now.instant < flushes[index].deadline {
                isLeft = flushes[index].run(shards, routes, worker: worker, &turn)
                if let tenant = flushes[index].openedQueue.take() { schedule(queueOf: tenant, now: turn.now.instant) }
                if !isLeft || flushes[index].nextInquiry <= turn.now.instant { ask(index, routes, &turn) }
            }
            // In an outage it fails as soon as the primaries within reach have been asked.
            if routes.hasOutage, !isLeft, case .client = flushes[index].requester {
                flushes[index].deadline = turn.now.instant
            }
            if flushes[index].isSettled || turn.now.instant >= flushes[index].deadline {
                end(index, &turn, finish)
                continue
            }
            let now = turn.now.instant
            nextDeadline = min(
                nextDeadline,
                isLeft ? flushes[index].pace?.nextStep ?? now : flushes[index].nextStep(after: now)
            )
            index += 1
        }
    }

    /// Sends each other primary one request for all of its missing slices.
    private mutating func ask(_ index: Int, _ routes: borrowing RouteTable, _ turn: inout Turn) {
        guard flushes[index].missingCount > 0, !flushes[index].scope.awaitsUpgrade(in: routes.topology) else { return }
        // A paced flush has `missing` slices of its own all the time, and each search for others passes over all.
        let isPaced = flushes[index].pace != nil
        let delay = isPaced ? Flush<Tag>.sweepRetryMilliseconds : Flush<Tag>.retryMilliseconds
        flushes[index].nextInquiry = turn.now.instant.advanced(byMilliseconds: delay)
        let topology = routes.topology
        for (number, slices) in flushes[index].missingSlices(topology).enumerated() where !slices.isEmpty {
            let peer = PeerNumber(UInt32(number))
            guard routes.canAsk(peer) else { continue }
            inquiryCounter = (inquiryCounter + 1) & (1 << Flush<Tag>.partBits - 1)
            let id = flushes[index].mark | inquiryCounter
            let list = flushes[index].begin(.init(id: id, peer: peer, slices: slices), epochs: topology.epochs)
            let (exptime, scope) = (flushes[index].exptime, flushes[index].scope)
            var prefix = ByteBuffer(capacity: 8)
            prefix.append(scope.key)
            turn.send(to: .peer(peer)) {
                RequestFrame(
                    id: id,
                    epoch: 0,
                    verb: .flush,
                    flags: scope.flags,
                    exptime: exptime,
                    key: prefix.bytes,
                    value: list.bytes
                ).append(to: &$0)
            }
        }
    }

    /// Completes the local flush of one slice. It is either replicated, or its outcome is unknown.
    mutating func complete(_ id: UInt64, _ reply: PeerReply, _ turn: inout Turn, finish: Finish) {
        guard let index = index(ofFlush: id) else { return }
        let slice = Int(truncatingIfNeeded: id) & (Slice.count - 1)
        if flushes[index].complete(slice, isDone: reply == .done) { finishOrSchedule(index, &turn, finish) }
    }

    /// Handles a response that lists the slices which another node has flushed.
    mutating func receive(_ response: ResponseFrame, from peer: PeerNumber, _ turn: inout Turn, finish: Finish) {
        guard let index = index(ofFlush: response.id),
            let inquiry = flushes[index].inquiries.firstIndex(where: { $0.id == response.id && $0.peer == peer })
        else { return }
        let reply = response.reply
        if reply == .later { flushes[index].hasAwaitedSweep = true }
        if reply == .done || reply == .later, let slices = try? FlushedSlices(response.value) {
            flushes[index].settle(slices, as: .flushed)
        }
        if case .denied(let denial) = reply, case .client(let tag) = flushes[index].requester {
            flushes.remove(at: index)
            return finish(tag, .denied(denial))
        }
        flushes[index].end(inquiry)
        finishOrSchedule(index, &turn, finish)
    }

    /// Retries the slices whose primary has changed since the request, because the old one may be down or paused.
    mutating func reassign(by topology: Topology, context: Context) {
        for index in flushes.indices {
            for inquiry in flushes[index].inquiries.indices {
                let asked = flushes[index].inquiries[inquiry]
                let moved = asked.slices.filter {
                    topology.primaries[$0] != asked.peer && topology.primaries[$0] != .none
                }
                let missingCount = flushes[index].missingCount
                flushes[index].settle(moved, as: .missing)
                if flushes[index].missingCount > missingCount { nextDeadline = min(nextDeadline, context.now.instant) }
            }
        }
    }

    /// Retries the slices that were requested from a node whose connection broke.
    mutating func disconnected(from peer: PeerNumber, context: Context) {
        for index in flushes.indices {
            while let inquiry = flushes[index].inquiries.firstIndex(where: { $0.peer == peer }) {
                flushes[index].end(inquiry)
                nextDeadline = min(nextDeadline, context.now.instant)
            }
        }
    }

    /// Replies to a flush that is complete, or schedules its next step.
    private mutating func finishOrSchedule(_ index: Int, _ turn: inout Turn, _ finish: Finish) {
        if flushes[index].isSettled {
            end(index, &turn, finish)
            return
        }
        nextDeadline = min(nextDeadline, flushes[index].nextStep(after: turn.now.instant))
    }

    private mutating func schedule(queueOf tenant: UInt32, now: Instant) {
        dueQueues.append(tenant)
        nextDeadline = min(nextDeadline, now)
    }

    /// Removes a flush, and answers its requester.
    private mutating func end(_ index: Int, _ turn: inout Turn, _ finish: Finish) {
        let flush = flushes.remove(at: index)
        switch flush.requester {
        case .queue(let tenant, let waiters):
            let outcome: PeerReply = flush.isSettled ? .done : .busy
            for origin in waiters {
                turn.completions.append(Turn.Completion(origin: origin, reply: Reply(outcome.head)))
            }
            schedule(queueOf: tenant, now: turn.now.instant)
        case .client(let tag): finish(tag, flush.isSettled ? nil : flush.hasAwaitedSweep ? .awaitsSweep : .timedOut)
        case .node(let link, let id):
            var list = ByteBuffer(capacity: Slice.count * 2)
            for slice in 0..<Slice.count where flush.slices[slice] == .flushed {
                FlushedSlices.append(slice, to: &list)
            }
            turn.send(to: .link(link)) {
                ResponseFrame(id: id, reply: flush.hasAwaitedSweep ? .later : .done, value: list.bytes).append(to: &$0)
            }
        }
    }
}

extension Topology {
    /// How many slices this node is the primary of.
    fileprivate var ownSliceCount: Int { primaries.count(where: { [own] in $0 == own }) }
}
