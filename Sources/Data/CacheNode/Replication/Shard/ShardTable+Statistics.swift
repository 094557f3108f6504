package import CacheStore
package import ClusterCore

// What reports and metrics gather from all shards.

extension ShardTable {
    /// The size at which the store evicts.
    package var limitBytes: Int { withShard(0) { $0.store.storeLimitBytes } }

    /// Whether the store compresses values when it is full.
    package var compresses: Bool { withShard(0) { $0.store.compression != .off } }

    func capacity() -> StoreCapacity {
        var (served, stored) = (0, 0)
        withEach { shard in
            for local in shard.core.states.involved {
                stored += 1
                if shard.core.states.epoch(local) > 0 { served += 1 }
            }
        }
        var capacity = StoreCapacity(
            storeStatistics(),
            limitBytes: limitBytes,
            diskBytes: disk?.configuration.fileBytes ?? 0,
            servedSlices: served,
            storedSlices: stored
        )
        capacity.reservations = reservations
        return capacity
    }

    /// The reservations that are in force.
    package var reservations: ReservationMap { withShard(0) { $0.store.reservations } }

    /// What each reservation holds in all shards, and then the other keys; empty without reservations.
    package func reservationUses(now: Now) -> [(name: String, permille: Int, use: ReservationUse)] {
        guard case let map = reservations, !map.isEmpty else { return [] }
        var uses = Array(repeating: ReservationUse(), count: map.count)
        withEach { shard in
            // A change reaches one shard after another.
            for (number, own) in map.numbers(in: shard.store.reservations).enumerated() {
                if let own { uses[number].add(shard.store.use(ofReservation: own, now: now)) }
            }
        }
        return (Array(1..<map.count) + [0]).map { (map.name(of: $0), map.permille(of: $0), uses[$0]) }
    }

    /// The sizes of the slices that this node serves.
    func servedSliceSizes() -> [ContentScan.SliceSize] {
        var sizes: [ContentScan.SliceSize] = []
        withEach { shard in
            for slice in shard.slices where shard.serves(slice) {
                let row = shard.store.row(slice).pointee
                sizes.append(ContentScan.SliceSize(slice: slice, items: Int(row.count), bytes: Int(row.bytes)))
            }
        }
        return sizes
    }

    /// See `Shard.sample`.
    func sampleItems(of slice: Int, limit: Int, now: Now, _ visit: (ItemView, _ bytes: Int, _ isRead: Bool) -> Void) {
        step(index(of: slice)) { $0.core.store.sample(slice: slice, limit: limit, now: now, visit) }
    }

    /// The most rules of flushes by prefix that a slice has.
    package func flushRuleCount() -> Int {
        var count = 0
        withEach { count = max(count, $0.store.flushRules.longestCount) }
        return count
    }

    /// What each tenant has in the store, and its evictions since the last call.
    package func takeTenantStatistics() -> (shares: [UInt32: TenantShare], evictions: [UInt32: UInt64]) {
        var (shares, evictions): ([UInt32: TenantShare], [UInt32: UInt64]) = ([:], [:])
        withEach { shard in
            for (tenant, share) in shard.store.tenantShares { shares[tenant, default: .init()].add(share) }
            evictions.merge(shard.store.takeTenantEvictions(), uniquingKeysWith: +)
        }
        return (shares, evictions)
    }

    /// The misses that this node has answered as a primary.
    package func missCounts() -> MissCounts {
        var counts = MissCounts()
        withEach { counts.add($0.store.removals.missCounts()) }
        return counts
    }

    /// The counts of cache-aside by configured prefix; empty while it is off.
    package func cacheAsideCounts() -> [String: CacheAsideCounts] { sum { $0.features.cacheAsideCounts } }

    /// The counts of observe mode by prefix.
    package func observedCounts() -> [String: ObservedCounts] { sum { $0.features.observedCounts } }

    /// The exceptions of cache-aside that a miss or write has matched, sorted.
    package func matchedExceptions() -> [String] {
        var matched: [String] = []
        withEach { matched += $0.features.matchedExceptions }
        return CacheAsideSettings.sorted(matched)
    }

    private func sum<Sum: Counts>(_ counts: (inout ShardPlane) -> [String: Sum]) -> [String: Sum] {
        var sums: [String: Sum] = [:]
        withEach { shard in
            for (prefix, own) in counts(&shard) {
                if sums[prefix] == nil { sums[prefix] = own } else { sums[prefix]?.add(own) }
            }
        }
        return sums
    }
}
