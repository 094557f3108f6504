/// Some of a shard's slices. Iteration is in order, and skips 64 absent slices at a time.
struct SliceSet: Sequence {
    struct Iterator: IteratorProtocol {
        fileprivate let set: SliceSet
        fileprivate var start = 0

        mutating func next() -> LocalSlice? {
            guard let local = set.first(from: start) else { return nil }
            start = local.offset + 1
            return local
        }
    }

    private var words: [UInt64]

    /// An empty set.
    init(slices: Int) { words = Array(repeating: 0, count: (slices + 63) / 64) }

    subscript(local: LocalSlice) -> Bool {
        get { words[local.offset >> 6] & (1 &<< UInt64(local.offset)) != 0 }
        set { if newValue != self[local] { words[local.offset >> 6] ^= 1 &<< UInt64(local.offset) } }
    }

    /// The first member whose offset is at least `start`.
    func first(from start: Int) -> LocalSlice? {
        var (index, mask) = (start >> 6, UInt64.max &<< UInt64(start))
        while index < words.count {
            let word = words[index] & mask
            if word != 0 { return LocalSlice(offset: index << 6 + word.trailingZeroBitCount) }
            (index, mask) = (index + 1, .max)
        }
        return nil
    }

    func makeIterator() -> Iterator { Iterator(set: self) }
}
