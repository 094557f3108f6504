package import AdminServer
import CacheNode
import ClusterCore
import FoundationEssentials
package import NodeRuntime
import PeerProtocol

/// `henge key` and `henge app watch` at a gateway.
///
/// The admin port has both for all tenants. A tenant's inspection socket has nothing else, and the permissions of the tenant's
/// client socket. The node that the gateway follows checks that the gateway's key may read the tenant.
package struct GatewayInspection: MonitoredProcess {
    private let gateway: Gateway
    /// That of an inspection socket.
    private let tenant: String?

    package init(_ gateway: Gateway, tenant: String?) { (self.gateway, self.tenant) = (gateway, tenant) }

    package var asNode: (any NodeAdministration)? { nil }

    package func addHandlers(to routes: inout RouteHandlers) {
        routes.add(api.key) { try await inspect($0.query.key()) }
        routes.add(api.tenantWatch) { subscription, _ in try await watch(subscription) }
    }

    private func inspect(_ key: NamedKey) async throws(AdministrationError) -> KeyReport {
        let body = try await ask(tenant: key.tenant ?? tenant ?? "-", key: key.bytes)
        guard let report = try? JSONDecoder().decode(KeyReport.self, from: Data(body)) else {
            throw .unavailable("the node's report is unreadable: ask a node itself")
        }
        return report
    }

    /// A subscription that has begun continues while no node responds.
    private func watch(_ subscription: TenantRequests.Subscription) async throws(AdministrationError) -> TenantRequests
    {
        let (shared, queue) = (gateway.shared, subscription.queue)
        let settings = shared.configuration.dataPlane
        guard tenant == nil || (settings.allowsWatch && settings.listings != ListingScope.none) else {
            throw .refused(check: "watch", detail: "the gateway's client.disable-watch or client.listings forbids it")
        }
        try check(subscription.tenant)
        if !shared.withWatchQueues({ $0.isSubscribed(queue.id, to: queue.tenant) }) {
            _ = try await ask(tenant: subscription.tenant, key: [])
        }
        guard let requests = shared.requests(subscription) else {
            throw .refused(check: "watch", detail: "the gateway has \(WatchQueues.watchersMax) watchers: end one")
        }
        return requests
    }

    private func check(_ name: String) throws(AdministrationError) {
        guard name.utf8.count <= UInt8.max else { throw .malformed("the tenant's name is too long") }
        if let tenant, name != tenant { throw .refused(check: "tenant", detail: "this socket is only for \(tenant)") }
    }

    private func ask(tenant name: String, key: [UInt8]) async throws(AdministrationError) -> [UInt8] {
        try check(name)
        guard let answer = await gateway.ask(tenant: name, key: key) else {
            throw .unavailable("no node responds to the gateway: run 'henge doctor' at its admin socket")
        }
        guard answer.status == 200 else {
            throw .refused(check: "gateway", detail: String(decoding: answer.body, as: UTF8.self))
        }
        return answer.body
    }

    /// The gateway's metrics include other tenants.
    package func metrics() async -> String { "" }

    package func liveness() async -> Bool { await gateway.shared.isLively() }

    package func readiness() async -> Readiness { Readiness(ready: true) }
}
