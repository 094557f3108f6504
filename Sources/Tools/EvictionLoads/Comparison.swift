/// The misses of one load on the store and on an LRU cache of the same memory.
package struct Comparison: Sendable {
    /// A kind with fewer items says too little about its losses.
    private static let itemsMin = 200

    package let seed: UInt64
    package let parts: [String]
    /// Indexed by the raw value of `Load.Kind`.
    package let store: [Misses]
    package let lru: [Misses]

    package init(seed: UInt64, scale: Int = 1, hasReplica: Bool = false) {
        let load = Load(seed: seed, scale: scale)
        var store = StoreUnderLoad(memoryBytes: load.memoryBytes, hasReplica: hasReplica)
        (self.seed, parts, self.store, lru) = (seed, load.parts, store.run(load), load.lruMisses)
    }

    /// The store's misses over those of LRU. One percent of the total is added to both, so that a load that hardly
    /// misses has a ratio near 1.
    package var ratio: Double {
        let slack = Double(lru.reduce(0) { $0 + $1.total }) / 100
        return (Double(store.reduce(0) { $0 + $1.missed }) + slack) / (Double(lru.reduce(0) { $0 + $1.missed }) + slack)
    }

    /// The percentage points by which the store loses more items than LRU, for the worst kind that is not refilled.
    package var excessLoss: Double {
        Load.Kind.allCases.filter { !$0.isRefilled }.map { Int($0.rawValue) }
            .filter { lru[$0].total >= Self.itemsMin }.reduce(0) { max($0, store[$1].percent - lru[$1].percent) }
    }
}

extension Comparison: CustomStringConvertible {
    package var description: String {
        let kinds = Load.Kind.allCases.filter { lru[Int($0.rawValue)].total > 0 }.map { kind in
            let (ours, theirs) = (store[Int(kind.rawValue)].percent, lru[Int(kind.rawValue)].percent)
            return "\(kind): \(ours.text(1))% \(kind.isRefilled ? "missed" : "lost"), LRU \(theirs.text(1))%"
        }
        let title = "seed \(seed): \(ratio.text(3)) times the misses, \(excessLoss.text(1)) points more lost"
        return ([title] + parts + kinds).joined(separator: "\n    ")
    }
}
