import CacheStore
import ClusterCore
import PeerProtocol

// What `MissCurve` and `ContentScan` learn from a shard. Both cover the slices that this node serves.

extension ShardPlane {
    /// Counts a read that this node has answered.
    @inline(__always)
    mutating func noteRead(hash: UInt64, key: UnsafeRawBufferPointer, isHit: Bool, _ turn: inout Turn) {
        if !isHit {
            withSampler { $0.countMiss() }
        } else if turn.completesHitStep() {
            withSampler { $0.countHitStep() }
        }
        if sampler.share.contains(hash) { sampleRead(hash: hash, key: key, isHit: isHit, turn.now) }
    }

    /// Notes a request that the store has applied. Some of those are reads too.
    @inline(__always)
    mutating func noteWrite(
        _ frame: RequestFrame,
        hash: UInt64,
        _ outcome: Outcome,
        _ change: Change,
        _ turn: inout Turn
    ) {
        if frame.verb == .getAndTouch || frame.verb == .metaGet {
            let isHit = if case .miss = outcome { false } else { change != .stored }
            noteRead(hash: hash, key: frame.key, isHit: isHit, &turn)
        }
        guard sampler.share.contains(hash) else { return }
        switch change {
        case .stored: sample(.stored, hash: hash, key: frame.key, turn.now)
        // A larger cache may have the item that a delete has not found.
        case .none where frame.verb != .delete: break
        case .none, .altered, .removed: sample(.touched, hash: hash, key: frame.key, turn.now)
        }
    }

    /// Samples the hits that a replica has answered and reported.
    mutating func sampleReplicaReads(_ frame: AccessesFrame, _ range: Range<Int>, now: Now) {
        for index in range where sampler.share.contains(frame[index]) && serves(Slice.index(of: frame[index])) {
            var event: KeyEvent?
            store.visit(hash: frame[index], now: now) { if !$0.isTombstone { event = KeyEvent(.hit, $0, now) } }
            if let event { withSampler { $0.record(event) } }
        }
    }

    @inline(never)
    private mutating func sampleRead(hash: UInt64, key: UnsafeRawBufferPointer, isHit: Bool, _ now: Now) {
        let id = KeyEvent.id(hash: hash, tenant: StoredKey.tenant(of: key))
        guard serves(Slice.index(of: hash)), !withSampler({ $0.repeatRead(id, isHit: isHit) }) else { return }
        if isHit { sample(.hit, hash: hash, key: key, now) } else { withSampler { $0.record(KeyEvent(.miss, id: id)) } }
    }

    /// Records an event for the key's item, or a removal if it has none.
    @inline(never)
    private mutating func sample(_ kind: KeyEvent.Kind, hash: UInt64, key: UnsafeRawBufferPointer, _ now: Now) {
        var event = KeyEvent(.removed, id: KeyEvent.id(hash: hash, tenant: StoredKey.tenant(of: key)))
        if let item = store.peek(hash: hash, key: key, now: now), !item.isTombstone {
            event = KeyEvent(kind, item, now)
        }
        withSampler { $0.record(event) }
    }

    func addServedSlices(to sizes: inout [ContentScan.SliceSize]) {
        for slice in slices where serves(slice) {
            let row = store.row(slice).pointee
            sizes.append(ContentScan.SliceSize(slice: slice, items: Int(row.count), bytes: Int(row.bytes)))
        }
    }

    /// See `Shard.sample`.
    func sampleItems(of slice: Int, limit: Int, now: Now, _ visit: (ItemView, _ bytes: Int, _ isRead: Bool) -> Void) {
        store.sample(slice: slice, limit: limit, now: now, visit)
    }
}

extension ShardTable {
    /// The size at which the store evicts.
    package var limitBytes: Int { withShard(0) { $0.store.storeLimitBytes } }

    func capacity() -> StoreCapacity {
        var (served, stored) = (0, 0)
        withEach { shard in
            for local in shard.roles.involved {
                stored += 1
                if shard.services.epoch(local) > 0 { served += 1 }
            }
        }
        return StoreCapacity(
            storeStatistics(),
            limitBytes: limitBytes,
            diskBytes: disk?.configuration.fileBytes ?? 0,
            servedSlices: served,
            storedSlices: stored
        )
    }
}

extension KeyEvent {
    fileprivate init(_ kind: Kind, _ item: ItemView, _ now: Now) {
        self.init(kind, id: Self.id(hash: item.hash, tenant: item.tenant))
        bytes = UInt32(clamping: item.key.count + item.value.count + StoreCapacity.itemOverheadBytes)
        // A version begins with the time of its write, which gives the item's TTL.
        let age = kind == .hit ? (now.unixMilliseconds - min(now.unixMilliseconds, item.version >> 16)) / 1000 : 0
        expiry = item.expiry == 0 ? 0 : UInt32(clamping: UInt64(item.expiry) + age)
    }
}
