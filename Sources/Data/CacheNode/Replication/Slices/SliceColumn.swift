import CacheStore

/// One value for each slice of a shard, indexed by `LocalSlice`. Indices are not checked.
///
/// A `SliceState` spans several cache lines. Values that every request reads, or that are scanned for all slices, are
/// stored densely in columns instead.
///
/// `Value` must not be a private type, or Swift 6.3 can crash in a debug build.
struct SliceColumn<Value>: ~Copyable {
    private let values: UnsafeMutablePointer<Value>
    let count: Int

    init(repeating value: Value, count: Int) {
        self.count = count
        values = .allocate(capacity: count)
        values.initialize(repeating: value, count: count)
    }

    deinit {
        values.deinitialize(count: count)
        values.deallocate()
    }

    subscript(local: LocalSlice) -> Value {
        @inline(__always) get { values[local.offset] }
        @inline(__always) set { values[local.offset] = newValue }
    }

    /// Valid as long as the column exists.
    @inline(__always)
    var baseAddress: UnsafePointer<Value> { UnsafePointer(values) }

    @inline(__always)
    func prefetch(_ local: LocalSlice) { Prefetch.read(values + local.offset) }
}
