import Accounts
import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// A flush_all on its way through all slices.
//
// Each slice is flushed by its holder, since only that one orders it among the slice's writes. One request a slice would
// be 16,384 of them; so each holder is asked once for all that it has, and says which of them it flushed. What is left,
// since a slice moves or its holder is gone, is asked for again until the request's time is over.
//
//     missing ──▶ under way, here or at another node ──▶ flushed
//        ▲                        │ lost, refused
//        └────────────────────────┘
//
// A flush of everything only notes a version. One of a tenant's items has to look at each item, so it goes in steps.

/// One flush, asked for by a client, or by another node for the slices that this one holds.
struct Flush {
    enum Asker {
        case client(ClientSession, place: UInt64?, ReplyFormat)
        case node(link: UInt32, id: UInt64)
    }

    enum Progress: UInt8 {
        case missing
        case here
        /// Another node was asked, or is the one that asks and does the rest.
        case elsewhere
        case flushed
    }

    /// What another node was asked for.
    struct Inquiry {
        var id: UInt64
        var peer: PeerNumber
        var slices: [Int]
    }

    /// Behind `RequestFrame.flushBit` stand the flush's own number, and in so many bits the slice or the inquiry.
    static let partBits = Slice.bits

    /// How many items the flush of a tenant looks at in a turn; each takes some 50 ns, for which all clients of the worker wait.
    static let itemsPerTurnMax = 4096

    let number: UInt64
    let asker: Asker
    /// Whose items go; 0 are nobody's, nil is everything.
    let tenant: UInt32?
    /// As the client gave it, made absolute, or the slices would be flushed at different moments.
    let exptime: Int64
    let deadline: Instant
    var slices: [Progress]
    /// How many slices are `missing`, and how many under way.
    var missingCount: Int
    var hereCount = 0
    var inquiries: [Inquiry] = []
    /// What another node has asked for and is not looked at yet, the first one last.
    var queue: [SliceEpoch] = []

    /// Its requests' numbers, but for the slice or the inquiry.
    var mark: UInt64 { RequestFrame.flushBit | number << Self.partBits }

    var isSettled: Bool { missingCount == 0 && hereCount == 0 && inquiries.isEmpty && queue.isEmpty }

    mutating func change(_ slice: Int, to progress: Progress) {
        if slices[slice] == .missing { missingCount -= 1 }
        if slices[slice] == .here { hereCount -= 1 }
        if progress == .missing { missingCount += 1 }
        if progress == .here { hereCount += 1 }
        slices[slice] = progress
    }

    /// Flushes what this node holds, as much as a turn has time for; whether some is left for the next.
    mutating func run(
        _ shards: ShardTable,
        _ roles: UnsafePointer<UInt8>,
        worker: UInt16,
        _ turn: inout Turn
    ) -> Bool {
        var budget = tenant == nil ? Int.max : Self.itemsPerTurnMax
        while let next = queue.last {
            if budget <= 0 { return true }
            queue.removeLast()
            budget -= run(next.slice, epoch: next.epoch, shards, worker: worker, &turn)
        }
        guard missingCount > 0 else { return false }
        for slice in 0..<Slice.count
        where slices[slice] == .missing && roles[slice] == DataPlane.Role.holder.rawValue {
            if budget <= 0 { return true }
            budget -= run(slice, shards, worker: worker, &turn)
        }
        return false
    }

    /// Flushes a slice if this node holds it, and in no later epoch than `epoch`: sent before the slice changed its
    /// holder, the flush would undo what came after it. Returns how many items it looked at.
    private mutating func run(
        _ slice: Int,
        epoch: UInt32 = .max,
        _ shards: ShardTable,
        worker: UInt16,
        _ turn: inout Turn
    ) -> Int {
        let origin = Origin(worker: worker, link: 0, id: mark | UInt64(slice))
        var looked = 0
        let execution: FlushExecution = shards.withShard(shards.index(of: slice)) { shard in
            guard shard.laterEpoch(than: epoch, slice: slice) == 0 else { return .elsewhere }
            if tenant != nil { looked = Int(shard.store.row(slice).pointee.count) }
            return shard.flush(slice, exptime: exptime, tenant: tenant, origin: origin, &turn)
        }
        switch execution {
        case .done: change(slice, to: .flushed)
        case .pending: change(slice, to: .here)
        case .elsewhere: break
        }
        return looked
    }

    /// Takes what a node was asked for back, but for what it has flushed.
    mutating func end(_ index: Int) {
        for slice in inquiries.remove(at: index).slices where slices[slice] == .elsewhere {
            change(slice, to: .missing)
        }
    }
}

