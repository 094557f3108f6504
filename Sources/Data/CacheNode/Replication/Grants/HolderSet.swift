/// The holders of a key, by their indices in the `HolderBook`. Unless there is only one, it may include others too.
struct HolderSet: Equatable {
    /// A holder's bit is its index modulo 64.
    private let mask: UInt64
    /// Nil if there are several.
    private let soleIndex: UInt16?

    init(index: Int) { (mask, soleIndex) = (1 &<< UInt64(index), UInt16(index)) }

    private init(mask: UInt64) { (self.mask, soleIndex) = (mask, nil) }

    func union(_ other: HolderSet) -> HolderSet { self == other ? self : HolderSet(mask: mask | other.mask) }

    func contains(_ index: Int) -> Bool {
        if let soleIndex { return Int(soleIndex) == index }
        return mask &>> UInt64(index) & 1 != 0
    }

    /// Its members among the first `count` indices.
    func indices(below count: Int) -> some Sequence<Int> {
        var (base, end) = (0, count)
        if let soleIndex { (base, end) = (Int(soleIndex) & ~63, Int(soleIndex) + 1) }
        let masks = sequence(first: mask) { (rest: UInt64) -> UInt64? in rest & (rest &- 1) }
        return masks.lazy.prefix { $0 != 0 }.flatMap { [base, end] (rest: UInt64) -> StrideTo<Int> in
            stride(from: base + rest.trailingZeroBitCount, to: end, by: 64)
        }
    }
}
