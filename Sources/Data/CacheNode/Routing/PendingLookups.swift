import CacheStore
import ClusterCore
import PeerProtocol

/// A worker's requests whose item is on disk, by key: those of its own clients, of peers and of gateways.
///
/// A request keeps nothing that it has found. It is executed again from the start when the record has been read, so it cannot
/// outlive a delete, a flush, a handoff or a lease. At its deadline it is executed a last time, and a read misses if it is
/// still pending. memcached suspends flash reads in the same way (`io_pending_t`), and foyer lets later misses join the first.
///
/// Reads that wait for another client's refill are kept here too; see `RefillWaits`.
struct PendingLookups {
    /// Who waits, and what is needed to execute the read again.
    enum Reader {
        /// A request in `OpenRequests`. It may end there while it waits here.
        case client(id: UInt64)
        /// An attempt of the `FailoverCoordinator` at this node's replica.
        case failover(attempt: UInt64)
        /// Another process's request, as a whole frame.
        case remote(RemoteCaller, frame: [UInt8])
        /// Another process's write, which is returned to be sent again. Kept here, it could run after its own retry and after
        /// later writes.
        case write(RemoteCaller, id: UInt64)
        /// A request in `OpenRequests` that the slice's primary of that epoch is to wake.
        case refill(id: UInt64, epoch: UInt32)

        fileprivate var isRemote: Bool {
            switch self {
            case .remote, .write: true
            case .client, .failover, .refill: false
            }
        }
    }

    struct Waiter {
        let reader: Reader
        let deadline: Instant

        fileprivate var bytes: Int {
            guard case .remote(_, let frame) = reader else { return PendingLookups.waiterBytes }
            return PendingLookups.waiterBytes + frame.count
        }
    }

    /// What a read counts for in the budget, apart from a frame that is kept here.
    static let waiterBytes = 512
    /// The shortest time between two passes over all deadlines.
    private static let checkMilliseconds: UInt64 = 5

    private let shards: LocalShards?
    private let bytesMax: Int
    private let timeoutMilliseconds: UInt64
    private var reads: RecordReads
    /// By the key's hash, oldest first; no list is empty. Keys with one hash share a wake, after which each waits anew.
    private var waiters: [UInt64: [Waiter]] = [:]
    /// How many are other processes'.
    private(set) var remoteCount = 0
    /// Only its counts of lookups.
    private(set) var statistics = BufferStatistics()
    /// When `takeOverdue` may have something.
    private var checkAt = Instant.distantFuture

    init(shards: LocalShards?, configuration: DataPlaneConfiguration) {
        self.shards = shards
        bytesMax = configuration.buffers.pendingLookupBytes
        timeoutMilliseconds = configuration.lookupMilliseconds
        reads = RecordReads(bytesMax: configuration.buffers.diskReadBytes)
    }

    /// When `takeOverdue` or `takeLocalRead` may have something.
    @inline(__always)
    var nextDeadline: Instant { reads.hasLocal ? Instant(nanoseconds: 0) : checkAt }

    /// Lets a request wait. The first one of a key asks for the record, so the key's shard must not be locked.
    ///
    /// - Parameter deadline: that of a read which has waited here before; nil for a new one.
    /// - Returns: false if the read is a miss, because its deadline has passed or the budget is used up.
    @inline(never)
    mutating func add(
        _ reader: Reader,
        hash: UInt64,
        until deadline: Instant?,
        _ now: Now
    ) -> Bool {
        let deadline = deadline ?? now.instant.advanced(byMilliseconds: timeoutMilliseconds)
        guard now.instant < deadline else {
            statistics.lookupTimeouts += 1
            return false
        }
        guard hasRoom() else { return false }
        if !reads.contains(hash) {
            reads.add(shards?.withShard(of: Slice.index(of: hash)) { $0.diskItem(hash: hash, now: now) }, hash: hash)
        }
        insert(Waiter(reader: reader, deadline: deadline), hash: hash)
        return true
    }

