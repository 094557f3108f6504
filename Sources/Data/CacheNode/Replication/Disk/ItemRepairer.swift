import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The repair of items that a disk has lost.
//
// Problem. An eviction would spread to the healthy replicas. Dropping the item silently is no better: `add` would grant a
// lock that is held, and the next inventory would delete the other copies.
//
// Idea. The item keeps its stub, so the node still knows its hash and version, and fetches that version from another node of
// the slice. Requests for the key wait meanwhile. A copy replaces only the stub of its own version, so responses may come
// late, twice or never. The slice stays where it is; moving slices off a disk that keeps failing is the quarantine's job.
// A replica that is away may return with the item, so the stub stays until a request needs a decision.

/// Fetches a shard's lost items from other nodes, and supplies theirs.
struct ItemRepairer {
    /// A replica that has been dropped for being late still has the item, and one that resyncs may. They are asked only so
    /// often on one stream.
    private static var attemptsOutOfSync: Int { 10 }
    /// A replica counts as failed after this long without a link. Those of a process that starts may be replaced once.
    private static var failedMilliseconds: UInt64 { 100 }
    /// Replicas that stop or are quarantined are asked so often. Their disks may be the reason.
    private static var attemptsWithoutStream: Int { 3 }

    private var repairs = ItemRepairs()
    /// The branch of the log that all items belong to; nil while that is unknown, and after a checkpoint. Within a branch a
    /// version has one value, so it takes the place of the stream for a replica that has none.
    var branch: UInt64?

    var isIdle: Bool { repairs.isEmpty }

    // MARK: - The node that has lost an item

    /// Handles a record that cannot be read. Its item is repaired if another node may have it, and else evicted. Where
    /// the cluster has no repairs, a replica does not make its primary evict too, but asks for the item.
    ///
    /// - Returns: whether its reads miss from now on. They do not if the record was merely outdated.
    func discard(unreadable item: DiskItem, _ core: inout ShardCore, now: Now) -> Bool {
        let (slice, wasOnDisk) = (core.slice(ofKey: item.hash), core.store.isOnDisk(hash: item.hash, now: now))
        let isServed = core.serves(slice.number)
        core.store.discard(unreadable: item, isMissing: !isServed && slice.view.isInSync && slice.isComplete, now: now)
        if let lost = core.store.lostItem(hash: item.hash, now: now) {
            evictIfLastCopy(lost, isNeeded: false, &core, now: now)
        }
        return isServed && wasOnDisk && !core.store.isOnDisk(hash: item.hash, now: now)
    }

    /// Asks another node for the item of a hash that a request or a resync needs, if that is lost. Returns whether it was.
    @discardableResult
    mutating func repair(_ hash: UInt64, _ core: inout ShardCore, _ turn: inout Turn) -> Bool {
        fetch(hash, isNeeded: true, &core, &turn)
    }

    /// Takes the next step of a repair. Returns whether the item was lost.
    @inline(never)
    @discardableResult
    private mutating func fetch(_ hash: UInt64, isNeeded: Bool, _ core: inout ShardCore, _ turn: inout Turn) -> Bool {
        let now = turn.now
        let lost = core.store.lostItem(hash: hash, now: now)
        guard let item = lost, case let isNeeded = isNeeded || repairs[item]?.isNeeded == true,
            !evictIfLastCopy(item, isNeeded: isNeeded, &core, now: now), case let sources = sources(of: item, core),
            !sources.isEmpty || (isNeeded && Self.decidesContent(of: core.slice(ofKey: hash)))
        else {
            repairs.end(hash)
            return lost != nil
        }
        repairs.begin(item, isNeeded: isNeeded)
        if sources.isEmpty {
            askWithoutStream(for: item, core, &turn)
            return true
        }
        // A replica would deny having a write that is still on its way.
        let oldestPending = core.slice(ofKey: hash).answers.first?.version ?? .max
        guard let repair = repairs[item], repair.dueAt <= now.instant, item.version < oldestPending else { return true }
        let (peer, stream) = sources[repair.attempts % sources.count]
        repairs.noteRequest(hash, on: stream, now: now.instant)
        guard let stream else { return true }
        let request = RepairFrame(.request, stream: stream, InventoryEntry(hash: hash, version: item.version))
        turn.send(to: .peer(peer)) { request.append(to: &$0) }
        return true
    }

