import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// Shared evictions, from cluster version 2 on.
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

extension ShardPlane {
    /// Reports the evictions since the last call.
    mutating func sendEvictions(_ turn: inout Turn) {
        var batches: [(peer: PeerNumber, items: [InventoryEntry])] = []
        func note(_ eviction: Eviction, for peer: PeerNumber) {
            let item = InventoryEntry(hash: eviction.hash, version: eviction.version)
            if let index = batches.firstIndex(where: { $0.peer == peer }) {
                batches[index].items.append(item)
            } else {
                batches.append((peer, [item]))
            }
        }
        for eviction in store.takeEvictions() {
            if eviction.version == Eviction.unknownVersion, !configuration.rules.reportsHintedItems { continue }
            let local = Slice.index(of: eviction.hash) - slices.lowerBound
            if services.epoch(local) > 0 {
                recordEviction(eviction, local)
                accesses.forEachListener(local, states) { note(eviction, for: $0) }
            } else if roles.isInSync(local) {
                note(eviction, for: accesses.source(local))
            } else if !configuration.rules.reportsMissingItems {
                continue
            } else if roles.isComplete(local) {
                note(Eviction(hash: eviction.hash, version: Eviction.unknownVersion), for: accesses.source(local))
            } else if placement.isOwner(slices.lowerBound + local), eviction.version != Eviction.unknownVersion {
                noteMissing(eviction.hash)
            }
        }
        for (peer, items) in batches {
            guard peers[peer]?.isReachable == true, turn.backlog.bytes(for: peer) <= AccessReports.backlogBytesMax
            else {
                counters.evictionsDropped += UInt64(items.count)
                continue
            }
            report(items, to: .peer(peer), &turn)
        }
    }

    /// Reports a slice's `MissingItems`. It must follow the acknowledgement that ends the resync, on the same link.
    @inline(never)
    mutating func reportMissing(of slice: Int, to target: Turn.Target, _ turn: inout Turn) {
        let hashes = takeMissing(of: slice).filter { !store.hasItem(hash: $0, now: turn.now) }
        report(hashes.map { InventoryEntry(hash: $0, version: Eviction.unknownVersion) }, to: target, &turn)
    }

    /// Reports the evictions since a slice's last write to a replica that has returned. If it has missed no write, it has
    /// pulled nothing that would remove those items.
    @inline(never)
    mutating func repeatEvictions(of slice: Int, to peer: PeerNumber, _ turn: inout Turn) {
        let evictions = changes.latestEvictions(states[slice - slices.lowerBound].changes)
        report(evictions.map { InventoryEntry(hash: $0.hash, version: $0.version) }, to: .peer(peer), &turn)
    }

    private mutating func report(_ items: [InventoryEntry], to target: Turn.Target, _ turn: inout Turn) {
        counters.evictionsSent += UInt64(items.count)
        for start in stride(from: 0, to: items.count, by: EvictionsFrame.countMax) {
            turn.send(to: target) { EvictionsFrame.append(items[start...].prefix(EvictionsFrame.countMax), to: &$0) }
        }
    }

    /// Another node's evictions, all in this shard's slices.
    mutating func receive(_ frame: EvictionsFrame, _ range: Range<Int>, from peer: PeerNumber, _ turn: inout Turn) {
        for index in range { store.prefetchPage(hash: frame[index].hash) }
        for index in range { store.prefetchIndex(hash: frame[index].hash) }
        for index in range { store.prefetchItem(hash: frame[index].hash) }
        for index in range {
            let eviction = Eviction(hash: frame[index].hash, version: frame[index].version)
            let local = Slice.index(of: eviction.hash) - slices.lowerBound
            var (isReplica, hasOthers) = (false, false)
            if services.epoch(local) > 0 {
                accesses.forEachListener(local, states) { if $0 == peer { isReplica = true } else { hasOthers = true } }
            }
            guard isReplica || accesses.source(local) == peer else { continue }
            if eviction.version == Eviction.unknownVersion {
                if isReplica, store.hasReadItem(hash: eviction.hash, now: turn.now) {
                    restore(eviction.hash, at: peer, &turn)
                }
                continue
            }
            let keepsRead = isReplica && configuration.rules.overrulesEvictions
            switch store.evict(eviction, keepsRead: keepsRead, isRecorded: hasOthers, now: turn.now) {
            case .absent: break
            case .evicted:
                counters.evictionsFollowed += 1
                if isReplica, !hasOthers { recordEviction(eviction, local) }
            case .kept: restore(eviction.hash, at: peer, &turn)
            }
        }
    }

    /// Sends an item again to the replica that has evicted it.
    ///
    /// - Parameter records: nil unless it has waited for them.
    mutating func restore(_ hash: UInt64, at peer: PeerNumber, records: DiskBatch? = nil, _ turn: inout Turn) {
        let (slice, now) = (Slice.index(of: hash), turn.now)
        let local = slice - slices.lowerBound
        guard !turn.isCongested(peer, limit: AccessReports.backlogBytesMax), !repair(hash, &turn),
            let stream = states[local].streams.all.firstIndex(where: { $0.peer == peer && !$0.isResyncing })
        else {
            counters.evictionsDropped += 1
            return
        }
        let loaded = records?[hash].flatMap { store.item(in: $0, now: now) }
        if loaded == nil, let item = store.diskItem(hash: hash, now: now) {
            if records != nil || !request([item], for: .restore(at: peer)) { counters.evictionsDropped += 1 }
            return
        }
        counters.evictionsOverruled += 1
        emit(slice, stream: stream, kind: .snapshot, &turn) { buffer in
            store.visit(hash: hash, now: now) { item in
                buffer.append(0)
                (loaded ?? item).append(to: &buffer)
            }
        }
    }
}
