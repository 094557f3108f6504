/// What the cluster demands of the items that a primary writes.
public struct ItemRules: Hashable, Sendable {
    /// Whether CAS uniques fit in 32 bits.
    public var hasShortUniques: Bool
    /// The longest value that every member can store, so that every item gets its replicas.
    public var valueBytesMax: Int

    public init(hasShortUniques: Bool = false, valueBytesMax: Int = .max) {
        self.hasShortUniques = hasShortUniques
        self.valueBytesMax = valueBytesMax
    }

    /// The CAS unique of a write. It is never 0.
    ///
    /// The versions of a slice differ above their lowest byte, where they rise by 256 a millisecond. A short unique therefore
    /// recurs after 4.6 hours at the earliest; the odd modulus moves it to another of the 256 steps each time.
    @inlinable
    public func unique(at version: UInt64) -> UInt64 {
        hasShortUniques ? (version >> 8) % 0xffff_ffff + 1 : version
    }
}
