import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The repair of items that a disk has lost, from cluster version 4 on.
//
// Problem. An eviction would spread to the healthy replicas. Dropping the item silently is no better: `add` would grant a
// lock that is held, and the next inventory would delete the other copies.
//
// Idea. The item keeps its stub, so the node still knows its hash and version, and fetches that version from another node of
// the slice. Requests for the key wait meanwhile. A copy replaces only the stub of its own version, so responses may come
// late, twice or never. The slice stays where it is; moving slices off a disk that keeps failing is the quarantine's job.

extension ShardPlane {
    /// A replica that has been dropped for being late still has the item, but is asked only so often.
    private static var attemptsAtDroppedReplicas: Int { 10 }

    // MARK: - The node that has lost an item

    /// Asks another node for the item of a hash, if that is lost. Returns whether it was.
    @inline(never)
    @discardableResult
    mutating func repair(_ hash: UInt64, _ turn: inout Turn) -> Bool {
        let (local, now) = (Slice.index(of: hash) - slices.lowerBound, turn.now)
        let lost = store.lostItem(hash: hash, now: now)
        guard let item = lost, !evictIfLastCopy(item, now: now), case let sources = sources(of: item), !sources.isEmpty
        else {
            withDiskJobs { $0.repairs.end(hash) }
            return lost != nil
        }
        withDiskJobs { $0.repairs.begin(item) }
        // A replica would deny having a write that is still on its way.
        guard let repair = diskJobs.repairs[item], repair.dueAt <= now.instant,
            item.version < replies.oldestVersion(local)
        else { return true }
        withDiskJobs { $0.repairs.noteRequest(hash, now: now.instant) }
        let (peer, stream) = sources[repair.attempts % sources.count]
        guard let stream else { return true }
        let request = RepairFrame(.request, stream: stream, InventoryEntry(hash: hash, version: item.version))
        turn.send(to: .peer(peer)) { request.append(to: &$0) }
        return true
    }

    /// A primary evicts a lost item once no replica is left to ask. Returns whether it did.
    @discardableResult
    mutating func evictIfLastCopy(_ item: LostItem, now: Now) -> Bool {
        guard decidesContent(of: Slice.index(of: item.hash)), sources(of: item).isEmpty else { return false }
        store.evict(item, followsPeer: false, now: now)
        return true
    }

    /// Repeats requests, and repairs what the sweep has found. A disk that is behind would lose one item for each.
    @inline(never)
    mutating func advanceRepairs(_ turn: inout Turn) {
        for hash in diskJobs.repairs.dueHashes(now: turn.now.instant) { repair(hash, &turn) }
        while diskJobs.repairs.hasRoomForBackground, let hash = store.takeLostHash() {
            if store.disk?.keepsUp == true, configuration.rules.repairsInBackground {
                repair(hash, &turn)
            } else if let item = store.lostItem(hash: hash, now: turn.now) {
                evictIfLastCopy(item, now: turn.now)
            }
        }
    }

    /// Whether this node serves the slice, or prepares to.
    private func decidesContent(of slice: Int) -> Bool {
        serves(slice) || !states[slice - slices.lowerBound].streams.all.isEmpty
    }

    /// The nodes that may have the item. An in-sync replica without a stream is waited for, until it has one or is dropped.
    private func sources(of item: LostItem) -> [(peer: PeerNumber, stream: UInt64?)] {
        guard store.repairsLostItems else { return [] }
        let slice = Slice.index(of: item.hash)
        let (state, repair) = (states + (slice - slices.lowerBound), diskJobs.repairs[item])
        guard decidesContent(of: slice) else {
            guard let source = state.pointee.source, source.resync == nil else { return [] }
            return [(source.peer, source.id)]
        }
        let (awaited, streams) = (state.pointee.awaitedReplicas, state.pointee.streams.all)
        var sources: [(peer: PeerNumber, stream: UInt64?)] = []
        for replica in awaited {
            sources.append((peers[slot: replica].number, streams.first { $0.replica == replica }?.id))
        }
        if repair?.attempts ?? 0 < Self.attemptsAtDroppedReplicas {
            for stream in streams where !stream.isResyncing && !awaited.contains(stream.replica) {
                sources.append((stream.peer, stream.id))
            }
        }
        return sources.filter { repair?.lacking.contains($0.peer) != true }
    }

    // MARK: - Frames

    /// - Parameter records: nil unless a request has waited for them.
    mutating func receive(_ frame: RepairFrame, from peer: PeerNumber, records: DiskBatch? = nil, _ turn: inout Turn) {
        let (hash, slice, now) = (frame.wanted.hash, Slice.index(of: frame.wanted.hash), turn.now)
        let (state, isPrimary) = (states + (slice - slices.lowerBound), decidesContent(of: slice))
        // Another branch of the log may have given the version to a different value.
        guard
            isPrimary
                ? state.pointee.streams.index(of: frame.stream, to: peer) != nil
                : state.pointee.follows(frame.stream, of: peer, peers.nodeGeneration(of: peer))
        else { return }
        if frame.step == .request { return supply(frame, to: peer, isPrimary: isPrimary, records: records, &turn) }
        guard let lost = store.lostItem(hash: hash, now: now), lost.version == frame.wanted.version else { return }
        if let item = frame.item {
            if KeyHash.hash(item.key) == hash { store.repair(item.view(hash: hash), now: now) }
        } else if isPrimary {
            withDiskJobs { $0.repairs.noteLacking(lost, at: peer) }
        } else {
            store.evict(lost, followsPeer: true, now: now)
        }
        repair(hash, &turn)
    }

    private mutating func supply(
        _ frame: RepairFrame,
        to peer: PeerNumber,
        isPrimary: Bool,
        records: DiskBatch?,
        _ turn: inout Turn
    ) {
        let (wanted, now) = (frame.wanted, turn.now)
        if turn.isCongested(peer, limit: AccessReports.backlogBytesMax) { return }
        if isPrimary, repair(wanted.hash, &turn) { return }
        let loaded = records?[wanted.hash].flatMap { store.item(in: $0, now: now) }
        if loaded == nil, let item = store.diskItem(hash: wanted.hash, now: now), item.version == wanted.version {
            if records == nil { request([item], for: .repair(frame, from: peer)) }
            return
        }
        var (found, hasChanged) = (nil as ItemView?, false)
        store.visit(hash: wanted.hash, now: now) { item in
            if item.version == wanted.version, !item.isTombstone { found = item.isOnDisk ? loaded : item }
            if item.version > wanted.version { hasChanged = true }
        }
        // The stream brings that change, which may build on the stub.
        if found == nil, isPrimary, hasChanged { return }
        let response = RepairFrame(found == nil ? .lacking : .found, stream: frame.stream, wanted)
        turn.send(to: .peer(peer)) { buffer in response.append(to: &buffer) { found?.append(to: &$0) } }
    }
}
