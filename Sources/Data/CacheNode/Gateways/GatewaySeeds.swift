import ClusterCore

/// A gateway's seeds, and the addresses that they last resolved to.
struct GatewaySeeds {
    private struct Result {
        /// Those of the last lookup that found any.
        var addresses: [Endpoint] = []
        /// When the last lookup began; nil if it has failed.
        var validAt: Instant?
    }

    private static let resolveMilliseconds: UInt64 = 1000

    let names: [HostAndPort]
    /// Never iterated. A name whose first lookup has not ended has no entry.
    private var results: [HostAndPort: Result] = [:]
    /// When the lookups began that are under way, one per name.
    private var openLookups: [HostAndPort: Instant] = [:]
    private var resolveAt = Instant(nanoseconds: 0)

    init(_ names: [HostAndPort]) { self.names = names }

    /// Sorted, so that the order of a set has no effect.
    ///
    /// - Parameter includesOutdated: with the earlier addresses of names that no longer resolve.
    func addresses(includesOutdated: Bool) -> [Endpoint] {
        let usable = names.compactMap { results[$0] }.filter { includesOutdated || $0.validAt != nil }
        return Set(usable.flatMap(\.addresses)).sorted()
    }

    var hasAllResults: Bool { names.allSatisfy { results[$0] != nil } }

    /// The seeds that decide about a cluster that has responded at an address. Only those of its IP version count, because a
    /// name can have one address of each for a node.
    ///
    /// - Returns: the addresses that are seeds or come from a lookup that began at that time or later, and the number of all.
    func voters(like address: Endpoint, since time: Instant) -> (current: Set<Endpoint>, total: Int) {
        var (current, all, unresolvedCount) = (Set<Endpoint>(), Set<Endpoint>(), 0)
        for name in names {
            let result = results[name] ?? Result()
            let addresses = result.addresses.filter { $0.address.isV4 == address.address.isV4 }
            all.formUnion(addresses)
            if result.addresses.isEmpty { unresolvedCount += 1 }
            if let validAt = result.validAt, validAt >= time || IPAddress(name.host) != nil {
                current.formUnion(addresses)
            }
        }
        return (current, all.count + unresolvedCount)
    }

    /// Makes all names due.
    mutating func expire() { resolveAt = Instant(nanoseconds: 0) }

    /// The names that are to be resolved now. Each needs a call of `note`.
    mutating func takeDue(at now: Instant) -> [HostAndPort] {
        guard resolveAt <= now else { return [] }
        resolveAt = now.advanced(byMilliseconds: Self.resolveMilliseconds)
        let due = names.filter { openLookups[$0] == nil }
        for name in due { openLookups[name] = now }
        return due
    }

    /// Returns whether the result is new. If it has no addresses, the earlier ones stay.
    mutating func note(_ addresses: [Endpoint], of name: HostAndPort) -> Bool {
        let (earlier, began) = (results[name]?.addresses, openLookups.removeValue(forKey: name))
        results[name] =
            addresses.isEmpty ? Result(addresses: earlier ?? []) : Result(addresses: addresses, validAt: began)
        return earlier.map { !addresses.isEmpty && Set(addresses) != Set($0) } ?? true
    }
}
