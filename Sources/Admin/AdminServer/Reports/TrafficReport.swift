/// What clients asked for in the last minute, from a sample of their requests: the answer to `GET /v1/traffic`.
package struct TrafficReport: Codable, Hashable, Sendable {
    /// Requests for a key, for the keys with one prefix, or of a tenant.
    package struct Row: Codable, Hashable, Sendable {
        /// The key, the prefix without its separator, or the tenant. What is no UTF-8 in it is shown as U+FFFD.
        package var name: String
        /// The tenant of the key or prefix, if any.
        package var tenant: String?
        /// Per second, like the following fields.
        package var reads: Double
        package var writes: Double
        /// Reads that found an item.
        package var hits: Double
        /// The bytes of the values read and written.
        package var bytes: Double

        package init(
            name: String,
            tenant: String? = nil,
            reads: Double = 0,
            writes: Double = 0,
            hits: Double = 0,
            bytes: Double = 0
        ) {
            self.name = name
            self.tenant = tenant
            self.reads = reads.shortened
            self.writes = writes.shortened
            self.hits = hits.shortened
            self.bytes = bytes.shortened
        }

        fileprivate func adding(_ other: Row) -> Row {
            Row(
                name: name,
                tenant: tenant,
                reads: reads + other.reads,
                writes: writes + other.writes,
                hits: hits + other.hits,
                bytes: bytes + other.bytes
            )
        }
    }

    /// How many of the most read keys are reported, and likewise of the most written.
    package static let hotKeysMax = 10
    /// The most prefixes in a report, and the most tenants.
    package static let rowsMax = 100

    /// Most requests first, as the other lists.
    @Reported package var hotKeys: [Row]
    @Reported package var prefixes: [Row]
    /// Keys without a prefix, and those of smaller prefixes.
    package var other: Row
    /// Empty where there are none.
    @Reported package var tenants: [Row]

    package init(hotKeys: [Row] = [], prefixes: [Row] = [], other: Row = Row(name: "other"), tenants: [Row] = []) {
        self.hotKeys = hotKeys
        self.prefixes = prefixes
        self.other = other
        self.tenants = tenants
    }

    /// Adds up the reports of several nodes, sorts the lists, and cuts them to these lengths.
    package init(sum parts: [TrafficReport], hotKeysMax: Int = hotKeysMax, rowsMax: Int = rowsMax) {
        let keys = Self.sum(parts.flatMap(\.hotKeys))
        let most =
            keys.filter { $0.reads > 0 }.sorted { $0.reads > $1.reads }.prefix(hotKeysMax)
            + keys.filter { $0.writes > 0 }.sorted { $0.writes > $1.writes }.prefix(hotKeysMax)
        hotKeys = keys.filter(most.contains)
        let all = Self.sum(parts.flatMap(\.prefixes))
        prefixes = Array(all.prefix(rowsMax))
        other = (parts.map(\.other) + all.dropFirst(rowsMax)).reduce(Row(name: "other")) { $0.adding($1) }
        tenants = Array(Self.sum(parts.flatMap(\.tenants)).prefix(rowsMax))
    }

    private static func sum(_ rows: [Row]) -> [Row] {
        Dictionary(rows.map { ([$0.tenant, $0.name], $0) }) { $0.adding($1) }.values.sorted {
            ($1.reads + $1.writes, $0.name, $0.tenant ?? "") < ($0.reads + $0.writes, $1.name, $1.tenant ?? "")
        }
    }
}
