import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// Shared evictions.
//
// A node's store holds primaries and replicas together and evicts by itself, so the nodes of a slice would drift apart,
// and each handoff would lose the items that only the old primary had. They therefore report their evictions to each
// other, and evict together. The primary overrules a replica for an item that clients read, and sends it again.
//
// Reports are best effort. They remove only the exact version that they name, so no value gets stale. If one is lost,
// the next access hint for the item shows the replica that it lacks it, and it reports that.
//
// A node that is not in sync yet does not make its primary evict. It only reports what it lacks, once its resync is complete.
// It learns of the primary's evictions in its absence from `ChangedKeys`.

/// Reports a shard's evictions to the other nodes of its slices, and follows theirs.
struct SharedEvictions {
    private var missing = MissingItems()

    @inline(__always)
    var hasMissingItems: Bool { !missing.isEmpty }

    mutating func follow(_ placement: DesiredPlacement) { missing.keepSlices(where: placement.isOwner) }

    /// A primary has no node to fetch its missing items from.
    mutating func beginService(_ slice: ShardSlice) { _ = missing.take(slice.number) }

    // MARK: - Sending

    /// Reports the evictions since the last call.
    mutating func send(_ core: inout ShardCore, _ turn: inout Turn) {
        var batches = PeerBatches<InventoryEntry>()
        for eviction in core.store.takeEvictions() {
            let isKnown = eviction.version != Eviction.unknownVersion
            guard isKnown || core.configuration.rules.reportsHintedItems else { continue }
            let (slice, entry) = (
                core.slice(ofKey: eviction.hash), InventoryEntry(hash: eviction.hash, version: eviction.version)
            )
            let (roles, source) = (core.states.roles(slice.local), core.states.source(slice.local))
            if core.serves(slice.number) {
                Self.record(eviction, slice, &core)
                core.states.forEachListener(slice.local) { batches.add(entry, for: $0) }
            } else if roles.contains([.listed, .complete]) {
                batches.add(entry, for: source)
            } else if core.configuration.rules.reportsMissingItems {
                if roles.contains(.complete) {
                    batches.add(InventoryEntry(hash: eviction.hash, version: Eviction.unknownVersion), for: source)
                } else if core.placement.isOwner(slice.number), isKnown, !missing.add(eviction.hash) {
                    core.counters.evictionsDropped += 1
                }
            }
        }
        for (peer, items) in batches.all {
            if AccessReports.mayReport(to: peer, core.peers, turn) {
                Self.report(items, to: .peer(peer), &core, &turn)
            } else {
                core.counters.evictionsDropped += UInt64(items.count)
            }
        }
    }

    /// Reports a slice's `MissingItems`. It must follow the acknowledgement that ends the resync, on the same link.
    @inline(never)
    mutating func reportMissing(of slice: Int, to target: Turn.Target, _ core: inout ShardCore, _ turn: inout Turn) {
        let hashes = missing.take(slice).filter { !core.store.hasItem(hash: $0, now: turn.now) }
        Self.report(hashes.map { InventoryEntry(hash: $0, version: Eviction.unknownVersion) }, to: target, &core, &turn)
    }

    /// Reports the evictions since a slice's last write to a replica that has returned. If it has missed no write, it has
    /// pulled nothing that would remove those items.
    @inline(never)
    static func repeatEvictions(of slice: ShardSlice, to peer: PeerNumber, _ core: inout ShardCore, _ turn: inout Turn)
    {
        let evictions = core.changes.latestEvictions(slice.changes)
        report(evictions.map { InventoryEntry(hash: $0.hash, version: $0.version) }, to: .peer(peer), &core, &turn)
    }

    private static func report(
        _ items: [InventoryEntry],
        to target: Turn.Target,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        core.counters.evictionsSent += UInt64(items.count)
        for start in stride(from: 0, to: items.count, by: EvictionsFrame.countMax) {
            turn.send(to: target) { EvictionsFrame.append(items[start...].prefix(EvictionsFrame.countMax), to: &$0) }
        }
    }

    /// Records that a slice's primary has evicted an item, for the replicas that are away.
    private static func record(_ eviction: Eviction, _ slice: ShardSlice, _ core: inout ShardCore) {
        guard eviction.version != Eviction.unknownVersion, core.configuration.rules.resyncRepeatsEvictions else {
            return
        }
        core.changes.record(eviction, &slice.changes)
    }

    // MARK: - Receiving

    /// Follows or overrules another node's evictions, which are all in this shard's slices.
    static func receive(
        _ frame: EvictionsFrame,
        _ range: Range<Int>,
        from peer: PeerNumber,
        _ disk: inout ShardDisk,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        for index in range { core.store.prefetchPage(hash: frame[index].hash) }
        for index in range { core.store.prefetchIndex(hash: frame[index].hash) }
        for index in range { core.store.prefetchItem(hash: frame[index].hash) }
        for index in range {
            let eviction = Eviction(hash: frame[index].hash, version: frame[index].version)
            let slice = core.slice(ofKey: eviction.hash)
            var (isReplica, hasOthers) = (false, false)
            if core.serves(slice.number) {
                core.states.forEachListener(slice.local) {
                    if $0 == peer { isReplica = true } else { hasOthers = true }
                }
            }
            guard isReplica || core.states.source(slice.local) == peer else { continue }
            if eviction.version == Eviction.unknownVersion {
                if isReplica, core.store.hasReadItem(hash: eviction.hash, now: turn.now) {
                    restore(eviction.hash, at: peer, &disk, &core, &turn)
                }
                continue
            }
            let keepsRead = isReplica && core.configuration.rules.overrulesEvictions
            switch core.store.evict(eviction, keepsRead: keepsRead, isRecorded: hasOthers, now: turn.now) {
            case .absent: break
            case .evicted:
                core.counters.evictionsFollowed += 1
                if isReplica, !hasOthers { record(eviction, slice, &core) }
            case .kept: restore(eviction.hash, at: peer, &disk, &core, &turn)
            }
        }
    }

    /// Sends an item again to the replica that has evicted it.
    ///
    /// - Parameter records: nil unless it has waited for them.
    static func restore(
        _ hash: UInt64,
        at peer: PeerNumber,
        records: DiskBatch? = nil,
        _ disk: inout ShardDisk,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) {
        let (slice, now) = (core.slice(ofKey: hash), turn.now)
        guard !turn.isCongested(peer, limit: AccessReports.backlogBytesMax), !disk.repairs.repair(hash, &core, &turn),
            let stream = slice.state.streams.all.firstIndex(where: { $0.peer == peer && !$0.isResyncing })
        else {
            core.counters.evictionsDropped += 1
            return
        }
        let loaded = records?[hash].flatMap { core.store.item(in: $0, now: now) }
        if loaded == nil, let item = core.store.diskItem(hash: hash, now: now) {
            let isRequested = records == nil && disk.request([item], for: .restore(at: peer), core)
            if !isRequested { core.counters.evictionsDropped += 1 }
            return
        }
        core.counters.evictionsOverruled += 1
        slice.send(.snapshot, on: stream, &turn) { buffer in
            core.store.visit(hash: hash, now: now) { item in
                buffer.append(0)
                (loaded ?? item).append(to: &buffer)
            }
        }
    }
}
