import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The keys of a shard that holders may read locally. Whatever changes such a key first revokes it here, and waits.
///
/// The wait comes before the write and not beside its replication, because a replica may show the new value early.
///
/// When the table is full, a gateway or node displaces the keys of the one that has the most, until their shares are equal.
/// First reads and long grants only get room that is spare.
struct ShardGrants: ~Copyable {
    /// A holder's request, and what the lookup of its key has found.
    struct Candidate {
        let holder: HolderSet
        let owner: GrantShares.Owner
        let reason: GrantRequest.Reason
        /// How many reads of the key the holder has answered by itself.
        let reads: Int
        /// The item's expiry; nil for a miss.
        let expiry: UInt32?

        /// Whether the holder has read one state of the key several times.
        var showsUse: Bool { reason == .stable || reason == .refetch || reads > 0 }
    }

    /// A write that has just arrived on a link, whose sender may be a holder of its key.
    struct LinkWrite {
        let link: HolderLink
        let frame: RequestFrame
    }

    /// A key, or all keys with its hash. It outlives its item.
    private struct Row {
        let hash: UInt64
        let tenant: UInt32
        /// Nil once it is displaced. It then stays only until its revocation ends, and is not granted again.
        var owner: GrantShares.Owner?
        /// Whether the request of `writtenAt` had to wait, and will come again.
        var isAwaited = false
        /// How many more writes that revoke the key at others leave it with their own holder. A session has none, so its
        /// first such write is the last that waits.
        var sharedWritesLeft: UInt8 = 0
        /// Until then a holder may return a value.
        var valueUntil = Instant(nanoseconds: 0)
        var grant: (holders: HolderSet, until: Instant)?
        /// Nil once it is known to have ended. Beside it, only the sender of a write has a `grant`.
        var revocation: (record: HolderBook.Revocation, since: Instant)?
        /// When a write or a miss last needed the key revoked.
        var writtenAt: Instant?

        func wasWritten(within milliseconds: UInt64, _ now: Instant) -> Bool {
            writtenAt.map { now.milliseconds(since: $0) < milliseconds } == true
        }

        /// Nil unless it is granted.
        func holders(_ now: Instant) -> HolderSet? {
            if let grant, now < grant.until { grant.holders } else { nil }
        }
    }

    /// How long a grant lasts.
    static let milliseconds: UInt64 = 60_000
    /// The same for a key that is read repeatedly, while the table is sparse.
    static let longMilliseconds: UInt64 = 600_000
    /// How long a key counts as often written after a write. Its row stays as long, unless the table is crowded.
    private static let writtenMilliseconds: UInt64 = 600_000
    /// How long nothing is granted that a waiting write, flush or handoff would have to revoke again.
    private static let retryMilliseconds: UInt64 = 1000
    /// The `Row.sharedWritesLeft` of a key that is in use, whose writes may come in bursts.
    private static let sharedWritesMax: UInt8 = 4
    private static let sweepMilliseconds: UInt64 = 1000
    private static let sparseSweepMilliseconds: UInt64 = 10_000
    /// No holder returns a value this shortly before its expiry; see `LocalReads.expiryMarginMilliseconds`.
    private static let expiryMarginMilliseconds: UInt64 = 100

    private let inPlace = InPlace()
    private let book: HolderBook
    private let rules: ReplicationRules
    private let countMax: Int
    /// The rest of `countMax` is for displaced rows.
    private let ownedMax: Int
    private let quietMilliseconds: UInt64
    /// By slice; empty until the first grant.
    private var rows: [[Row]] = []
    private(set) var count = 0
    private var shares = GrantShares()
    /// The offset of the slice in which a row was last displaced.
    private var displacedIn = 0
    private var quietUntil = Instant(nanoseconds: 0)
    /// The same for the tenants that are being flushed by prefix.
    private var quietTenants: [UInt32: Instant] = [:]
    private var sweptAt = Instant(nanoseconds: 0)
    /// Since the last tick, while there were rows.
    private var unreported = (writes: UInt64(0), longWaits: UInt64(0))

