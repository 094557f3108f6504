import ClusterCore

/// Answers for a primary: when was this key last flushed by prefix?
///
/// It outlasts the store's rules, which go as soon as they are swept. Moments are any numbers above 0 that never fall. A flush
/// has the moment of the shard's last slice that it has reached, and one that is forgotten counts for all keys.
struct FlushTimes {
    static let countMax = 64

    /// Oldest first.
    private var flushes: [(filter: FlushFilter, moment: UInt64)] = []
    private var forgotten: UInt64 = 0

    /// The moment of the last flush of any keys; 0 if there was none.
    var latest: UInt64 { flushes.last?.moment ?? forgotten }

    mutating func note(_ filter: FlushFilter, at moment: UInt64) {
        if let index = flushes.lastIndex(where: { $0.filter == filter }) { flushes.remove(at: index) }
        if flushes.count == Self.countMax { makeRoom() }
        flushes.append((filter, moment))
    }

    /// Turns two old flushes of one tenant into a flush of that whole tenant, so that its many flushes concern no other.
    private mutating func makeRoom() {
        for later in flushes.indices {
            guard let tenant = flushes[later].filter.tenant,
                let earlier = flushes[..<later].firstIndex(where: { $0.filter.tenant == tenant })
            else { continue }
            flushes[later].filter = FlushFilter(tenant: tenant)
            flushes.remove(at: earlier)
            return
        }
        forgotten = flushes.removeFirst().moment
    }

    /// Saves `last` the filters that no longer matter.
    mutating func forget(before moment: UInt64) {
        while let first = flushes.first, first.moment < moment { forgotten = flushes.removeFirst().moment }
    }

    /// The moment of the key's last flush; 0 if there was none.
    @inline(__always)
    func last(of key: UnsafeRawBufferPointer) -> UInt64 { flushes.isEmpty ? forgotten : search(key) }

    /// Whether the key may have been flushed at `moment` or later.
    func contains(_ key: UnsafeRawBufferPointer, since moment: UInt64) -> Bool {
        latest >= max(1, moment) && last(of: key) >= max(1, moment)
    }

    @inline(never)
    private func search(_ key: UnsafeRawBufferPointer) -> UInt64 {
        flushes.last { $0.filter.matches(key) }?.moment ?? forgotten
    }
}
