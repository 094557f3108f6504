import CacheNode
import CacheStore
import ClusterCore

// Stops at which the data directory has room for only a part of the store.

extension World {
    /// The part is cut out at the next start. Nothing happens if the node has no saved store.
    func limitSavedStore(_ index: Int, percent: Int) {
        guard nodes[index].handoff == nil, let image = nodes[index].keptMemory?.checkpoint.image else { return }
        nodes[index].keptMemory?.bytesMax = image.segmentBytes * percent / 100
        log("\(nodes[index].name) had room for \(percent)% of its store")
    }

    func isServed(_ slice: Int, besides starting: Process) -> Bool {
        runningMembers.contains { process in
            process !== starting && context(process, at: time).mayServe
                && process.shards.withShard(process.shards.index(of: slice)) { $0.serves(slice) }
        }
    }
}

extension Scenario {
    /// Limits half of the saved stores. It has a generator of its own, so the other steps of a seed do not depend on it.
    func withPartialSaves(seed: UInt64) -> Scenario {
        var (scenario, random, isSaving) = (self, Xoshiro256(seed: seed ^ 0x7061_7274), false)
        scenario.steps = steps.flatMap { step -> [Step] in
            if case .saveOnStop = step { isSaving = true }
            guard isSaving, case .awaitEnd(let node, _) = step, Bool.random(using: &random) else { return [step] }
            return [step, .limitSavedStore(node, percent: Int.random(in: 10...100, using: &random))]
        }
        return scenario
    }
}
