/// A row for each tenant, over the last 10 to 20 seconds: the response to `GET /v1/tenants`. It contains no cache keys.
package struct TenantList: Codable, Hashable, Sendable {
    /// A gateway, or the clients at one address that connect to nodes.
    package struct Host: Codable, Hashable, Sendable {
        /// The gateway's name; or the address, a node's name for its Unix sockets, or `others` beyond the limits.
        package var name: String
        /// A gateway's address and release; nil for other hosts.
        package var address: String?
        package var version: String?
        package var connections = 0
        package var rates = Rates()
        /// True if it has lately used a password or gateway key that has a successor.
        package var usesOldSecret: Bool?

        package init(name: String) { self.name = name }
    }

    package struct Tenant: Codable, Hashable, Sendable {
        package var name: String
        /// `errors` include values that were too large, and `evictions` those of replicas.
        package var rates = Rates()
        /// Misses per second at the keys' primaries, by each `KeyReport.Reason` that has occurred.
        package var missReasons: [String: Double] = [:]
        package var connections = 0
        /// In memory and on disk, with replicas.
        package var items = 0
        package var bytes = 0
        /// The memory that is reserved for it on all nodes; nil without a reservation.
        package var reservedBytes: Int?
        /// Sorted.
        package var hostNames: [String] = []
        /// Busiest first; nil unless the request names the tenant.
        package var hosts: [Host]?
        /// Without its prefixes.
        package var lastFlush: EventReport?
        /// Its health in the whole cluster; nil if all is well.
        package var faults: [TenantFault]?

        package init(name: String) { self.name = name }
    }

    /// Busiest first.
    @Reported package var tenants: [Tenant]
    /// The live members that have not responded, so that their clients, gateways and items are missing.
    @Reported package var missingMembers: [String] = []

    package init(tenants: [Tenant]) { self.tenants = tenants }

    /// Adds up the rows that have the same name, and sorts the lists.
    package init(sum rows: [Tenant]) {
        tenants = Dictionary(grouping: rows, by: \.name).map { name, parts in
            var sum = Tenant(name: name)
            sum.rates = Rates(sum: parts.map(\.rates)) ?? Rates()
            for part in parts {
                (sum.connections, sum.items) = (sum.connections &+ part.connections, sum.items &+ part.items)
                sum.bytes &+= part.bytes
                sum.missReasons.merge(part.missReasons) { $0 + $1 }
                if let bytes = part.reservedBytes { sum.reservedBytes = (sum.reservedBytes ?? 0) &+ bytes }
            }
            sum.hostNames = Set(parts.flatMap(\.hostNames)).sorted()
            if parts.contains(where: { $0.hosts != nil }) { sum.hosts = Self.sum(parts.flatMap { $0.hosts ?? [] }) }
            return sum
        }
        .sorted { ($1.rates.requests, $0.name) < ($0.rates.requests, $1.name) }
    }

    private static func sum(_ hosts: [Host]) -> [Host] {
        Dictionary(grouping: hosts) { [$0.name, $0.address, $0.version] }.values.map { parts in
            var sum = parts[0]
            sum.usesOldSecret = parts.compactMap(\.usesOldSecret).first
            sum.connections = parts.map(\.connections).reduce(0, &+)
            sum.rates = Rates(sum: parts.map(\.rates)) ?? Rates()
            return sum
        }
        .sorted { ($1.rates.requests, $0.name) < ($0.rates.requests, $1.name) }
    }
}

/// The hosts of a tenant that are unhealthy for one cause.
package struct TenantFault: Codable, Hashable, Sendable {
    package struct Cause: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        /// A gateway has fallen silent without a stop.
        package static let lostHost = Cause(rawValue: "lost_host")
        package static let refusedLogins = Cause(rawValue: "refused_logins")
        package static let refusedConnections = Cause(rawValue: "refused_connections")
        package static let errors = Cause(rawValue: "errors")

        package static let all: [Cause] = [.lostHost, .refusedLogins, .refusedConnections, .errors]
    }

    package var tenant: String
    package var cause: Cause
    /// As `TenantList.Host.name`, and sorted.
    package var hosts: [String]

    package init(tenant: String, cause: Cause, hosts: [String]) {
        (self.tenant, self.cause, self.hosts) = (tenant, cause, hosts)
    }

    /// One fault for each tenant and cause, sorted.
    package static func sum(_ faults: [TenantFault]) -> [TenantFault] {
        let sums = Dictionary(grouping: faults) { [$0.tenant, $0.cause.rawValue] }.values.map { parts in
            TenantFault(tenant: parts[0].tenant, cause: parts[0].cause, hosts: Set(parts.flatMap(\.hosts)).sorted())
        }
        return sums.sorted { ($0.tenant, $0.cause.rawValue) < ($1.tenant, $1.cause.rawValue) }
    }

    /// The fault and its remedy.
    package var summary: String {
        let names = NameList.text(hosts, isComplete: false)
        let text: String
        switch cause {
        case .lostHost: text = "lost \(names) without a stop: check that the gateway there runs and reaches the nodes"
        case .refusedLogins: text = "refused logins from \(names): check the user name and password there"
        case .refusedConnections:
            text = "refused connections from \(names): look for a leak there, or raise client.max-connections"
        default: text = "\(cause) on \(names): 'henge app watch \(tenant)' shows its requests"
        }
        return "application \(tenant) has \(text)"
    }
}