    init(slices: Int, _ configuration: ReplicationConfiguration, book: HolderBook) {
        (self.book, rules, quietMilliseconds) = (book, configuration.rules, configuration.grantQuietMilliseconds)
        countMax = (configuration.grantsMax * slices + Slice.count - 1) / Slice.count
        ownedMax = max(1, countMax - max(1, countMax / 8))
    }

    @inline(__always)
    private func index(of hash: UInt64, _ local: LocalSlice) -> Int? {
        count == 0 ? nil : rows[local.offset].firstIndex { $0.hash == hash }
    }

    private var isSparse: Bool { count < countMax / 4 }
    private var isCrowded: Bool { count >= countMax / 2 }

    private func isQuiet(_ row: Row, _ now: Instant) -> Bool {
        row.wasWritten(within: row.isAwaited ? Self.retryMilliseconds : quietMilliseconds, now)
    }

    /// When holders stop returning a value with this expiry.
    private static func end(ofValueExpiring expiry: UInt32, _ now: Now) -> Instant {
        guard expiry != 0 else { return .distantFuture }
        let (end, time) = (UInt64(expiry) * 1000, now.unixMilliseconds + expiryMarginMilliseconds)
        return now.instant.advanced(byMilliseconds: end - min(end, time))
    }

    // MARK: - Grants

    /// Whether the slice's state allows a grant.
    func mayGrant(in slice: ShardSlice, _ core: borrowing ShardCore, _ now: Now) -> Bool {
        let row = core.store.row(slice.number).pointee
        let awaitsFlush =
            row.flushAt != 0 && now.unixMilliseconds < row.flushDeadline && rules.grantsSpareDelayedFlushes
        return slice.view.isPrimary && quietUntil <= now.instant && !awaitsFlush
    }

