import CacheStore

extension Metrics {
    /// - Parameter tenants: the names by number. A tenant that has none any more has no series.
    static func misses(_ counts: MissCounts, tenants: [UInt32: String], _ page: inout Page) {
        page.family(
            "henge_miss_reasons_total",
            "counter",
            "Reads that found no item at this node as the key's primary, by tenant and reason, also those of gateways. "
                + "The tenant is empty for keys without one."
        )
        for (number, name) in [(0, "")] + tenants.sorted(by: { $0.value < $1.value }).map({ ($0.key, $0.value) }) {
            for reason in RemovalReason.allCases {
                let labels = [("tenant", name), ("reason", reason.name)]
                page.sample("henge_miss_reasons_total", labels, counts[number, reason])
            }
        }
    }
}
