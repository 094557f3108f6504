import ClusterCore

/// Allows something once per interval and address, for a bounded number of addresses.
struct EndpointThrottle: Sendable {
    private let intervalMilliseconds: UInt64
    private let capacity: Int
    private var recent: [(endpoint: Endpoint, until: Instant)] = []

    init(intervalMilliseconds: UInt64, capacity: Int) {
        self.intervalMilliseconds = intervalMilliseconds
        self.capacity = capacity
    }

    /// Returns whether the address may be served now, and if so starts its next interval.
    mutating func take(_ endpoint: Endpoint, now: Instant) -> Bool {
        recent.removeAll { $0.until <= now }
        guard recent.count < capacity, !recent.contains(where: { $0.endpoint == endpoint }) else { return false }
        recent.append((endpoint, now.advanced(byMilliseconds: intervalMilliseconds)))
        return true
    }
}
