import CacheStore

extension Metrics.Page {
    mutating func add(_ compression: CompressionStatistics) {
        gauge("henge_compressed_items", "Items whose value is compressed in memory.", UInt64(compression.items))
        gauge(
            "henge_compression_saved_bytes",
            "Bytes of memory that the compressed items would take in addition without compression.",
            UInt64(max(0, compression.savedBytes))
        )
        let name = "henge_compression_attempts_total"
        family(name, "counter", "Values and chunks of values that were considered for compression, by result.")
        let results = [
            ("compressed", compression.compressed), ("not_smaller", compression.notSmaller),
            ("skipped", compression.skipped), ("no_dictionary", compression.withoutDictionary),
        ]
        for (result, count) in results { sample(name, [("result", result)], count) }
        counter(
            "henge_compression_expansions_total",
            "Large compressed values that were stored plain again, because they are read often.",
            compression.expansions
        )
        counter(
            "henge_compression_recompressions_total",
            "Compressed values that LZ4-HC has made smaller in the background.",
            compression.recompressions
        )
        gauge(
            "henge_compression_dictionaries",
            "Compression dictionaries of all shards, including retired ones that items still use.",
            UInt64(compression.dictionaries)
        )
        gauge(
            "henge_compression_dictionary_limit",
            "The most compression dictionaries that all shards together may have.",
            UInt64(compression.dictionariesMax)
        )
        gauge(
            "henge_compression_dictionary_bytes",
            "Memory that the compression dictionaries take in addition to store.memory, in bytes.",
            UInt64(compression.dictionaryBytes)
        )
    }
}
