import Accounts
package import ClusterCore
package import PeerProtocol

/// The gateways that follow this node, as their summaries describe them.
package struct GatewayRoster: Sendable {
    package struct Gateway: Hashable, Sendable {
        package var name: String
        package var version: String
        /// Where its connection comes from.
        package var address: String
        package var phase: GatewayNews.Summary.Phase
        package var connections: Int
        /// The client connections of each of its tenants.
        package var tenants: [UInt32: Int]
        package var heardAt: Instant
        package var obstacle: LocalReadObstacle?
        /// When it last reported that a limit has cost a client its connection.
        package var refusedAt: Instant?
        /// False once its connection has closed, or it has been silent. It may follow another node then.
        package var isFollowing = true
        fileprivate var wasSuspected = false

        package var isEnding: Bool { phase == .stopping || phase == .restarting }
    }

    /// A gateway that no node has heard for this long is lost.
    package static let silenceMilliseconds: UInt64 = 5000
    static let gatewaysMax = 4096
    /// A key for all tenants lets a gateway name any.
    static let namesMax = 2 * Users.tenantsMax
    /// Gateways and names are kept for this long after their last summary.
    private static let keptMilliseconds: UInt64 = 60_000

    package private(set) var gateways: [GatewayCaller: Gateway] = [:]
    /// Gateways and tenants that were left out because of the limits.
    package private(set) var overflows: UInt64 = 0
    private var known: [UInt32: (name: String, heardAt: Instant)] = [:]
    /// Silences count from here, because gateways follow no node without a lease.
    private var servesSince = Instant(nanoseconds: 0)

    package init() {}

    /// The tenants that gateways have named, by number.
    package var names: [UInt32: String] { known.mapValues(\.name) }

    /// Takes a summary, without the tenants that the gateway's key does not allow.
    ///
    /// - Returns: the counts of the others, and the gateway if its new phase is worth an event.
    package mutating func note(
        _ summary: GatewayNews.Summary,
        from link: GatewayLink,
        address: String,
        now: Instant
    ) -> (counts: [(tenant: UInt32, counts: TenantCounts)], changed: Gateway?) {
        let before = gateways[link.caller]
        guard before != nil || gateways.count < Self.gatewaysMax else {
            overflows += 1
            return ([], nil)
        }
        var gateway = Gateway(
            name: Self.word(summary.name),
            version: Self.word(summary.version),
            address: address,
            phase: summary.phase,
            connections: Int(summary.connections),
            tenants: [:],
            heardAt: now,
            obstacle: summary.obstacle,
            refusedAt: before?.refusedAt
        )
        var counts: [(UInt32, TenantCounts)] = []
        for tenant in summary.tenants where Users.isName(tenant.name) {
            let number = StoredKey.number(ofTenant: tenant.name)
            guard link.allows(tenant: number), learn(tenant.name, now: now) else { continue }
            gateway.tenants[number] = Int(tenant.connections)
            counts.append((number, tenant.counts))
        }
        gateways[link.caller] = gateway
        return (
            counts, summary.phase != before?.phase && ![.running, .restarting].contains(summary.phase) ? gateway : nil
        )
    }

    /// Remembers a tenant's name; false if there are too many.
    @discardableResult
    package mutating func learn(_ name: String, now: Instant) -> Bool {
        let number = StoredKey.number(ofTenant: name)
        guard known[number] != nil || known.count < Self.namesMax else {
            overflows += 1
            return false
        }
        known[number] = (name, now)
        return true
    }

    package mutating func noteClose(of caller: GatewayCaller) { gateways[caller]?.isFollowing = false }

    package mutating func noteRefusal(at caller: GatewayCaller, now: Instant) { gateways[caller]?.refusedAt = now }

    /// Forgets what is old, and returns the gateways that have fallen silent without notice, each once.
    package mutating func advance(to now: Instant, hasLease: Bool) -> [(id: NodeID, gateway: Gateway)] {
        let age = now.milliseconds(since:)
        if !hasLease { servesSince = now }
        known = known.filter { age($0.value.heardAt) < Self.keptMilliseconds }
        gateways = gateways.filter { age(max($0.value.heardAt, servesSince)) < Self.keptMilliseconds }
        var silent: [(id: NodeID, gateway: Gateway)] = []
        for (caller, gateway) in gateways.filter({ age($0.value.heardAt) >= Self.silenceMilliseconds }) {
            gateways[caller]?.isFollowing = false
            guard !gateway.wasSuspected, !gateway.isEnding, age(servesSince) >= Self.silenceMilliseconds else {
                continue
            }
            gateways[caller]?.wasSuspected = true
            silent.append((caller.gateway, gateway))
        }
        return silent.sorted { $0.id < $1.id }
    }

    /// Text from a gateway as one word of printable characters, so that it cannot imitate other fields.
    package static func word(_ text: String) -> String {
        let scalars = text.unicodeScalars.prefix(63).map { $0.properties.isWhitespace || $0.value < 32 ? "?" : $0 }
        return String(String.UnicodeScalarView(scalars))
    }
}