    /// Records a grant, and returns its end; nil if the key was written recently, or the table is full.
    mutating func add(
        _ read: KeyRead,
        _ candidate: Candidate,
        _ local: LocalSlice,
        slices: Int,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Instant? {
        let (now, owner) = (turn.now.instant, candidate.owner)
        if let until = quietTenants[StoredKey.tenant(of: read.key)], now < until { return nil }
        var found = index(of: read.hash, local)
        if found == nil {
            if candidate.reason == .firstRead, isCrowded { return nil }
            guard makeRoom(for: owner, &counters, &turn) else {
                counters.grantOverflows += 1
                return nil
            }
            if rows.isEmpty { rows = Array(repeating: [], count: slices) }
            (found, count) = (rows[local.offset].count, count + 1)
            rows[local.offset].append(Row(hash: read.hash, tenant: StoredKey.tenant(of: read.key), owner: owner))
            shares.add(owner)
        }
        guard let found, case var row = rows[local.offset][found], admits(candidate.reason, row, now), row.owner != nil,
            row.tenant == StoredKey.tenant(of: read.key)
        else { return nil }
        if let revocation = row.revocation, book.isPending(revocation.record, now: now) { return nil }
        let until = now.advanced(
            byMilliseconds: isSparse && candidate.showsUse ? Self.longMilliseconds : Self.milliseconds
        )
        if let others = row.holders(now), let end = row.grant?.until {
            row.grant = (others.union(candidate.holder), max(until, end))
        } else {
            row.grant = (candidate.holder, until)
        }
        (row.revocation, row.isAwaited) = (nil, false)
        if candidate.showsUse { row.sharedWritesLeft = Self.sharedWritesMax }
        if let expiry = candidate.expiry {
            row.valueUntil = max(row.valueUntil, Self.end(ofValueExpiring: expiry, turn.now))
        }
        rows[local.offset][found] = row
        counters.grants += 1
        return until
    }

    /// Whether the key's last write allows a grant.
    private func admits(_ reason: GrantRequest.Reason, _ row: Row, _ now: Instant) -> Bool {
        if row.isAwaited, isQuiet(row, now) { return false }
        // The next write has to revoke the key in any case.
        if row.holders(now) != nil || reason == .refetch { return true }
        if reason == .firstRead, rules.firstReadsSpareWrittenKeys {
            return !row.wasWritten(within: Self.writtenMilliseconds, now)
        }
        return !isQuiet(row, now)
    }

    /// Returns whether the owner may add a row.
    private mutating func makeRoom(
        for owner: GrantShares.Owner,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Bool {
        guard count >= ownedMax else { return count < countMax }
        guard let donor = shares.donor(for: owner) else { return false }
        for _ in rows.indices where shares.total >= ownedMax {
            displacedIn = (displacedIn + 1) % rows.count
            guard let index = rows[displacedIn].firstIndex(where: { $0.owner == donor }) else { continue }
            var row = rows[displacedIn][index]
            _ = revoke(&row, for: nil, &counters, &turn)
            row.owner = nil
            rows[displacedIn][index] = row
            shares.remove(donor)
        }
        return count < countMax
    }

    // MARK: - Revocations

    /// Whether a miss has to wait, because a holder could still return the value after it.
    @inline(__always)
    func holdsValue(_ hash: UInt64, _ local: LocalSlice, _ now: Instant) -> Bool {
        count > 0 && hasValue(hash, local, now)
    }

    @inline(never)
    private func hasValue(_ hash: UInt64, _ local: LocalSlice, _ now: Instant) -> Bool {
        rules.missesRevokeGrants && index(of: hash, local).map { now < rows[local.offset][$0].valueUntil } == true
    }

    /// Revokes a key. Returns when the wait for its holders ends at the latest; nil if the request may run now.
    ///
    /// - Parameter worker: gets a `HolderNotice` if the wait ends earlier.
    @inline(never)
    mutating func revoke(
        _ hash: UInt64,
        for worker: UInt16,
        before write: LinkWrite? = nil,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> Instant? {
        let (local, now) = (core.local(ofKey: hash), turn.now.instant)
        guard let index = index(of: hash, local) else {
            unreported.writes &+= 1
            return nil
        }
        var row = rows[local.offset][index]
        defer { rows[local.offset][index] = row }
        // The writes of a key that nobody holds do not take the book's lock.
        let mayBeHeld = row.grant != nil || row.revocation != nil
        let writer = mayBeHeld && rules.writesSpareTheirHolder ? write.flatMap { book.writer(on: $0.link) } : nil
        let kept = write.flatMap { write in writer.flatMap { keep(&row, for: $0, write.frame, &core.counters, &turn) } }
        let until = revoke(&row, for: worker, besides: writer, &core.counters, &turn)
        if kept == nil || until != nil { row.writtenAt = now }
        row.isAwaited = until != nil
        if let kept {
            row.grant = kept.grant
            row.valueUntil = max(row.valueUntil, kept.valueUntil)
        }
        if until == nil { unreported.writes &+= 1 } else { core.counters.holderWaits += 1 }
        return until
    }

    /// Takes the sender of a write out of the key's holders, if the write allows that, and revokes the key at the others.
    /// Returns what the sender keeps.
    private func keep(
        _ row: inout Row,
        for writer: Int,
        _ frame: RequestFrame,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> (grant: (holders: HolderSet, until: Instant), valueUntil: Instant)? {
        guard let holders = row.holders(turn.now.instant), holders.contains(writer), let until = row.grant?.until
        else { return nil }
        let own = HolderSet(index: writer)
        if holders != own {
            guard row.sharedWritesLeft > 0 else { return nil }
            (row.sharedWritesLeft, row.writtenAt) = (row.sharedWritesLeft - 1, turn.now.instant)
            beginRevocation(&row, besides: writer, &counters, &turn)
        }
        row.grant = nil
        guard frame.keepsGrant, rules.keptWritesStayGranted else { return nil }
        let expiry = frame.operation(hash: row.hash, now: turn.now).expiry
        let valueUntil = frame.verb == .delete ? Instant(nanoseconds: 0) : Self.end(ofValueExpiring: expiry, turn.now)
        return ((own, until), valueUntil)
    }

    private func beginRevocation(
        _ row: inout Row,
        besides keeper: Int? = nil,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        defer { row.grant = nil }
        guard let holders = row.holders(now) else { return }
        var record = book.revoke(row.hash, tenant: row.tenant, at: holders, besides: keeper, &turn)
        if let earlier = row.revocation, rules.revocationsJoinEarlierOnes { record = record.joining(earlier.record) }
        row.revocation = (record, now)
        counters.revocations += 1
    }

    /// Revokes all keys of a slice, or those of one tenant. Returns whether a holder may still use one.
    @discardableResult
    mutating func revoke(
        _ local: LocalSlice,
        tenant: UInt32? = nil,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Bool {
        guard count > 0 else { return false }
        var (list, isPending) = (exchange(&rows[local.offset], with: []), false)
        for index in list.indices where tenant == nil || list[index].tenant == tenant {
            if revoke(&list[index], for: nil, &counters, &turn) != nil { isPending = true }
        }
        rows[local.offset] = list
        let until = turn.now.instant.advanced(byMilliseconds: Self.retryMilliseconds)
        if tenant == nil { quietUntil = until }
        if let tenant, isPending { quietTenants[tenant] = until }
        return isPending
    }

    /// Revokes a slice's keys after this node has lost it or its items. Writes still wait for them.
    mutating func didLose(_ local: LocalSlice, _ counters: inout ShardCounters, _ turn: inout Turn) {
        if rules.lossesRevokeGrants { revoke(local, &counters, &turn) }
    }

    /// The same for all slices.
    mutating func didLoseAll(_ counters: inout ShardCounters, _ turn: inout Turn) {
        for offset in rows.indices { didLose(LocalSlice(offset: offset), &counters, &turn) }
    }

    /// - Parameter writer: the index of a holder that is not waited for. It takes its write as granted until it gets the
    ///   revocation, so other requests wait for that.
    private mutating func revoke(
        _ row: inout Row,
        for worker: UInt16?,
        besides writer: Int? = nil,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Instant? {
        let now = turn.now.instant
        beginRevocation(&row, &counters, &turn)
        if let (revocation, since) = row.revocation, rules.writesAwaitHolders {
            if book.isPending(revocation, besides: writer, waiter: worker.map { (row.hash, $0) }, now: now) {
                return revocation.until
            }
            if writer != nil, rules.writesAwaitEarlierWriters, book.isPending(revocation, now: now) { return nil }
            if worker != nil, row.isAwaited, revocation.until <= now,
                revocation.until.milliseconds(since: since) >= LocalLease.milliseconds / 2
            {
                counters.longHolderWaits += 1
                unreported.longWaits += 1
            }
        }
        (row.revocation, row.valueUntil) = (nil, Instant(nanoseconds: 0))
        return nil
    }

    // MARK: - Time

    /// Reports the waits, and removes the rows that have ended.
    mutating func advance(now: Instant) {
        if unreported != (0, 0) {
            book.note(writes: unreported.writes, longWaits: unreported.longWaits)
            unreported = (0, 0)
        }
        if !quietTenants.isEmpty { quietTenants = quietTenants.filter { now < $0.value } }
        let pause = isSparse ? Self.sparseSweepMilliseconds : Self.sweepMilliseconds
        guard count > 0, now.milliseconds(since: sweptAt) >= pause else { return }
        (sweptAt, shares) = (now, GrantShares())
        for offset in rows.indices where !rows[offset].isEmpty {
            var list = exchange(&rows[offset], with: [])
            let before = list.count
            list.removeAll { hasEnded($0, now) }
            for row in list { if let owner = row.owner { shares.add(owner) } }
            count -= before - list.count
            if !list.isEmpty { rows[offset] = list }
        }
    }

    private func hasEnded(_ row: Row, _ now: Instant) -> Bool {
        if row.holders(now) != nil { return false }
        if let revocation = row.revocation, now < revocation.record.until { return false }
        guard row.owner != nil else { return true }
        // The rows of written keys leave room for first reads.
        let hasRoom = count < countMax / 8 * 3
        return !isQuiet(row, now) && !(hasRoom && row.wasWritten(within: Self.writtenMilliseconds, now))
    }
}
