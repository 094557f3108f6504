import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

// Checks of the disk tier. With a healthy disk that has room, an eviction excuses no miss and no read times out.

/// What was last seen of a process in a run with the disk tier. A checkpoint resets the store's own counts.
struct TierWatch {
    /// Evictions whose reason has not been checked yet. `isLost`: the item had a stub without a record.
    var evictions: [(hash: UInt64, time: UInt64, isLost: Bool, hadCopy: Bool)] = []
    var sizeRefusals: UInt64 = 0
    var writtenBytes: UInt64 = 0
    /// Whether its file was crowded.
    var hadNoRoom = true
    var hasHadHit = false
    /// What its replication thread has received.
    var fetchedBytes = 0
}

extension World {
    var diskReadCount: Int { processes.reduce(0) { $0 + ($1.disk?.readCount ?? 0) } }
    var diskWrittenBytes: UInt64 { processes.reduce(0) { $0 + $1.tierWatch.writtenBytes } }

    /// Begins to record the evictions of a new process.
    ///
    /// - Parameter kept: a store of which not all items have fitted into this one.
    func observeEvictions(at process: Process, leftOutOf kept: KeptMemory?) {
        for hash in kept?.hashes.subtracting(itemHashes(at: process)) ?? [] {
            // What was not saved must come back from the primary, if there is one.
            if kept?.bytesMax != nil, isServed(Slice.index(of: hash), besides: process) { continue }
            losses.noteEviction(of: hash, .evicted, at: time)
        }
        process.shards.withEach { shard in
            shard.store.observeEvictions { [unowned self, unowned process] hash, lostVersion in
                monitor.hasEvicted = true
                removalCheck.noteEviction(of: hash, at: time)
                watch.noteEviction(of: hash, lostVersion: lostVersion, at: process)
                guard process.disk != nil else { return losses.noteEviction(of: hash, .evicted, at: time) }
                let hadCopy = process.disk?.disk.hasHadFault == true && hasHealthyCopy(of: hash, for: process)
                process.tierWatch.evictions.append((hash, time, lostVersion != nil, hadCopy))
            }
        }
    }

    /// Whether another in-sync node has the item, and the process should fetch it. P3 does not cover a second failing disk.
    private func hasHealthyCopy(of hash: UInt64, for process: Process) -> Bool {
        let slice = Slice.index(of: hash)
        return !options.isUnrepaired
            && runningMembers.contains { other in
                other !== process && other.disk?.disk.hasTrouble(since: time) != true
                    && process.control.cluster.isInSync(other.control.topology.ownNodeGeneration, in: slice)
                    && other.shards.withShard(other.shards.index(of: slice)) { shard in
                        shard.store.hasItem(hash: hash, now: now(other))
                            && shard.store.lostItem(hash: hash, now: now(other)) == nil
                    }
            }
    }

    /// Brings `losses` up to date.
    func watchEvictions() {
        for process in runningMembers where !process.tierWatch.evictions.isEmpty { watchTier(of: process) }
    }

    /// The evictions of a node with a disk excuse misses only if it had a reason for them.
    func watchTier(of process: Process) {
        guard let load = options.load.disk, let disk = process.disk?.disk, let statistics = diskStatistics(of: process)
        else { return }
        let before = process.tierWatch
        var watch = before
        watch.evictions = []
        watch.hadNoRoom = load.isCrowded(statistics)
        (watch.sizeRefusals, watch.writtenBytes) = (statistics.sizeRefusals, statistics.writtenBytes)
        if !watch.hasHadHit { watch.hasHadHit = process.shards.storeStatistics().diskHits > 0 }
        process.tierWatch = watch
        if load.isCrowded(statistics), statistics.fullRefusals > 0 { disk.hasOverflowed = true }
        guard !before.evictions.isEmpty else { return }
        let isFull = watch.hadNoRoom || before.hadNoRoom || watch.sizeRefusals > before.sizeRefusals
        let isFaulty = disk.contents.isDamaged || disk.hasTrouble(since: time)
        log("\(process.node.name) has evicted \(before.evictions.count)\(isFull || isFaulty ? "" : " with room left")")
        // A lost item is evicted only when the search for a copy has ended, which may be long after the cause.
        for (hash, time, isLost, hadCopy) in before.evictions {
            if isFull || isLost && disk.hasOverflowed && !hadCopy {
                losses.noteEviction(of: hash, .evicted, at: time)
            } else if !hadCopy, isFaulty || isLost && disk.hasHadFault {
                losses.noteEviction(of: hash, .lostOnDisk, at: time)
            }
        }
    }

    /// Whether a read has timed out since then on the disk of a node that has items of the slice.
    func hasDiskTimedOut(_ slice: Int, since start: UInt64) -> Bool {
        options.load.disk != nil
            && runningMembers.contains { process in
                guard
                    process.shards.withShard(process.shards.index(of: slice), { $0.serves(slice) || $0.isEqual(slice) })
                else { return false }
                watchFalseMisses(at: process)
                return process.diskTimeouts.hasRisen(since: start)
            }
    }

    func mayTimeOut(_ process: Process) -> Bool {
        let timeout = DataPlaneConfiguration().lookupMilliseconds
        let began = time - min(time, 2 * timeout * 1_000_000)
        return options.load.disk?.delayMillisecondsMax ?? 0 > timeout / 4 || process.resumedAt > began
            || process.disk?.disk.hasTrouble(since: began) == true
    }

    /// Lets the clients go on until a read has been served from a disk. Fails if none is.
    func awaitTierUse() {
        func isUsed() -> Bool { diskReadCount > 0 && processes.contains(where: \.tierWatch.hasHadHit) }
        guard !clients.isEmpty, !isUsed(), runningMembers.contains(where: { $0.disk != nil }) else { return }
        if options.load.disk?.demotesAfterMilliseconds == nil {
            // After joins, or with fewer replicas, the clients' items may fit into the memory.
            burst(count: runningMembers.count * options.load.memoryBytes / 8000, valueBytes: 8000)
            readBursts(keysPerGet: 1)
        }
        if !run(atMostMilliseconds: 60_000, until: isUsed) {
            fail(.setUp, "UNUSED: no read has been served from a disk")
        }
    }

    /// Fails if a read still waits when the clients have ended.
    func checkLookups() {
        guard options.load.disk != nil else { return }
        func waitingBytes() -> Int {
            runningMembers.flatMap { zip($0.workers, $0.threads.dropFirst()) }.reduce(0) {
                $0 + $1.0.plane.bufferStatistics($1.1.turn).pendingLookupBytes
            }
        }
        if !run(atMostMilliseconds: 2 * DataPlaneConfiguration().lookupMilliseconds, until: { waitingBytes() == 0 }) {
            fail(.liveness, "reads of \(waitingBytes()) bytes wait for ever")
        }
    }

    /// Fails unless the node has started from its disk alone, and has fetched less than a tenth of its bytes since.
    func expectRecovered(_ index: Int) {
        guard let process = nodes[index].process, diskStatistics(of: process)?.start == .recovered else {
            return fail("REFETCHED: \(nodes[index].name) has not recovered its disk")
        }
        let store = process.shards.storeStatistics()
        let text =
            "\(process.node.name) has fetched \(process.tierWatch.fetchedBytes) of \(store.bytes + store.diskBytes) bytes"
        if process.tierWatch.fetchedBytes * 10 < store.bytes + store.diskBytes {
            log(text)
        } else {
            fail("REFETCHED: " + text)
        }
    }
}
