import ClusterCore

/// What is known of an evicted key.
struct Ghost: OptionSet {
    let rawValue: UInt16

    /// The item was evicted from the main pool. Such a ghost only measures that pool's use, and admits nothing.
    static var fromMain: Ghost { Ghost(rawValue: 1) }
    /// A read has missed it since.
    static var missed: Ghost { Ghost(rawValue: 2) }
}

/// Remembers recently evicted keys by 14 bits of their hash and a `Ghost` each.
///
/// Each set has seven fingerprints, of which a rotating index overwrites the oldest. A false match (one store in 2,300)
/// admits an item to the main pool early, which only makes eviction slightly less accurate.
struct GhostTable {
    private let words: UnsafeMutablePointer<UInt16>
    private let setCount: Int

    static let setGhosts = 7
    private static let ghostMask: UInt16 = 3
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
        let fingerprint = UInt16(truncatingIfNeeded: mixed &>> 32) & ~Self.ghostMask
        return (words + Int(index) * Self.setWords, fingerprint == 0 ? ~Self.ghostMask : fingerprint)
    }

    /// The line that `insert` and `remove` of a hash read.
    func line(_ hash: UInt64) -> UnsafeRawPointer { UnsafeRawPointer(locate(hash).set) }

    func insert(_ hash: UInt64, _ ghost: Ghost = []) {
        let (set, fingerprint) = locate(hash)
        let hand = Int(set[7])
        set[hand] = fingerprint | ghost.rawValue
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

    @inline(__always)
    private func find(_ hash: UInt64) -> UnsafeMutablePointer<UInt16>? {
        let (set, fingerprint) = locate(hash)
        for index in 0..<Self.setGhosts where set[index] & ~Self.ghostMask == fingerprint { return set + index }
        return nil
    }

    /// Returns the ghost of a hash, and forgets it.
    func remove(_ hash: UInt64) -> Ghost? {
        find(hash).map { Ghost(rawValue: exchange(&$0.pointee, with: 0) & Self.ghostMask) }
    }

    /// Marks the ghost of a hash as missed, and returns it. Nil if there is none, or it was marked before.
    func markMissed(_ hash: UInt64) -> Ghost? {
        guard let word = find(hash), word.pointee & Ghost.missed.rawValue == 0 else { return nil }
        word.pointee |= Ghost.missed.rawValue
        return Ghost(rawValue: word.pointee & Self.ghostMask)
    }
}
