/// A slice's position in its shard. It has a type of its own, so that it cannot be confused with the slice's number.
struct LocalSlice: Hashable {
    /// From 0 to below the shard's number of slices.
    let offset: Int

    @inline(__always)
    init(offset: Int) { self.offset = offset }

    /// - Parameter first: the number of the shard's first slice.
    @inline(__always)
    init(_ slice: Int, first: Int) { offset = slice &- first }

    /// All slices of a shard that has `count` of them, in order.
    static func all(_ count: Int) -> some Sequence<LocalSlice> { (0..<count).lazy.map(LocalSlice.init(offset:)) }
}
