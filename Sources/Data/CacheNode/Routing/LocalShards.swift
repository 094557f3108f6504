import CacheStore
import ClusterCore
import PeerProtocol

/// A node's shards, used without reference counting. The `Router` keeps the table alive.
struct LocalShards {
    private let table: Unmanaged<ShardTable>

    init(_ table: ShardTable) { self.table = .passUnretained(table) }

    @inline(__always)
    var count: Int { table._withUnsafeGuaranteedRef { $0.count } }

    var disk: DiskLog? { table._withUnsafeGuaranteedRef { $0.disk } }

    var holders: HolderBook { table._withUnsafeGuaranteedRef { $0.holders } }

    /// The shard that a slice is in.
    @inline(__always)
    func index(of slice: Int) -> Int { table._withUnsafeGuaranteedRef { $0.index(of: slice) } }

    /// Locks a shard; `unlock` must follow in the same call.
    @inline(__always)
    func lock(_ index: Int) -> UnsafeMutablePointer<ShardPlane> { table._withUnsafeGuaranteedRef { $0.lock(index) } }

    /// The same for a request that may store a value. `ShardPlane.endWrite` must come before `unlock`.
    @inline(__always)
    func lock(
        _ index: Int,
        for frame: RequestFrame,
        hash: UInt64,
        _ turn: borrowing Turn
    ) -> UnsafeMutablePointer<ShardPlane> {
        if frame.value.count < LargeWrite.valueBytesMin {
            let (bytes, now) = (frame.value.count, turn.now)
            return table._withUnsafeGuaranteedRef { $0.lock(index, toWrite: bytes, now) }
        }
        return table.takeUnretainedValue().lock(index, forLarge: frame, hash: hash, turn)
    }

    @inline(__always)
    func unlock(_ index: Int) { table._withUnsafeGuaranteedRef { $0.unlock(index) } }

    /// Runs `body` on a slice's shard under its lock.
    @inline(__always)
    func withShard<Result>(of slice: Int, _ body: (inout ShardPlane) -> Result) -> Result {
        let index = index(of: slice)
        let shard = lock(index)
        defer { unlock(index) }
        return body(&shard.pointee)
    }

    /// See `ShardTable.receive`. Returns false for a malformed frame too.
    @inline(__always)
    func receive(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32,
        _ turn: inout Turn
    ) -> Bool {
        table._withUnsafeGuaranteedRef { (try? $0.receive(kind, body, from: peer, link: link, &turn)) ?? false }
    }

    /// See `ShardPlane.valueBytes`.
    func valueBytes(_ hash: UInt64, _ key: UnsafeRawBufferPointer, _ now: Now) -> Int? {
        withShard(of: Slice.index(of: hash)) { $0.valueBytes(hash: hash, key: key, now: now) }
    }

    /// The store's statistics for one tenant, or the totals if `tenant` is 0. Only the number and size of items are
    /// counted per tenant.
    func statistics(tenant: UInt32) -> StoreStatistics {
        let table = table.takeUnretainedValue()
        var statistics = table.storeStatistics()
        if tenant == 0 { return statistics }
        let share = table.share(of: tenant)
        statistics.items = share.items
        statistics.bytes = share.bytes
        return statistics
    }
}