    /// Has the next tick ask for an item that a listing will need, if there is room.
    mutating func beginInBackground(_ item: LostItem) {
        if repairs.hasRoomForBackground { repairs.begin(item, isNeeded: true) }
    }

    /// Repeats requests, and repairs what the sweep has found. A disk that is behind would lose one item for each.
    @inline(never)
    mutating func advance(_ core: inout ShardCore, _ turn: inout Turn) {
        for hash in repairs.dueHashes(now: turn.now.instant) { fetch(hash, isNeeded: false, &core, &turn) }
        while repairs.hasRoomForBackground, let hash = core.store.takeLostHash() {
            if core.store.disk?.keepsUp == true, core.configuration.rules.repairsInBackground {
                fetch(hash, isNeeded: false, &core, &turn)
            } else if let item = core.store.lostItem(hash: hash, now: turn.now) {
                evictIfLastCopy(item, isNeeded: false, &core, now: turn.now)
            }
        }
    }

    /// Evicts the lost item of a hash if only an absent replica may have it.
    func stopAwaitingReplica(for hash: UInt64, _ core: inout ShardCore, now: Now) {
        guard let item = core.store.lostItem(hash: hash, now: now), hasNobodyToAsk(for: item, core),
            streamlessSources(of: item, core, now: now.instant).isEmpty
        else { return }
        core.store.evict(item, followsPeer: false, now: now)
    }

    /// The replicas that stop or are quarantined, and may still supply the item. They have no stream, but keep their items.
    private func streamlessSources(of item: LostItem, _ core: borrowing ShardCore, now: Instant) -> [PeerNumber] {
        guard core.configuration.rules.repairsLostItems, let branch else { return [] }
        let repair = repairs[item]
        if let repair, repair.requests[branch] ?? 0 >= Self.attemptsWithoutStream, repair.dueAt <= now { return [] }
        let (peers, placement) = (core.peers, core.placement)
        return peers.members.filter { $1.isStopping && $1.isReachable }.keys.sorted().filter { peer in
            repair?.lacking.contains(peer) != true && placement.hasOtherOwner(Slice.index(of: item.hash)) { $0 == peer }
        }
    }

    private mutating func askWithoutStream(for item: LostItem, _ core: borrowing ShardCore, _ turn: inout Turn) {
        let (sources, now) = (streamlessSources(of: item, core, now: turn.now.instant), turn.now.instant)
        guard let branch, !sources.isEmpty, let repair = repairs[item], repair.dueAt <= now else { return }
        repairs.noteRequest(item.hash, on: branch, now: now)
        let request = RepairFrame(.request, stream: branch, InventoryEntry(hash: item.hash, version: item.version))
        for peer in sources { turn.send(to: .peer(peer)) { request.append(to: &$0) } }
    }

    /// A primary evicts a lost item once no replica is left to ask or to wait for. Returns whether it did.
    @discardableResult
    private func evictIfLastCopy(_ item: LostItem, isNeeded: Bool, _ core: inout ShardCore, now: Now) -> Bool {
        guard hasNobodyToAsk(for: item, core), !awaitsAbsentReplica(item, isNeeded: isNeeded, core, now: now.instant)
        else { return false }
        core.store.evict(item, followsPeer: false, now: now)
        return true
    }

    private func hasNobodyToAsk(for item: LostItem, _ core: borrowing ShardCore) -> Bool {
        Self.decidesContent(of: core.slice(ofKey: item.hash)) && sources(of: item, core).isEmpty
    }

    /// Whether the ring names a replica that has not denied having the item. A request waits for it only during a restart,
    /// or while it is being asked.
    private func awaitsAbsentReplica(
        _ item: LostItem,
        isNeeded: Bool,
        _ core: borrowing ShardCore,
        now: Instant
    ) -> Bool {
        guard core.store.repairsLostItems, core.configuration.rules.repairsAwaitAbsentReplicas else { return false }
        if isNeeded, !streamlessSources(of: item, core, now: now).isEmpty { return true }
        if isNeeded, now >= core.peers.restartAwaitedUntil { return false }
        let (repair, peers) = (repairs[item], core.peers)
        // A replica that is back, and has been asked in vain, is not asked again.
        let asked = core.slice(ofKey: item.hash).state.streams.all.filter {
            repair?.requests[$0.id] ?? 0 >= Self.attemptsOutOfSync
        }
        let lacking = (repair?.lacking ?? []) + asked.map(\.peer)
        return core.placement.hasOtherOwner(Slice.index(of: item.hash)) {
            if isNeeded, peers[$0]?.isQuarantined == true { return false }
            let failedAt = peers[$0].flatMap { $0.hasFailed ? $0.unreachableSince : nil } ?? now
            return !lacking.contains($0) && !(isNeeded && now.milliseconds(since: failedAt) >= Self.failedMilliseconds)
        }
    }

