@testable import AdminServer

extension FakeNode {
    func tenants(_ reach: Reach, named name: String?) async -> TenantList { TenantList(tenants: []) }
    func history(of tenant: String, since: UInt64) async -> HistoryReport { HistoryReport(node: "n1", samples: []) }
    func keys(_ request: TenantKeys.Request) async -> TenantKeys { TenantKeys() }
    func watch(_ request: TenantRequests.Subscription) async -> TenantRequests { TenantRequests() }
    func answer(_ question: MemberQuestion) async -> any Encodable & Sendable { true }
}
