import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The keys of a shard that holders may read locally. Whatever changes such a key first revokes it here, and waits.
///
/// The wait comes before the write and not beside its replication, because a replica may show the new value early.
///
/// When the table is full, a gateway or node displaces the keys of the one that has the most, until their shares are equal.
struct ShardGrants: ~Copyable {
    /// A key, or all keys with its hash. It outlives its item.
    private struct Row {
        enum State {
            /// `holders` is a mask; see `HolderBook`.
            case granted(holders: UInt64, until: Instant)
            case revoking(HolderBook.Revocation, since: Instant)
            case revoked
        }

        let hash: UInt64
        let tenant: UInt32
        /// Nil once it is displaced. It then stays only until its revocation ends, and is not granted again.
        var owner: GrantShares.Owner?
        /// Whether a holder may have a value; false while it is `revoked`.
        var hasValue = false
        var state = State.revoked
        /// It is not granted before this.
        var quietUntil = Instant(nanoseconds: 0)
    }

    /// How long a grant lasts.
    static let milliseconds: UInt64 = 60_000
    /// How long nothing is granted that a waiting write, flush or handoff would have to revoke again.
    private static let retryMilliseconds: UInt64 = 1000
    private static let sweepMilliseconds: UInt64 = 1000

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
    private var sweepAt = Instant(nanoseconds: 0)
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
        hasValue: Bool,
        holder: UInt64,
        owner: GrantShares.Owner,
        _ local: LocalSlice,
        slices: Int,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Instant? {
        let now = turn.now.instant
        var found = index(of: read.hash, local)
        if found == nil {
            guard makeRoom(for: owner, &counters, &turn) else {
                counters.grantOverflows += 1
                return nil
            }
            if rows.isEmpty { rows = Array(repeating: [], count: slices) }
            (found, count) = (rows[local.offset].count, count + 1)
            rows[local.offset].append(Row(hash: read.hash, tenant: StoredKey.tenant(of: read.key), owner: owner))
            shares.add(owner)
        }
        guard let found, case var row = rows[local.offset][found], row.quietUntil <= now, row.owner != nil,
            row.tenant == StoredKey.tenant(of: read.key)
        else { return nil }
        var (holders, until) = (holder, now.advanced(byMilliseconds: Self.milliseconds))
        switch row.state {
        case .granted(let others, let end): (holders, until) = (holders | others, max(until, end))
        case .revoking(let revocation, _): if now < revocation.until { return nil }
        case .revoked: break
        }
        (row.state, row.hasValue) = (.granted(holders: holders, until: until), row.hasValue || hasValue)
        rows[local.offset][found] = row
        counters.grants += 1
        return until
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
    func holdsValue(_ hash: UInt64, _ local: LocalSlice) -> Bool { count > 0 && hasValue(hash, local) }

    @inline(never)
    private func hasValue(_ hash: UInt64, _ local: LocalSlice) -> Bool {
        rules.missesRevokeGrants && index(of: hash, local).map { rows[local.offset][$0].hasValue } == true
    }

    /// Revokes a key. Returns when the wait for its holders ends at the latest; nil if the request may run now.
    ///
    /// - Parameter worker: gets a `HolderNotice` if the wait ends earlier.
    @inline(never)
    mutating func revoke(_ hash: UInt64, for worker: UInt16, _ core: inout ShardCore, _ turn: inout Turn) -> Instant? {
        let (local, now) = (core.local(ofKey: hash), turn.now.instant)
        guard let index = index(of: hash, local) else {
            unreported.writes &+= 1
            return nil
        }
        var row = rows[local.offset][index]
        let until = revoke(&row, for: worker, &core.counters, &turn)
        row.quietUntil = now.advanced(byMilliseconds: until == nil ? quietMilliseconds : Self.retryMilliseconds)
        rows[local.offset][index] = row
        if until == nil { unreported.writes &+= 1 } else { core.counters.holderWaits += 1 }
        return until
    }

    /// Revokes all keys of a slice. Returns whether a holder may still use one.
    @discardableResult
    mutating func revoke(_ local: LocalSlice, _ counters: inout ShardCounters, _ turn: inout Turn) -> Bool {
        guard count > 0 else { return false }
        quietUntil = turn.now.instant.advanced(byMilliseconds: Self.retryMilliseconds)
        var (list, isPending) = (exchange(&rows[local.offset], with: []), false)
        for index in list.indices where revoke(&list[index], for: nil, &counters, &turn) != nil { isPending = true }
        rows[local.offset] = list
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

    private mutating func revoke(
        _ row: inout Row,
        for worker: UInt16?,
        _ counters: inout ShardCounters,
        _ turn: inout Turn
    ) -> Instant? {
        let now = turn.now.instant
        if case .granted(let holders, let until) = row.state, now < until {
            row.state = .revoking(book.revoke(row.hash, tenant: row.tenant, at: holders, &turn), since: now)
            counters.revocations += 1
        }
        if case .revoking(let revocation, let since) = row.state, rules.writesAwaitHolders {
            if book.isPending(revocation, waiter: worker.map { (row.hash, $0) }, now: now) { return revocation.until }
            if worker != nil, revocation.until <= now,
                revocation.until.milliseconds(since: since) >= LocalLease.milliseconds / 2
            {
                counters.longHolderWaits += 1
                unreported.longWaits += 1
            }
        }
        (row.state, row.hasValue) = (.revoked, false)
        return nil
    }

    // MARK: - Time

    /// Reports the waits, and removes the rows that have ended.
    mutating func advance(now: Instant) {
        if unreported != (0, 0) {
            book.note(writes: unreported.writes, longWaits: unreported.longWaits)
            unreported = (0, 0)
        }
        guard count > 0, sweepAt <= now else { return }
        sweepAt = now.advanced(byMilliseconds: Self.sweepMilliseconds)
        shares = GrantShares()
        for offset in rows.indices where !rows[offset].isEmpty {
            count -= rows[offset].count
            rows[offset].removeAll { row in
                let mayBeGranted = row.quietUntil <= now || row.owner == nil
                return switch row.state {
                case .granted(_, let until): until <= now
                case .revoking(let revocation, _): revocation.until <= now && mayBeGranted
                case .revoked: mayBeGranted
                }
            }
            for row in rows[offset] { if let owner = row.owner { shares.add(owner) } }
            count += rows[offset].count
            if rows[offset].isEmpty { rows[offset] = [] }
        }
    }
}