    /// See `RecordReads`.
    @inline(__always)
    mutating func takeRead() -> DiskRead? { reads.takeRead() }

    mutating func takeLocalRead() -> (hash: UInt64, bytes: [UInt8]?)? {
        guard reads.hasLocal, let disk = shards?.disk else { return nil }
        return reads.takeLocal(from: disk)
    }

    /// Ends the read of a record, and returns the record if it is intact. `take` must follow.
    mutating func finishRead(_ hash: UInt64, _ bytes: UnsafeRawBufferPointer?, _ now: Now) -> DiskRecord? {
        guard let item = reads.finish(hash) else { return nil }
        guard let record = bytes.flatMap({ DiskRecord(item, verifying: $0) }) else {
            shards?.withShard(of: Slice.index(of: hash)) { $0.discard(unreadable: item, now: now) }
            return nil
        }
        if waiters[hash]?.contains(where: { if case .write = $0.reader { true } else { false } }) == true {
            shards?.withShard(of: Slice.index(of: hash)) { $0.promote(record, now: now) }
        }
        return record
    }

    /// Lets a read wait for a refill; false if the budget is used up.
    mutating func addRefillWait(id: UInt64, epoch: UInt32, hash: UInt64, until deadline: Instant) -> Bool {
        guard hasRoom() else { return false }
        insert(Waiter(reader: .refill(id: id, epoch: epoch), deadline: deadline), hash: hash)
        return true
    }

    private mutating func hasRoom() -> Bool {
        if statistics.pendingLookupBytes < bytesMax { return true }
        statistics.lookupOverflows += 1
        return false
    }

    private mutating func insert(_ waiter: Waiter, hash: UInt64) {
        waiters[hash, default: []].append(waiter)
        if waiter.reader.isRemote { remoteCount += 1 }
        statistics.pendingLookupBytes += waiter.bytes
        statistics.lookupWaits += 1
        checkAt = min(checkAt, waiter.deadline)
    }

    /// Removes the reads of a key, which are to be executed again.
    mutating func take(hash: UInt64) -> [Waiter] { release(waiters.removeValue(forKey: hash) ?? []) }

    /// The same for the keys whose readers no primary will wake, because their slice has a new one.
    mutating func takeMoved(_ routes: borrowing RouteTable) -> [Waiter] {
        var hashes: [UInt64] = []
        for (hash, list) in waiters {
            let present = routes.epoch(of: Slice.index(of: hash))
            if case .refill(_, let epoch) = list.first?.reader, epoch != present { hashes.append(hash) }
        }
        return hashes.sorted().flatMap { take(hash: $0) }
    }

    /// The same for the reads whose deadline has passed. Those that have joined them later wait on.
    mutating func takeOverdue(now: Instant) -> [Waiter] {
        guard checkAt <= now else { return [] }
        var (hashes, earliest) = ([UInt64](), Instant.distantFuture)
        for (hash, list) in waiters {
            if list.contains(where: { $0.deadline <= now }) { hashes.append(hash) }
            for waiter in list where waiter.deadline > now { earliest = min(earliest, waiter.deadline) }
        }
        checkAt = max(earliest, now.advanced(byMilliseconds: Self.checkMilliseconds))
        var overdue: [Waiter] = []
        for hash in hashes.sorted() {
            let list = waiters[hash] ?? []
            let left = list.filter { $0.deadline > now }
            overdue += list.filter { $0.deadline <= now }
            waiters[hash] = left.isEmpty ? nil : left
        }
        reads.removeQueued { [waiters] in waiters[$0] == nil }
        return release(overdue)
    }

    private mutating func release(_ list: [Waiter]) -> [Waiter] {
        for waiter in list {
            if waiter.reader.isRemote { remoteCount -= 1 }
            statistics.pendingLookupBytes -= waiter.bytes
        }
        if waiters.isEmpty { checkAt = .distantFuture }
        return list
    }
}
