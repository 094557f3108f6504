import ClusterCore

/// Remembers the latest misses by 16 bits of their hash, in order to recognize the writes that refill them.
struct RecentMisses: Sendable {
    private var fingerprints: [UInt16]

    /// - Parameter count: a power of two, and several times the misses that are in flight.
    init(count: Int) { fingerprints = Array(repeating: 0, count: count) }

    @inline(__always)
    private func locate(_ hash: UInt64) -> (index: Int, fingerprint: UInt16) {
        let mixed = KeyHash.mix(hash)
        return (Int(mixed &>> 32) & (fingerprints.count &- 1), UInt16(truncatingIfNeeded: mixed) | 1)
    }

    @inline(__always)
    mutating func insert(_ hash: UInt64) {
        let (index, fingerprint) = locate(hash)
        fingerprints[index] = fingerprint
    }

    /// Forgets a hash, and returns whether it was there.
    @inline(__always)
    mutating func remove(_ hash: UInt64) -> Bool {
        let (index, fingerprint) = locate(hash)
        guard fingerprints[index] == fingerprint else { return false }
        fingerprints[index] = 0
        return true
    }
}