    /// Whether this node serves the slice, or prepares to.
    private static func decidesContent(of slice: ShardSlice) -> Bool {
        slice.servingEpoch > 0 || !slice.state.streams.all.isEmpty
    }

    /// The nodes that may have the item. An in-sync replica without a stream is waited for, until it has one or is dropped.
    private func sources(of item: LostItem, _ core: borrowing ShardCore) -> [(peer: PeerNumber, stream: UInt64?)] {
        guard core.store.repairsLostItems else { return [] }
        let (slice, repair) = (core.slice(ofKey: item.hash), repairs[item])
        guard Self.decidesContent(of: slice) else {
            guard let source = slice.state.source, source.resync == nil else { return [] }
            return [(source.peer, source.id)]
        }
        let (awaited, streams) = (slice.awaitedReplicas, slice.state.streams.all)
        var sources: [(peer: PeerNumber, stream: UInt64?)] = []
        for replica in awaited {
            sources.append((core.peers[slot: replica].number, streams.first { $0.replica == replica }?.id))
        }
        for stream in streams where !awaited.contains(stream.replica) {
            if repair?.requests[stream.id] ?? 0 < Self.attemptsOutOfSync { sources.append((stream.peer, stream.id)) }
        }
        return sources.filter { repair?.lacking.contains($0.peer) != true }
    }

    // MARK: - Frames

    /// Handles a request or a response. Returns the item whose record has to be read before a request can be answered.
    mutating func receive(
        _ frame: RepairFrame,
        from peer: PeerNumber,
        records: DiskBatch?,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> DiskItem? {
        let (hash, slice, now) = (frame.wanted.hash, core.slice(ofKey: frame.wanted.hash), turn.now)
        let isPrimary = Self.decidesContent(of: slice)
        // Another branch of the log may have given the version to a different value.
        let hasStream =
            isPrimary ? slice.stream(frame.stream, to: peer) != nil : slice.follows(frame.stream, of: peer, core.peers)
        guard hasStream || (frame.stream == branch && isPrimary != (frame.step == .request)) else { return nil }
        if frame.step == .request {
            return supply(frame, to: peer, isPrimary: isPrimary, records: records, &core, &turn)
        }
        guard let lost = core.store.lostItem(hash: hash, now: now), lost.version == frame.wanted.version else {
            return nil
        }
        if let item = frame.item {
            if KeyHash.hash(item.key) == hash { core.store.repair(item.view(hash: hash), now: now) }
        } else if isPrimary {
            repairs.noteLacking(lost, at: peer)
        } else {
            core.store.evict(lost, followsPeer: true, now: now)
        }
        fetch(hash, isNeeded: false, &core, &turn)
        return nil
    }

    private mutating func supply(
        _ frame: RepairFrame,
        to peer: PeerNumber,
        isPrimary: Bool,
        records: DiskBatch?,
        _ core: inout ShardCore,
        _ turn: inout Turn
    ) -> DiskItem? {
        let (wanted, now) = (frame.wanted, turn.now)
        if turn.isCongested(peer, limit: AccessReports.backlogBytesMax) { return nil }
        if isPrimary, repair(wanted.hash, &core, &turn) { return nil }
        let loaded = records?[wanted.hash].flatMap { core.store.item(in: $0, now: now) }
        if loaded == nil, let item = core.store.diskItem(hash: wanted.hash, now: now), item.version == wanted.version {
            return item
        }
        var (found, hasChanged) = (nil as ItemView?, false)
        core.store.visit(hash: wanted.hash, now: now) { item in
            if item.version == wanted.version, !item.isTombstone { found = item.isOnDisk ? loaded : item }
            if item.version > wanted.version { hasChanged = true }
        }
        // The stream brings that change, which may build on the stub.
        if found == nil, isPrimary, hasChanged { return nil }
        let response = RepairFrame(found == nil ? .lacking : .found, stream: frame.stream, wanted)
        turn.send(to: .peer(peer)) { buffer in response.append(to: &buffer) { found?.append(to: &$0) } }
        return nil
    }
}
