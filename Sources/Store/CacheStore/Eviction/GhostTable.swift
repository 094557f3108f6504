import ClusterCore

/// Remembers the frequencies of keys whose items have recently gone, so that a refill continues them.
///
/// A *ghost* is 14 bits of the hash and the frequency. Each set has seven, of which a rotating index overwrites the oldest.
/// A false match (one refill in 2,300) only makes eviction slightly less accurate.
struct GhostTable {
    private let words: UnsafeMutablePointer<UInt16>
    private let setCount: Int

    static let setGhosts = 7
    private static let setWords = 8
    static let setBytes = setWords * 2

    /// `memory` holds `setCount` sets, zeroed.
    init(memory: UnsafeMutableRawPointer, setCount: Int) {
        self.init(words: memory.bindMemory(to: UInt16.self, capacity: setCount * Self.setWords), setCount: setCount)
    }

    private init(words: UnsafeMutablePointer<UInt16>, setCount: Int) { (self.words, self.setCount) = (words, setCount) }

    /// The set and the fingerprint come from hash bits that select neither the slice nor the bucket.
    @inline(__always)
    private func locate(_ hash: UInt64) -> (set: UnsafeMutablePointer<UInt16>, fingerprint: UInt16) {
        let mixed = hash &* 0x9e37_79b9_7f4a_7c15
        let index = ((mixed & 0xffff_ffff) &* UInt64(setCount)) &>> 32
        return (words + Int(index) * Self.setWords, max(4, UInt16(truncatingIfNeeded: mixed &>> 32) & ~3))
    }

    /// A frequency of 0 needs no ghost.
    func insert(_ hash: UInt64, frequency: UInt8) {
        guard frequency > 0 else { return }
        let (set, fingerprint) = locate(hash)
        let hand = Int(set[7])
        set[hand] = fingerprint | UInt16(frequency)
        set[7] = hand == 6 ? 0 : UInt16(hand &+ 1)
    }

    /// Forgets a hash, and returns its frequency; 0 if it had no ghost.
    @inline(__always)
    func remove(_ hash: UInt64) -> UInt8 {
        let (set, fingerprint) = locate(hash)
        for index in 0..<Self.setGhosts where set[index] & ~3 == fingerprint {
            return UInt8(exchange(&set[index], with: 0) & 3)
        }
        return 0
    }

    /// Returns whether an item on disk was read shortly before: within as many disk hits as a quarter of the items in memory.
    func noteDiskHit(_ hash: UInt64, itemsInMemory: Int) -> Bool {
        let sets = StoreLayout.powerOfTwo(notAbove: itemsInMemory / 4 / Self.setGhosts)
        let recent = GhostTable(words: words, setCount: min(setCount, sets))
        if recent.remove(~hash) > 0 { return true }
        recent.insert(~hash, frequency: 1)
        return false
    }
}
