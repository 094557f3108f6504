import Accounts
import AdminServer
import CacheNode
import CacheStore
import ClusterCore
import NodeRuntime
import PeerProtocol
import Reactor
import Synchronization

/// The answer to `MemberQuestion.gateways`.
struct HeardGateways: Codable, Sendable {
    /// The time since each gateway's last summary, by its id.
    var ageMilliseconds: [String: UInt64]
    /// The tenants of those gateways.
    var tenants: [String]
    /// The member itself and the gateways that follow it, as far as they do without local reads; nil if there are none.
    var withoutLocalReads: [LocalReadSurvey.Process]?

    init(_ roster: GatewayRoster, withoutLocalReads: [LocalReadSurvey.Process], now: Instant) {
        self.withoutLocalReads = withoutLocalReads.isEmpty ? nil : withoutLocalReads
        let ages = roster.gateways.map { ($0.key.gateway.description, now.milliseconds(since: $0.value.heardAt)) }
        let names = roster.names
        ageMilliseconds = Dictionary(ages, uniquingKeysWith: min)
        tenants = Set(roster.gateways.values.flatMap(\.tenants.keys)).compactMap { names[$0] }
    }
}

extension SharedState {
    /// `tenantNames`, and the tenants that only gateways' own settings name.
    var knownTenants: [UInt32: String] {
        tenantNames.merging(tenantRegister.withState { $0.roster.names }) { own, _ in own }
    }

    /// Renews the subscription, and takes its requests; nil if there are too many watchers.
    func requests(_ subscription: TenantRequests.Subscription) -> TenantRequests? {
        let (id, tenant) = subscription.queue
        let lines = withWatchQueues { queues in
            queues.subscribe(id, to: tenant, now: SystemClock.monotonic())
                ? queues.take(subscription: id, to: tenant) : nil
        }
        return lines.map { TenantRequests(lines: $0, node: configuration.name) }
    }
}

extension TenantRequests.Subscription {
    /// As `WatchQueues` knows it. A gateway has the id 0 for the subscriptions of nodes.
    var queue: (id: UInt64, tenant: UInt32) { (UInt64(id) + 1, StoredKey.number(ofScope: tenant)) }
}

/// This node's part of the tenants' statistics.
final class TenantReporter: Sendable {
    /// How often a node with items of tenants that it has no name for asks the other members.
    private static let namingMilliseconds: UInt64 = 10_000
    /// How long `requireNoItems` looks for an item.
    private static let listingMilliseconds: UInt64 = 10_000

    let shared: SharedState
    let health: TenantHealth
    private let node: Node
    private let others: MemberReports
    private let namingAt = Mutex(Instant(nanoseconds: 0))
    private let missWindow = Mutex(MissWindow(now: SystemClock.monotonic()))

    init(node: Node, others: MemberReports) {
        (self.node, self.others, shared) = (node, others, node.shared)
        health = TenantHealth(node: node, others: others)
    }

    /// Call it each second.
    func advance(lost: [LostHost: UInt64]) async {
        let now = SystemClock.monotonic()
        shared.withWatchQueues { $0.expireSubscriptions(now: now) }
        let misses = shared.shards?.missCounts() ?? MissCounts()
        missWindow.withLock { $0.advance(to: now, counts: misses) }
        let (stored, named) = (shared.collectTenantShares().keys, shared.tenantNames)
        // A learned name expires, so it is asked for again.
        if stored.contains(where: { named[$0] == nil }), namingAt.withLock({ $0 <= now }) {
            namingAt.withLock { $0 = now.advanced(byMilliseconds: Self.namingMilliseconds) }
            await learnNames()
        }
        let names = shared.knownTenants
        shared.tenantRegister.withState { $0.ledger.keep(names) }
        await health.advance(faults: faults(names: names), lost: lost)
    }

    /// The faults of this node's clients and gateways in the last 10 to 20 seconds, one for each host.
    private func faults(names: [UInt32: String]) -> [TenantFault] {
        let recent = shared.tenantRegister.withState { $0.ledger.recent(now: SystemClock.monotonic()) }
        if recent.counts.values.allSatisfy({ $0.faultCauses.isEmpty }) { return [] }
        var faults: [TenantFault] = []
        for (number, sources) in hosts().sources {
            for (host, counts) in sources {
                guard let host, let tenant = names[number] else { continue }
                faults += counts.faultCauses.map { TenantFault(tenant: tenant, cause: $0, hosts: [host.name]) }
            }
        }
        return faults
    }

    /// Asks the other members for the tenants of their gateways.
    func learnNames() async {
        let members = await node.otherLivingMembers()
        let heard: [String: HeardGateways] = await others.ask(MemberQuestion.gateways.target, of: members)
        shared.tenantRegister.withState { state in
            for name in heard.values.flatMap(\.tenants) { state.roster.learn(name, now: SystemClock.monotonic()) }
        }
    }