extension DataPlane {
    /// How many flushes a worker has under way, at most; others wait. Each takes 16 KiB.
    static let flushesMax = 64
    /// How long what is missing waits for its next try.
    private static let flushRetryMilliseconds: UInt64 = 5

    static func isFlush(_ id: UInt64) -> Bool { id & RequestFrame.flushBit != 0 }

    private func index(ofFlush id: UInt64) -> Int? {
        let number = (id & ~RequestFrame.flushBit) >> Flush.partBits
        return flushes.firstIndex { $0.number == number }
    }

    /// Begins a client's flush_all.
    mutating func flush(_ request: Request, _ format: ReplyFormat, _ session: ClientSession, _ turn: inout Turn) {
        counts(of: session).pointee.flushes += 1
        var exptime = request.exptime
        if case .at(let seconds) = Exptime.absoluteSeconds(exptime, now: turn.now.unixSeconds) {
            exptime = Int64(seconds)
        }
        session.beganFlush()
        let asker = Flush.Asker.client(session, place: session.reserve(for: format), format)
        let flush = newFlush(asker, exptime: exptime, tenant: scope(of: session), missing: Slice.count, turn.context)
        flushes.append(flush)
        advanceFlushes(&turn)
    }

    /// Whose items a client's flush takes: where several share the cache, those of its own tenant, or of nobody.
    private func scope(of session: ClientSession) -> UInt32? {
        let tenant = session.state.pointee.tenant
        return tenant == 0 && users?.tenants.isEmpty ?? true ? nil : tenant
    }

    /// Why a client's flush is refused; nil where it is not.
    func refusalOfFlush(_ request: Request, _ session: ClientSession) -> ErrorReply? {
        guard session.state.pointee.rights.contains(.flush) else { return .flushNotAllowed }
        return request.exptime != 0 && scope(of: session) != nil ? .flushDelayNotAllowed : nil
    }

    /// Flushes the slices that another node takes this one to hold.
    mutating func flush(_ frame: RequestFrame, link: UInt32, _ turn: inout Turn) {
        guard flushes.count < Self.flushesMax, let list = try? FlushList(frame.value) else {
            turn.send(to: .link(link)) { ResponseFrame(id: frame.id, ReplyHead(.busy)).append(to: &$0) }
            return
        }
        var flush = newFlush(
            .node(link: link, id: frame.id),
            exptime: frame.exptime,
            tenant: frame.key.isEmpty ? nil : StoredKey.tenant(of: frame.key),
            missing: 0,
            turn.context
        )
        flush.queue = list.reversed()
        flushes.append(flush)
        advanceFlushes(&turn)
    }

    /// A flush of which so many slices, all or none, are this node's to see to.
    private mutating func newFlush(
        _ asker: Flush.Asker,
        exptime: Int64,
        tenant: UInt32?,
        missing: Int,
        _ context: Context
    ) -> Flush {
        flushCounter += 1
        return Flush(
            number: flushCounter,
            asker: asker,
            tenant: tenant,
            exptime: exptime,
            deadline: context.now.instant.advanced(byMilliseconds: configuration.requestMilliseconds),
            slices: Array(repeating: missing > 0 ? .missing : .elsewhere, count: Slice.count),
            missingCount: missing
        )
    }

    /// Tries what is missing, and answers what is settled or has taken too long.
    mutating func advanceFlushes(_ turn: inout Turn) {
        flushRetryAt = .distantFuture
        var index = 0
        while index < flushes.count {
            var isLeft = false
            if turn.now.instant < flushes[index].deadline {
                isLeft = flushes[index].run(shards, roles, worker: worker, &turn)
                ask(index, &turn)
            }
            if flushes[index].isSettled || turn.now.instant >= flushes[index].deadline {
                answer(flushes.remove(at: index), &turn)
                continue
            }
            let retryAt = turn.now.instant.advanced(byMilliseconds: Self.flushRetryMilliseconds)
            let isWaiting = flushes[index].missingCount > 0
            flushRetryAt = min(
                flushRetryAt,
                isLeft ? turn.now.instant : isWaiting ? retryAt : flushes[index].deadline
            )
            index += 1
        }
    }

