import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

// Checks of the disk tier. With a healthy disk that has room, an eviction excuses no miss and no read times out.

/// What was last seen of a process in a run with the disk tier. A checkpoint resets the store's own counts.
struct TierWatch {
    /// Without those that have repeated another node's.
    var evictions: UInt64 = 0
    var sizeRefusals: UInt64 = 0
    var writtenBytes: UInt64 = 0
    /// Whether the tier was waiting for cluster version 3, or its file was crowded.
    var hadNoRoom = true
    var hasSeenThirdVersion = false
    var hasHadHit = false
    /// What its replication thread has received.
    var fetchedBytes = 0
}

extension World {
    var diskReadCount: Int { processes.reduce(0) { $0 + ($1.disk?.readCount ?? 0) } }
    var diskWrittenBytes: UInt64 { processes.reduce(0) { $0 + $1.tierWatch.writtenBytes } }

    /// Returns whether some node has evicted since the last call, and had a reason.
    @discardableResult
    func watchTiers() -> Bool {
        options.load.disk != nil && runningMembers.count { watchTier(of: $0) } > 0
    }

    /// If the node has evicted for a reason, whatever was written so far may be missing.
    @discardableResult
    func watchTier(of process: Process) -> Bool {
        guard let load = options.load.disk, process.gateway == nil else { return false }
        let (store, before) = (process.shards.storeStatistics(), process.tierWatch)
        var (watch, hasReason) = (before, true)
        var followed: UInt64 = 0
        process.shards.withEach { followed += $0.counters.evictionsFollowed }
        watch.evictions = store.evictions - min(store.evictions, followed)
        if let disk = process.disk?.disk, let statistics = diskStatistics(of: process) {
            let isCrowded = load.isCrowded(statistics)
            watch.hadNoRoom = isCrowded || (statistics.state == .waiting && process.control.clusterVersion < .third)
            (watch.sizeRefusals, watch.writtenBytes) = (statistics.sizeRefusals, statistics.writtenBytes)
            if process.control.clusterVersion >= .third { watch.hasSeenThirdVersion = true }
            if store.diskHits > 0 { watch.hasHadHit = true }
            if statistics.demotedBytes > 0, !watch.hasSeenThirdVersion {
                fail("VERSION: \(process.node.name) has moved items to its disk before cluster version 3")
            }
            hasReason =
                watch.hadNoRoom || before.hadNoRoom || watch.sizeRefusals > before.sizeRefusals
                || disk.contents.isDamaged || disk.hasTrouble(since: time)
        }
        process.tierWatch = watch
        guard watch.evictions > before.evictions else { return false }
        log(
            "\(process.node.name) has evicted \(watch.evictions - before.evictions)\(hasReason ? "" : " with room left")"
        )
        if hasReason { monitor.excusedUntil = time }
        return hasReason
    }

    /// Notes whether a worker has just answered a read with a miss because it could not wait for the disk.
    func noteLookupMisses(_ process: Process, _ thread: SimulatedThread) {
        let worker = process.workers[thread.index - 1]
        let statistics = worker.plane.bufferStatistics(thread.turn)
        let before = exchange(&worker.lookupMisses, with: (statistics.lookupTimeouts, statistics.lookupOverflows))
        guard before != worker.lookupMisses else { return }
        monitor.lookupMissedAt = time
        if statistics.lookupTimeouts > before.timeouts, !mayTimeOut(process) {
            fail("SLOW READ: a read has timed out at \(process.node.name), whose disk is fast")
        }
    }

    private func mayTimeOut(_ process: Process) -> Bool {
        let timeout = DataPlaneConfiguration().lookupMilliseconds
        let began = time - min(time, 2 * timeout * 1_000_000)
        return options.load.disk?.delayMillisecondsMax ?? 0 > timeout / 4 || process.resumedAt > began
            || process.disk?.disk.hasTrouble(since: began) == true
    }

    /// Lets the clients go on until a read has been served from a disk. Fails if none is.
    func awaitTierUse() {
        func isUsed() -> Bool { diskReadCount > 0 && processes.contains(where: \.tierWatch.hasHadHit) }
        guard !clients.isEmpty, !isUsed(), runningMembers.contains(where: { $0.disk != nil }),
            runningMembers.allSatisfy({ $0.control.clusterVersion >= .third })
        else { return }
        if options.load.disk?.demotesAfterMilliseconds == nil {
            // After joins, or with fewer replicas, the clients' items may fit into the memory.
            burst(count: runningMembers.count * options.load.memoryBytes / 8000, valueBytes: 8000)
            _ = countLostBurstItems()
        }
        if !run(atMostMilliseconds: 60_000, until: isUsed) { fail("UNUSED: no read has been served from a disk") }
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
            fail("reads of \(waitingBytes()) bytes wait for ever")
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
