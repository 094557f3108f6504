package import AdminServer
import CacheNode
import ClusterCore
import FoundationEssentials
import NodeRuntime
import Reactor
import Settings

// Admin requests about tenants.

extension Administration {
    /// A page of keys ends with the part that reaches either limit.
    private static let pageKeys = 2000
    private static let pageMilliseconds: UInt64 = 500

    func tenants(_ reach: Reach, named name: String?) async throws(AdministrationError) -> TenantList {
        guard reach == .cluster else { return TenantList(sum: tenantReporter.rows(named: name)) }
        if let name { try await requireTenant(name) }
        let members = await node.otherLivingMembers()
        let query = Query.text([("tenant", name)])
        let parts = await others.ask(api.tenants, query: query, of: members, isPatient: name != nil)
        var list = TenantList(sum: tenantReporter.rows(named: name) + parts.values.flatMap(\.tenants))
        list.missingMembers = members.filter { parts[$0] == nil }
        let flushes = await eventKeeper.sharedEvents().events.filter { $0.flush != nil }
        let faults = Dictionary(grouping: tenantReporter.health.board.faults, by: \.tenant)
        list.tenants = list.tenants.map { row in
            var row = row
            row.faults = faults[row.name]
            row.lastFlush = flushes.last { $0.concerns(tenant: row.name) }?.withoutKeys
            return row
        }
        return list
    }

    /// The samples of a tenant's last day that ended after `since`, in seconds since 1970.
    func history(of tenant: String, since: UInt64) async throws(AdministrationError) -> HistoryReport {
        try await requireTenant(tenant)
        var report = HistoryReport(node: nodeSettings.name, samples: [])
        report.intervalSeconds = 60
        report.complete(from: await historyKeeper.sums(tenant: tenant, since: since))
        return report
    }

    func keys(_ request: TenantKeys.Request) async throws(AdministrationError) -> TenantKeys {
        let tenant = StoredKey.number(ofScope: request.tenant)
        if tenant != 0 { try await requireTenant(request.tenant) }
        try await checkService(tenant: nil)
        var next: KeyPage.Cursor? = KeyPage.Cursor()
        if let text = request.cursor { next = Data(base64Encoded: text).flatMap { try? KeyPage.Cursor(Array($0)) } }
        if next == nil { throw .malformed("the cursor is invalid: pass that of the previous page, or none") }
        var page = TenantKeys()
        let end = SystemClock.monotonic().advanced(byMilliseconds: Self.pageMilliseconds)
        while let cursor = next, page.keys.count < Self.pageKeys, SystemClock.monotonic() < end {
            guard let part = await node.list(tenant: tenant, from: cursor) else {
                throw .unavailable("some slices could not be listed: check 'henge status', and try again")
            }
            let now = Int(node.shared.now.unixSeconds)
            page.keys += part.items.map { item in
                let left = item.expiry == 0 ? nil : max(0, Int(item.expiry) - now)
                return .init(key: KeyBytes(item.key).description, bytes: Int(item.valueBytes), secondsLeft: left)
            }
            next = part.next
        }
        page.cursor = next.map { Data($0.bytes).base64EncodedString() }
        return page
    }

    /// Begins or renews a subscription at all members and gateways, and returns what it has collected.
    func watch(_ request: TenantRequests.Subscription) async throws(AdministrationError) -> TenantRequests {
        if request.tenant != "-" { try await requireTenant(request.tenant) }
        let members = await node.otherLivingMembers()
        let target = MemberQuestion.watch(request).target
        var parts: [String: TenantRequests] = await others.ask(target, of: members, isPatient: true)
        parts[nodeSettings.name] = node.shared.requests(request)
        var all = TenantRequests()
        all.requests = parts.values.flatMap(\.requests).sorted { $0.unixMilliseconds < $1.unixMilliseconds }
        all.skipped = parts.values.map(\.skipped).reduce(0, &+)
        all.missingMembers = (members + [nodeSettings.name]).filter { parts[$0] == nil }.sorted()
        return all
    }

    package func answer(_ question: MemberQuestion) async -> any Encodable & Sendable {
        switch question {
        case .keepEvents(let news):
            await eventKeeper.merge([news])
            return true
        case .keepFaults(let news):
            tenantReporter.health.keep(news)
            return true
        case .sharedEvents: return await eventKeeper.sharedEvents()
        case .gateways:
            let own = localReadSurvey.own
            return node.shared.tenantRegister.withState {
                HeardGateways($0.roster, withoutLocalReads: own, now: SystemClock.monotonic())
            }
        case .historyPart(let unixSeconds): return await historyKeeper.part(at: unixSeconds)
        case .historySums(let tenant, let since): return await historyKeeper.ownSums(tenant: tenant, since: since)
        case .watch(let subscription): return node.shared.requests(subscription)
        }
    }

    private func requireTenant(_ name: String) async throws(AdministrationError) {
        if !node.shared.knownTenants.values.contains(name) { await tenantReporter.learnNames() }
        let names = node.shared.knownTenants.values.sorted()
        if names.contains(name) { return }
        let advice =
            Spelling.nearest(to: name, among: names).map { "did you mean '\($0)'?" } ?? "'henge top' lists them"
        throw .refused(check: "tenant", detail: "there is no application '\(name.prefix(63))'; \(advice)")
    }
}