    /// A row for each tenant, or for one with its hosts.
    func rows(named wanted: String?) -> [TenantList.Tenant] {
        let (shares, reservations) = (shared.collectTenantShares(), shared.reservationReports)
        let (sources, seconds) = hosts()
        let window = missWindow.withLock { $0 }
        let (misses, now) = (shared.shards?.missCounts() ?? MissCounts(), SystemClock.monotonic())
        var names = shared.knownTenants.filter { wanted ?? $0.value == $0.value }
        // Items outlast the user or gateway that has named their tenant.
        if let wanted, names.isEmpty, shares[StoredKey.number(ofTenant: wanted)]?.items ?? 0 > 0 {
            names[StoredKey.number(ofTenant: wanted)] = wanted
        }
        return names.map { number, name in
            var (row, sum) = (TenantList.Tenant(name: name), TenantCounts())
            var hosts: [TenantList.Host] = []
            for (host, counts) in sources[number] ?? [] {
                sum.add(counts)
                guard var host else { continue }
                if wanted != nil { host.rates = TenantRow(tenant: number, counts).rates(seconds: seconds) }
                hosts.append(host)
            }
            row.rates = TenantRow(tenant: number, sum).rates(seconds: seconds)
            row.missReasons = window.rates(of: number, counts: misses, now: now)
            (row.connections, row.hostNames) = (hosts.map(\.connections).reduce(0, +), hosts.map(\.name))
            (row.items, row.bytes) = shares[number] ?? (0, 0)
            let reserved = reservations.filter { ["tenant:\(name)", "sessions:\(name)"].contains($0.name) }
            if !reserved.isEmpty { row.reservedBytes = Int(reserved.map(\.reservedBytes).reduce(0, +)) }
            if wanted != nil { row.hosts = hosts }
            return row
        }
    }

    /// Throws unless the tenant certainly has no items in the cluster.
    func requireNoItems(of name: String) async throws(AdministrationError) {
        func refusal(_ finding: String) -> AdministrationError {
            .refused(
                check: ApplicationRequest.hasItems,
                detail: "the tenant \(name) \(finding), which the addition would delete"
            )
        }
        let members = await node.otherLivingMembers()
        let parts = await others.ask(api.tenants, query: Query.text([("tenant", name)]), of: members, isPatient: true)
        let all = rows(named: name) + parts.values.flatMap(\.tenants)
        if parts.count == members.count, all.allSatisfy({ $0.items == 0 }) { return }
        // The counts include expired and flushed items. A listing does not, but it may have to scan the whole cache.
        let end = SystemClock.monotonic().advanced(byMilliseconds: Self.listingMilliseconds)
        var next: KeyPage.Cursor? = KeyPage.Cursor()
        while let cursor = next {
            guard SystemClock.monotonic() < end,
                let page = await node.list(tenant: StoredKey.number(ofTenant: name), from: cursor)
            else { throw refusal("may have items") }
            guard page.items.isEmpty else { throw refusal("has items") }
            next = page.next
        }
    }

    /// By tenant, the recent counts of each host that has some or is connected. Evictions have no host.
    private func hosts() -> (sources: [UInt32: [(host: TenantList.Host?, counts: TenantCounts)]], seconds: Double) {
        let register = shared.tenantRegister
        let recent = register.withState { $0.ledger.recent(now: SystemClock.monotonic()) }
        let (counts, gateways) = (recent.counts, register.withState { $0.roster.gateways })
        var connections = register.withState { $0.ledger.connections }
        for (caller, gateway) in gateways where gateway.isFollowing {
            for (tenant, count) in gateway.tenants {
                connections[.init(tenant: tenant, source: .gateway(caller))] = count
            }
        }
        let keys = Dictionary(grouping: shared.applications.admitted.gatewayKeys, by: \.name).values
        let oldKeys = keys.flatMap { $0.dropLast() }.map { KeyHash.hash($0.material) }
        var sources: [UInt32: [(host: TenantList.Host?, counts: TenantCounts)]] = [:]
        for key in Set(counts.keys).union(connections.keys) {
            var host: TenantList.Host?
            switch key.source {
            case .node: break
            case .clients(TenantLedger.otherAddresses): host = TenantList.Host(name: "others")
            case .clients(let address): host = TenantList.Host(name: address?.description ?? shared.configuration.name)
            case .gateway(let caller):
                // A process that has ended is no host, or a gateway would still count as its old release after an upgrade.
                guard let gateway = gateways[caller], gateway.isFollowing || !gateway.isEnding else { break }
                host = TenantList.Host(name: gateway.name)
                host?.address = gateway.address
                host?.version = gateway.version
                if oldKeys.contains(caller.keyID) { host?.usesOldSecret = true }
            }
            if counts[key]?.oldPasswords ?? 0 > 0 { host?.usesOldSecret = true }
            host?.connections = connections[key] ?? 0
            sources[key.tenant, default: []].append((host, counts[key] ?? TenantCounts()))
        }
        return (sources, recent.seconds)
    }
}
