/// Some of a shard's slices, by their offsets. Iteration is in order, and skips 64 absent slices at a time.
struct SliceSet: Sequence {
    struct Iterator: IteratorProtocol {
        fileprivate let set: SliceSet
        fileprivate var start = 0

        mutating func next() -> Int? {
            guard let local = set.first(from: start) else { return nil }
            start = local + 1
            return local
        }
    }

    private var words: [UInt64]

    /// An empty set.
    init(slices: Int) { words = Array(repeating: 0, count: (slices + 63) / 64) }

    subscript(local: Int) -> Bool {
        get { words[local >> 6] & (1 &<< UInt64(local)) != 0 }
        set { if newValue != self[local] { words[local >> 6] ^= 1 &<< UInt64(local) } }
    }

    /// The lowest member that is at least `start`.
    func first(from start: Int) -> Int? {
        var (index, mask) = (start >> 6, UInt64.max &<< UInt64(start))
        while index < words.count {
            if words[index] & mask != 0 { return index << 6 + (words[index] & mask).trailingZeroBitCount }
            (index, mask) = (index + 1, .max)
        }
        return nil
    }

    func makeIterator() -> Iterator { Iterator(set: self) }
}
