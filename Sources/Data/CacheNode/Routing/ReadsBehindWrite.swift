import ClusterCore
import MemcacheProtocol
import PeerProtocol

// A write waits for its connection's earlier reads of the key (`KeyOrder`). So a pipeline that reads and sets a hot key in
// turn would take a round trip for each of its sets.
//
// But a `set` or a `delete` determines what a read right after it finds. Reads that wait behind such a write before it has
// taken effect are therefore never sent: they end with the write, with its value or a miss. That is linearizable, because
// they were pending when it took effect. They cannot be repeated, so the next write need not wait for them.
//
//     get ─▶ reply │ set 1, (get), set 2, (get), set 3, get ─▶ replies
//
// The reads behind the last `set` still go to the primary, in the same round trip, because it has to count their access.

/// Answers the reads that wait right behind a `set` or a `delete` from that write.
enum ReadsBehindWrite<Delegate: RouterDelegate & ~Copyable> {
    typealias Pending = UnsafeMutablePointer<PendingRequest<Delegate.Tag>>

    /// Chooses the reads that will end with a write which is about to be attempted.
    @inline(never)
    static func attach(to write: Pending, _ requests: inout OpenRequests<Delegate>, _ delegate: inout Delegate) {
        // A read that has begun after a lost attempt must see the writes of others since then.
        guard requests.order.answersReadsFromWrites, !write.pointee.mayBeDone,
            let first = write.pointee.order.later, !first.pointee.order.isWrite,
            case let frame = write.pointee.decodedFrame, frame.determinesItem
        else { return }
        let reads = sequence(first: first, next: ReadOrder.read(after:))
        if frame.verb == .set {
            let next = sequence(first: first, next: { $0.pointee.order.later }).first { $0.pointee.order.isWrite }
            guard next?.pointee.decodedFrame.determinesItem == true, next?.pointee.order.followsInspection == false
            else { return }
        }
        for read in reads where !read.pointee.order.endsWithWrite {
            // The list is that of a hash, which other keys may have too.
            guard read.pointee.key.elementsEqual(frame.key) else { return }
            guard read.pointee.mayReadCopy, !read.pointee.reads.isHeld, read.pointee.transferBytes == 0,
                requests.reason(of: read) == .earlierRequest,
                requests.secureRoom(for: read, valueBytes: frame.value.count, &delegate)
            else { return }
            read.pointee.order.endsWithWrite = true
        }
    }

    /// Ends the reads of a write that is about to end with this reply.
    @inline(never)
    static func finish(
        behind write: Pending,
        _ reply: ReplyView,
        isOutage: Bool,
        _ requests: inout OpenRequests<Delegate>,
        _ delegate: inout Delegate,
        _ now: Instant
    ) {
        // A failed delete may be kept, and take effect later.
        let isRefused = reply.status == .denied || (write.pointee.isUnsent && !write.pointee.isRemoval)
        if isRefused, !write.pointee.mayBeDone { return detachAll(behind: write, &requests, &delegate) }
        let (frame, isUnclear) = (write.pointee.decodedFrame, reply.status == .unknown || reply.status == .denied)
        while let read = write.pointee.order.later, read.pointee.order.endsWithWrite {
            guard let row = read.pointee.row, case .request(let id) = requests.waits[row].waiter else {
                preconditionFailure("a read behind write \(frame.id) is \(read.pointee.state) instead of waiting")
            }
            // The next write may have taken effect, so an attempt of its own could return that.
            if isUnclear { requests.statistics.falseMisses.countExpiry(isOutage: isOutage) }
            let result = isUnclear ? ReplyView(reply: .unknown) : result(of: read, behind: frame, reply.head)
            requests.finish(id, result, isUnclear ? .timedOut : .answered, &delegate, now)
        }
    }

    /// The write has not taken effect, and so neither has one that was sent behind it. All reads make their own attempts.
    private static func detachAll(
        behind write: Pending,
        _ requests: inout OpenRequests<Delegate>,
        _ delegate: inout Delegate
    ) {
        for read in sequence(first: write, next: { $0.pointee.order.later }) where read.pointee.order.endsWithWrite {
            read.pointee.order.endsWithWrite = false
            requests.releaseRoom(of: read, &delegate)
        }
    }

    /// What a read finds right after the write. A `set` that fails at the primary removes the item, and one that the
    /// primary skips has no CAS unique.
    private static func result(of read: Pending, behind write: RequestFrame, _ head: ReplyHead) -> ReplyView {
        guard head.status == .stored, head.unique != 0 else { return ReplyView(reply: .miss()) }
        var item = ItemAttributes(unique: head.unique, flags: write.flags)
        if read.pointee.decodedFrame.verb == .metaGet {
            // A reply shows only the time that is left, so the clock may start at 0.
            var facts = ItemFacts()
            (facts.expiryBefore, facts.expiry) = (UInt32(write.exptime), UInt32(write.exptime))
            facts.valueBytes = UInt32(write.value.count)
            if write.parameters.options.contains(.encodesKey) { facts.metaFlags = .encodedKey }
            item.facts = facts
        }
        let head = PeerReply.hit(item).head
        return read.pointee.returnsValue ? ReplyView(head, value: write.value) : ReplyView(head)
    }
}

extension RequestFrame {
    /// Whether the key's state after it follows from the request alone. Only the primary's clock can judge an absolute expiry.
    var determinesItem: Bool {
        guard cacheAside == .none, parameters.options.isSubset(of: .encodesKey) else { return false }
        return verb == .delete || (verb == .set && (0...ProtocolLimits.relativeExptimeSecondsMax).contains(exptime))
    }
}
