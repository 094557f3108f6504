/// When each slice of a shard was last written or flushed at this node as its primary, in steady time.
struct LastWrites: ~Copyable {
    private var times: SliceColumn<UInt64>
    /// Of all slices. It spares a write that arrives in time the look at `times`.
    private var latest: UInt64 = 0

    init(slices: Int) { times = SliceColumn(repeating: 0, count: slices) }

    @inline(__always)
    mutating func note(_ local: Int, _ context: Context) {
        // Another worker may have read the clock later and written earlier.
        latest = max(latest, context.steadyMilliseconds)
        times[local] = latest
    }

    /// A store that misses the cache holds up all later stores.
    @inline(__always)
    func prefetch(_ local: Int) { times.prefetch(local) }

    @inline(__always)
    func wasWritten(_ local: Int, since milliseconds: UInt64) -> Bool {
        latest >= milliseconds && times[local] >= milliseconds
    }
}
