import CacheStore
import ClusterCore
import PeerProtocol

/// Passes a shard's requests to its `KeySampler`, for `MissCurve`. It samples only slices that this node serves.
struct ShardSampling: ~Copyable {
    var sampler = KeySampler()

    /// Counts a read that this node has answered.
    @inline(__always)
    mutating func didRead(
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        isHit: Bool,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) {
        if !isHit {
            sampler.countMiss()
        } else if turn.completesHitStep() {
            sampler.countHitStep()
        }
        if sampler.share.contains(hash) { sampleRead(hash: hash, key: key, isHit: isHit, core, turn.now) }
    }

    /// Notes a request that the store has applied. Some of those are reads too.
    @inline(__always)
    mutating func didWrite(
        _ frame: RequestFrame,
        hash: UInt64,
        _ outcome: Outcome,
        _ change: Change,
        _ core: borrowing ShardCore,
        _ turn: inout Turn
    ) {
        if frame.verb == .getAndTouch || frame.verb == .metaGet {
            let isHit = if case .miss = outcome { false } else { change != .stored }
            didRead(hash: hash, key: frame.key, isHit: isHit, core, &turn)
        }
        guard sampler.share.contains(hash) else { return }
        switch change {
        case .stored: sample(.stored, hash: hash, key: frame.key, core, turn.now)
        // A larger cache may have the item that a delete has not found.
        case .none where frame.verb != .delete: break
        case .none, .altered, .removed: sample(.touched, hash: hash, key: frame.key, core, turn.now)
        }
    }

    mutating func didFlush(_ flush: SliceFlush) {
        sampler.record(KeySamples.Flush(tenant: flush.tenant, time: flush.deadline.map { UInt32($0 / 1000) }))
    }

    /// Samples the hits that a replica has answered and reported.
    mutating func sampleReplicaReads(_ frame: AccessesFrame, _ range: Range<Int>, _ core: borrowing ShardCore, now: Now)
    {
        for index in range {
            guard sampler.share.contains(frame[index]), core.serves(Slice.index(of: frame[index])) else { continue }
            var event: KeyEvent?
            core.store.visit(hash: frame[index], now: now) { item in
                if !item.isTombstone { event = KeyEvent(.hit, item, in: core.store.reservation(of: item.key), now) }
            }
            if let event { sampler.record(event) }
        }
    }

    @inline(never)
    private mutating func sampleRead(
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        isHit: Bool,
        _ core: borrowing ShardCore,
        _ now: Now
    ) {
        let id = KeyEvent.id(hash: hash, tenant: StoredKey.tenant(of: key))
        guard core.serves(Slice.index(of: hash)), !sampler.repeatRead(id, isHit: isHit) else { return }
        if isHit { return sample(.hit, hash: hash, key: key, core, now) }
        sampler.record(KeyEvent(.miss, id: id, reservation: core.store.reservation(of: key)))
    }

    /// Records an event for the key's item, or a removal if it has none.
    @inline(never)
    private mutating func sample(
        _ kind: KeyEvent.Kind,
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        _ core: borrowing ShardCore,
        _ now: Now
    ) {
        let (id, number) = (KeyEvent.id(hash: hash, tenant: StoredKey.tenant(of: key)), core.store.reservation(of: key))
        let event = core.store.peekItem(hash: hash, key: key, now: now).map { KeyEvent(kind, $0, in: number, now) }
        sampler.record(event ?? KeyEvent(.removed, id: id, reservation: number))
    }
}

extension KeyEvent {
    fileprivate init(_ kind: Kind, _ item: ItemView, in reservation: Int, _ now: Now) {
        self.init(kind, id: Self.id(hash: item.hash, tenant: item.tenant), reservation: reservation)
        bytes = UInt32(clamping: item.key.count + item.value.count + StoreCapacity.itemOverheadBytes)
        prefix = MiniatureCache.prefix(of: item.key)
        // A version begins with the time of its write, which gives the item's TTL.
        let age = kind == .hit ? (now.unixMilliseconds - min(now.unixMilliseconds, item.version >> 16)) / 1000 : 0
        expiry = item.expiry == 0 ? 0 : UInt32(clamping: UInt64(item.expiry) + age)
    }
}