    /// Asks every other holder once for all that it has.
    private mutating func ask(_ index: Int, _ turn: inout Turn) {
        guard flushes[index].missingCount > 0 else { return }
        var slices: [PeerNumber: [Int]] = [:]
        for slice in 0..<Slice.count where flushes[index].slices[slice] == .missing {
            slices[topology.holders[slice], default: []].append(slice)
        }
        for peer in slices.keys.sorted() where peer != topology.own && isConnected(to: peer) {
            guard let theirs = slices[peer] else { continue }
            inquiryCounter = (inquiryCounter + 1) & (1 << Flush.partBits - 1)
            let id = flushes[index].mark | inquiryCounter
            var list = ByteBuffer(capacity: theirs.count * 6)
            for slice in theirs {
                FlushList.append(SliceEpoch(slice: slice, epoch: topology.epochs[slice]), to: &list)
                flushes[index].change(slice, to: .elsewhere)
            }
            flushes[index].inquiries.append(Flush.Inquiry(id: id, peer: peer, slices: theirs))
            let exptime = flushes[index].exptime
            var prefix = ByteBuffer(capacity: 8)
            if let tenant = flushes[index].tenant { prefix.append(StoredKey.prefix(of: tenant)) }
            turn.send(to: .peer(peer)) {
                RequestFrame(
                    id: id,
                    epoch: 0,
                    verb: .flush,
                    exptime: exptime,
                    key: prefix.bytes,
                    value: list.bytes
                ).append(to: &$0)
            }
        }
    }

    /// The copies of a slice have a flush, or nobody knows.
    mutating func completeFlush(_ id: UInt64, _ status: ReplyStatus, _ turn: inout Turn) {
        guard let index = index(ofFlush: id) else { return }
        let slice = Int(truncatingIfNeeded: id) & (Slice.count - 1)
        guard flushes[index].slices[slice] == .here else { return }
        if status == .done {
            flushes[index].change(slice, to: .flushed)
        } else if case .client = flushes[index].asker {
            flushes[index].change(slice, to: .missing)
        } else {
            flushes[index].change(slice, to: .elsewhere)
        }
        finishFlush(index, &turn)
    }

    /// Another node says what it has flushed.
    mutating func receiveFlushed(_ response: ResponseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        guard let index = index(ofFlush: response.id),
            let inquiry = flushes[index].inquiries.firstIndex(where: { $0.id == response.id && $0.peer == peer })
        else { return }
        if response.head.status == .done, let slices = try? FlushedSlices(response.value) {
            for slice in slices where flushes[index].slices[slice] == .elsewhere {
                flushes[index].change(slice, to: .flushed)
            }
        }
        flushes[index].end(inquiry)
        finishFlush(index, &turn)
    }

    /// Slices that have another holder now than the one that was asked are asked for again: that one is gone, or sleeps.
    mutating func reassignFlushes(context: Context) {
        for index in flushes.indices {
            for inquiry in flushes[index].inquiries.indices {
                let asked = flushes[index].inquiries[inquiry]
                let moved = asked.slices.filter {
                    let holder = topology.holders[$0]
                    return holder != asked.peer && holder != .none && flushes[index].slices[$0] == .elsewhere
                }
                if moved.isEmpty { continue }
                for slice in moved { flushes[index].change(slice, to: .missing) }
                flushRetryAt = min(flushRetryAt, context.now.instant)
            }
        }
    }

    /// What was asked of a node whose connection broke is asked for again.
    mutating func loseFlushes(to peer: PeerNumber, context: Context) {
        for index in flushes.indices {
            while let inquiry = flushes[index].inquiries.firstIndex(where: { $0.peer == peer }) {
                flushes[index].end(inquiry)
                flushRetryAt = min(flushRetryAt, context.now.instant)
            }
        }
    }

    private mutating func finishFlush(_ index: Int, _ turn: inout Turn) {
        if flushes[index].isSettled {
            answer(flushes.remove(at: index), &turn)
            return
        }
        let retryAt = turn.now.instant.advanced(byMilliseconds: Self.flushRetryMilliseconds)
        flushRetryAt = min(flushRetryAt, flushes[index].missingCount > 0 ? retryAt : flushes[index].deadline)
    }

    private mutating func answer(_ flush: Flush, _ turn: inout Turn) {
        switch flush.asker {
        case .client(let session, let place, let format):
            session.endedFlush()
            if place != nil, !session.isGone { equip(session) }
            session.fill(place) { buffer in
                guard flush.isSettled else {
                    format.write(.flushFailed, to: &buffer)
                    return
                }
                let noKey = UnsafeRawBufferPointer(start: nil, count: 0)
                format.write(noKey, ReplyView(ReplyHead(.done)), timedOut: false, to: &buffer)
            }
            resume(session)
            resumeStarved()
        case .node(let link, let id):
            var list = ByteBuffer(capacity: Slice.count * 2)
            for slice in 0..<Slice.count where flush.slices[slice] == .flushed {
                FlushedSlices.append(slice, to: &list)
            }
            turn.send(to: .link(link)) {
                ResponseFrame(id: id, ReplyHead(.done), value: list.bytes).append(to: &$0)
            }
        }
    }
}