extension Rates {
    package var requests: Double { reads + writes }
}

/// A page of a tenant's keys in the whole cluster: the response to `POST /v1/tenants/keys`.
package struct TenantKeys: Codable, Hashable, Sendable {
    package struct Request: Codable, Hashable, Sendable {
        /// `-` stands for the items without a tenant.
        package var tenant: String
        /// That of the previous page.
        package var cursor: String?

        package init(tenant: String) { self.tenant = tenant }
    }

    package struct Item: Codable, Hashable, Sendable {
        /// In the form of `KeyBytes.description`.
        package var key: String
        /// Of the value.
        package var bytes: Int
        /// Nil if it never expires.
        package var secondsLeft: Int?

        package init(key: String, bytes: Int, secondsLeft: Int?) {
            (self.key, self.bytes, self.secondsLeft) = (key, bytes, secondsLeft)
        }
    }

    /// It may be empty although more pages follow.
    package var keys: [Item] = []
    /// Nil on the last page.
    package var cursor: String?

    package init() {}
}

/// A tenant's requests at all nodes and gateways: the response to `POST /v1/tenants/watch`.
package struct TenantRequests: Codable, Hashable, Sendable {
    package struct Subscription: Codable, Hashable, Sendable {
        /// `-` stands for the items without a tenant.
        package var tenant: String
        /// Any number that no other watcher uses.
        package var id: UInt32

        package init(tenant: String, id: UInt32) { (self.tenant, self.id) = (tenant, id) }
    }

    package struct Request: Codable, Hashable, Sendable {
        package var unixMilliseconds: UInt64
        /// As `TenantList.Host.name`.
        package var host: String
        /// `get` for reads, touches and counters; otherwise the command.
        package var command: String
        /// Percent-encoded, and without a session's id.
        package var key: String
        /// As in memcached's `watch`, such as `found`, `not_found` or `stored`; or `dropped`, `shortened` or `past_expiry`.
        package var result: String
        package var bytes: Int
        /// The TTL that a write or touch has given; 0 is never.
        package var ttlSeconds: Int?
        /// From its start to its result; 0 if it was answered at once. Nil from release 0.7.
        package var microseconds: Int?
        /// Of a read: whether the node or gateway had the answer itself.
        package var local: Bool?
    }

    /// Oldest first.
    package var requests: [Request] = []
    /// Requests that were left out because they came too fast.
    package var skipped = 0
    /// The live members that have not responded, or have too many watchers.
    package var missingMembers: [String] = []

    package init() {}

    /// Reads the lines of `watch`. Those without a host came through a Unix socket of `node`.
    package init(lines: [UInt8], node: String) {
        for line in String(decoding: lines, as: UTF8.self).split(separator: "\n") {
            let pairs = line.split(separator: " ").map { $0.split(separator: "=", maxSplits: 1) }.filter {
                $0.count == 2
            }
            let fields = Dictionary(pairs.map { ($0[0], String($0[1])) }) { first, _ in first }
            skipped += fields["skipped"].flatMap { UInt32($0) }.map { Int($0) } ?? 0
            guard let key = fields["key"], let time = fields["ts"].flatMap({ UInt64($0.filter { $0 != "." }) }) else {
                continue
            }
            requests.append(
                Request(
                    unixMilliseconds: time / 1000,
                    host: fields["host"] ?? node,
                    command: fields["cmd"] ?? "get",
                    key: key,
                    result: fields["status"] ?? "deleted",
                    bytes: fields["size"].flatMap { Int($0) } ?? 0,
                    ttlSeconds: fields["ttl"].flatMap { Int($0) },
                    microseconds: fields["us"].flatMap { Int($0) },
                    local: fields["local"].map { $0 == "1" }
                )
            )
        }
    }
}
