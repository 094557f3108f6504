import CacheNode
import CacheStore
import NodeRuntime

/// A node's memory: items, compression, flushes, the reasons of misses, and the hit ratios at other capacities.
enum StoreMetrics {
    static func text(_ facts: NodeStatistics, _ shared: SharedState, _ predicted: MissCurve.Prediction) -> String {
        store.text(facts.store) + compression.text(facts.store.compression) + shards.text(shared)
            + prediction.text(predicted)
    }

    private static let store: MetricTable<StoreStatistics> = [
        .gauge("memcached_current_bytes", \.bytes):
            "Bytes used by the items in this node's memory, including replicas.",
        .gauge("memcached_current_items", \.items): "Items stored on this node, including replicas.",
        .counter("memcached_items_total", \.totalItems): "Items written to this node's store, including overwrites.",
        .counter("memcached_items_evicted_total", \.evictions): "Items that this node evicted to free memory.",
        .counter("memcached_items_reclaimed_total", \.reclaimed): "Expired items whose memory this node reclaimed.",
        .gauge("henge_tombstones", \.tombstones): "Tombstones (records of deleted keys) stored on this node.",
        .counter("henge_floor_raises_total", \.floorRaises):
            "Tombstones that this node dropped early because it reached the tombstone limit.",
        .gauge("henge_store_index_bytes", \.indexBytes): "Bytes used by the hash index of this node's store.",
        .gauge("henge_store_dead_bytes", \.deadBytes):
            "Bytes in allocated store segments that contain neither live items nor tombstones.",
        .counter("henge_store_moved_bytes_total", \.movedBytes):
            "Bytes of items that the store moved while compacting segments.",
        .counter("henge_store_reassigned_bytes_total", \.surrenderedBytes):
            "Bytes that the store freed in some shards for others, or because store.memory was reduced.",
        .gauge("henge_store_small_pool_bytes", \.smallPoolBytes):
            "Bytes of the store's segments with new items, which the cleaner has not moved yet.",
        .histogram("henge_evicted_age_seconds", evictedAges):
            "Age of items at eviction, in seconds since they were written.",
    ]

    private static let compression: MetricTable<CompressionStatistics> = [
        .gauge("henge_compressed_items", \.items): "Items whose value is compressed in memory.",
        .gauge("henge_compression_saved_bytes", \.savedBytes):
            "Bytes of memory that the compressed items would take in addition without compression.",
        .counter("henge_compression_expansions_total", \.expansions):
            "Large compressed values that were stored plain again, because they are read often.",
        .counter("henge_compression_recompressions_total", \.recompressions):
            "Compressed values that LZ4-HC has made smaller in the background.",
        .gauge("henge_compression_dictionaries", \.dictionaries):
            "Compression dictionaries of all shards, including retired ones that items still use.",
        .gauge("henge_compression_dictionary_limit", \.dictionariesMax):
            "The most compression dictionaries that all shards together may have.",
        .gauge("henge_compression_dictionary_bytes", \.dictionaryBytes):
            "Memory that the compression dictionaries take in addition to store.memory, in bytes.",
        .counter("henge_compression_attempts_total") {
            Series(
                by: "result",
                [
                    "compressed": $0.compressed, "not_smaller": $0.notSmaller, "skipped": $0.skipped,
                    "no_dictionary": $0.withoutDictionary,
                ]
            )
        }: "Values and chunks of values that were considered for compression, by result.",
    ]

    private static let shards: MetricTable<SharedState> = [
        .gauge("henge_flush_rules") { $0.shards?.flushRuleCount() ?? 0 }:
            "Flushes by prefix that this node is still sweeping. From \(FlushRules.admittedMax) on, a further one may wait.",
        .counter("henge_miss_reasons_total", missReasons):
            "Reads that found no item at this node as the key's primary, by tenant and reason, "
            + "also those of gateways. The tenant is empty for keys without one.",
    ]

    private static let prediction: MetricTable<MissCurve.Prediction> = [
        .gauge("henge_predicted_hit_ratio", hitRatios):
            "Hit ratio of this node's slices at a multiple of its capacity. It is measured at 1, and 0 without reads.",
        .gauge("henge_prediction_reads", \.reads):
            "Reads that the predicted hit ratios are based on. Use it to weight the nodes.",
        .gauge("henge_prediction_warming_up", \.isWarmingUp):
            "1 while the predicted hit ratios may understate the effect of another capacity.",
        .counter("henge_prediction_dropped_samples_total", \.droppedEvents):
            "Sampled requests that were not simulated, because too many were waiting.",
        .gauge("henge_prediction_sampling_ratio", \.samplingRate): "Share of the keys whose requests are simulated.",
    ]

    private static func evictedAges(_ store: StoreStatistics) -> Series {
        let bounds = StoreStatistics.evictedAgeBounds
        return Series(
            bounds: bounds.indices.dropLast().map { bounds[$0] * 1000 },
            counts: bounds.indices.map { store.evictedAges[$0] },
            sum: "\(store.evictedMilliseconds / 1000)"
        )
    }

    /// A tenant that has no name any more has no series.
    private static func missReasons(_ shared: SharedState) -> Series {
        let counts = shared.shards?.missCounts() ?? MissCounts()
        let tenants = [(key: 0, value: "")] + shared.knownTenants.sorted { $0.value < $1.value }
        return Series(by: "tenant", tenants, named: \.value) { tenant in
            Series(by: "reason", RemovalReason.kinds, named: \.name) { counts[tenant.key, $0] }
        }
    }

    private static func hitRatios(_ prediction: MissCurve.Prediction) -> [Series] {
        zip(MissCurve.factors, prediction.hitRatios).map { factor, ratio in
            Series(["capacity": factor < 1 ? "\(factor)" : "\(Int(factor))"], ratio)
        }
    }
}
