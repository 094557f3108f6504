import ClusterCore

/// Remembers recently evicted keys by 16 bits of their hash.
///
/// Each set has seven fingerprints, of which a rotating index overwrites the oldest. A false match (one store in 9,400)
/// admits an item to the main pool early, which only makes eviction slightly less accurate.
struct GhostTable {
    private let words: UnsafeMutablePointer<UInt16>
    private let setCount: Int

    static let setGhosts = 7
    private static let setWords = 8
    static let setBytes = setWords * 2

    /// `memory` holds `setCount` sets, zeroed.
    init(memory: UnsafeMutableRawPointer, setCount: Int) {
        self.setCount = setCount
        words = memory.bindMemory(to: UInt16.self, capacity: setCount * Self.setWords)
    }

    /// The set and the fingerprint come from hash bits that select neither the slice nor the bucket.
    @inline(__always)
    private func locate(_ hash: UInt64) -> (set: UnsafeMutablePointer<UInt16>, fingerprint: UInt16) {
        let mixed = hash &* 0x9e37_79b9_7f4a_7c15
        let index = ((mixed & 0xffff_ffff) &* UInt64(setCount)) &>> 32
        let fingerprint = UInt16(truncatingIfNeeded: mixed &>> 32)
        return (words + Int(index) * Self.setWords, fingerprint == 0 ? 1 : fingerprint)
    }

    /// The line that `insert` and `remove` of a hash read.
    func line(_ hash: UInt64) -> UnsafeRawPointer { UnsafeRawPointer(locate(hash).set) }

    func insert(_ hash: UInt64) {
        let (set, fingerprint) = locate(hash)
        let hand = Int(set[7])
        set[hand] = fingerprint
        set[7] = hand == 6 ? 0 : UInt16(hand &+ 1)
    }

    /// The same memory as a table that forgets a hash after about `count` further ones, or fewer.
    func limited(to count: Int) -> GhostTable {
        GhostTable(words: words, setCount: min(setCount, max(1, count / Self.setGhosts)))
    }

    /// A part of the memory as a table of its own, with at least one set.
    func part(permille: Range<Int>) -> GhostTable {
        let start = setCount * permille.lowerBound / Reservation.whole
        let end = max(start + 1, setCount * permille.upperBound / Reservation.whole)
        return GhostTable(words: words + start * Self.setWords, setCount: end - start)
    }

    func removeAll() { words.update(repeating: 0, count: setCount * Self.setWords) }

    private init(words: UnsafeMutablePointer<UInt16>, setCount: Int) { (self.words, self.setCount) = (words, setCount) }

    /// Forgets a hash, and returns whether it had a ghost.
    @inline(__always)
    func remove(_ hash: UInt64) -> Bool {
        let (set, fingerprint) = locate(hash)
        for index in 0..<Self.setGhosts where set[index] == fingerprint {
            set[index] = 0
            return true
        }
        return false
    }
}
