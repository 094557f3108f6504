/// The part of `StoreStatistics` that concerns compression.
public struct CompressionStatistics: BitwiseCopyable, Hashable, Sendable {
    /// Items whose value is compressed, or a chunk of it, and how many more bytes they would take without that.
    public var items = 0
    public var savedBytes = 0
    /// Retired ones count until they are freed.
    public var dictionaries = 0
    public var dictionariesMax = 0
    public var dictionaryBytes = 0
    /// Attempts to compress a value or a chunk, by their result.
    public var compressed: UInt64 = 0
    public var notSmaller: UInt64 = 0
    public var skipped: UInt64 = 0
    public var withoutDictionary: UInt64 = 0
    /// Compressed values that were stored plain again, because they had become hot.
    public var expansions: UInt64 = 0
    /// Values that the `Recompressor` has made smaller.
    public var recompressions: UInt64 = 0
}
