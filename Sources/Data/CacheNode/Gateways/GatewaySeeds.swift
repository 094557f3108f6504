import ClusterCore

/// A gateway's seeds, and the addresses that they last resolved to.
struct GatewaySeeds {
    private static let resolveMilliseconds: UInt64 = 1000

    let names: [HostAndPort]
    /// Looked up only. A name that could not be resolved yet has no addresses; one without a result has no entry.
    private var resolved: [HostAndPort: [Endpoint]] = [:]
    private var resolveAt = Instant(nanoseconds: 0)

    init(_ names: [HostAndPort]) { self.names = names }

    /// Sorted, so that the order of a set has no effect.
    var addresses: [Endpoint] { Set(names.flatMap { resolved[$0] ?? [] }).sorted() }

    var hasAllResults: Bool { names.allSatisfy { resolved[$0] != nil } }

    /// The names that are to be resolved now.
    mutating func takeDue(at now: Instant) -> [HostAndPort] {
        guard resolveAt <= now else { return [] }
        resolveAt = now.advanced(byMilliseconds: Self.resolveMilliseconds)
        return names
    }

    /// Returns whether the result is new. If it has no addresses, the earlier ones stay.
    mutating func note(_ addresses: [Endpoint], of name: HostAndPort) -> Bool {
        if let earlier = resolved[name], addresses.isEmpty || Set(addresses) == Set(earlier) { return false }
        resolved[name] = addresses
        return true
    }
}
