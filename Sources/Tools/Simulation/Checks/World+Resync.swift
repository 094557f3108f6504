import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

// Checks of how slices move, and of what full replicas keep.

extension World {
    /// Runs for so long. Fails if more resync data waits for a node than its window allows.
    func watchResync(milliseconds: UInt64) {
        var peakBytes = 0
        _ = run(atMostMilliseconds: milliseconds) {
            for process in runningMembers { peakBytes = max(peakBytes, queuedResyncBytes(for: process)) }
            return false
        }
        log("at most \(peakBytes) bytes of resync data were queued for a node")
        let window = runningMembers.map { $0.control.configuration.replication.resyncWindowBytes.upperBound }.max() ?? 0
        // The last part may exceed the window, and offers are outside it.
        if peakBytes > 2 * window { fail("BACKLOG: \(peakBytes) bytes of resync data, with a window of \(window)") }
    }

    private func queuedResyncBytes(for process: Process) -> Int {
        let thread = process.replicationThread
        return thread.links.values.reduce(0) {
            $0 + unsentBytes(toward: isOpener($1, process, thread) ? $1.atOpener : $1.atAcceptor)
        }
    }

    /// Lets the clients pause. Fails if the replicas lack more than a hundredth of their primaries' items then.
    /// Items below the given read frequencies are ignored. With `index`, only that node's replicas count.
    func compareReplicas(at index: Int? = nil, primaryFrequencyMin: Int = 0, replicaFrequencyMin: Int = 0) {
        finishWorkload()
        run(milliseconds: 500)
        var (total, missing) = (0, 0)
        for process in runningMembers {
            var served: [(slice: Int, replicas: [PeerNumber])] = []
            process.shards.withEach { shard in
                shard.servedSlices { slice, _ in served.append((slice, shard.replicas(of: slice) ?? [])) }
            }
            for (slice, replicas) in served {
                let items = hashes(of: slice, at: process, frequencyMin: primaryFrequencyMin)
                for replica in replicas {
                    let id = process.control.topology.peer(replica)?.nodeGeneration.node
                    guard let other = runningMembers.first(where: { $0.node.id == id }) else { continue }
                    guard index == nil || other.node.index == index else { continue }
                    total += items.count
                    missing += items.subtracting(hashes(of: slice, at: other, frequencyMin: replicaFrequencyMin)).count
                }
            }
        }
        log("the replicas lack \(missing) of \(total) items")
        if missing * 100 > total { fail("UNEQUAL REPLICAS: they lack \(missing) of \(total) items") }
        startWorkload()
    }

    /// Fails if more than a hundredth of a node's items are at no other node.
    func compareSurplus(at index: Int) {
        guard let process = nodes[index].process else { return }
        let others = runningMembers.filter { $0 !== process }
        var (total, surplus) = (0, 0)
        for slice in 0..<Slice.count {
            let items = hashes(of: slice, at: process, frequencyMin: 0)
            total += items.count
            surplus += others.reduce(items) { $0.subtracting(hashes(of: slice, at: $1, frequencyMin: 0)) }.count
        }
        log("\(surplus) of \(total) items of \(process.node.name) are nowhere else")
        if surplus * 100 > total { fail("UNEQUAL REPLICAS: \(surplus) of \(total) items are nowhere else") }
    }

    func itemHashes(at process: Process) -> Set<UInt64> {
        Set((0..<Slice.count).flatMap { hashes(of: $0, at: process, frequencyMin: 0) })
    }

    private func hashes(of slice: Int, at process: Process, frequencyMin: Int) -> Set<UInt64> {
        var hashes: Set<UInt64> = []
        process.shards.withShard(process.shards.index(of: slice)) { shard in
            _ = shard.store.scan(slice: slice, from: 0, now: now(process)) { item in
                if !item.isTombstone, item.frequency >= frequencyMin { hashes.insert(item.hash) }
                return true
            }
        }
        return hashes
    }
}
