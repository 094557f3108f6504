import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime
import PeerProtocol

/// The tenants' metrics. Their requests are those of this node's clients and of the gateways that follow it.
enum TenantMetrics {
    private static let clients = "this node's clients and those of the gateways that follow it"
    private static let helpSuffix = " Present only with tenants."

    static func text(_ reporter: TenantReporter) -> String {
        let rows = reporter.rows(named: nil).sorted { $0.name < $1.name }
        let register = reporter.shared.tenantRegister
        let limits = register.withState {
            Series(
                by: "limit",
                ["hosts": $0.ledger.overflows, "gateways": $0.roster.overflows, "events": $0.droppedNotes]
            )
        }
        let totals = register.withState { $0.ledger.totals }
        let sources = rows.map { (row: $0, counts: totals[StoredKey.number(ofTenant: $0.name)] ?? TenantCounts()) }
        let faults = Dictionary(grouping: reporter.health.board.faults, by: \.tenant)
        let states = rows.map { (name: $0.name, faults: faults[$0.name] ?? []) }
        return overflows.text(limits)
            + tenants.text(by: "tenant", sources, named: \.row.name, helpSuffix: helpSuffix)
            + health.text(by: "tenant", states, named: \.name, helpSuffix: helpSuffix)
    }

    private static let overflows: MetricTable<Series> = [
        .counter("henge_tenant_overflows_total", \.self):
            "Reports of hosts, of gateways and of events that a limit merged or left out."
    ]

    private static let tenants: MetricTable<(row: TenantList.Tenant, counts: TenantCounts)> = [
        .gauge("henge_tenant_items", \.row.items): "Items stored on this node, including replicas, by tenant.",
        .gauge("henge_tenant_bytes", \.row.bytes):
            "Bytes of items in memory and on disk, including replicas, by tenant.",
        .counter("henge_tenant_evictions_total", \.counts.evictions):
            "Items that this node evicted, including replicas.",
        .counter("henge_tenant_flushes_total", \.counts.flushes):
            "Flushes by clients and operators that this node recorded.",
        .gauge("henge_tenant_connections", \.row.connections): "Open connections of \(clients).",
        .counter("henge_tenant_requests_total") {
            Series(by: "result", ["hit": $0.counts.hits, "miss": $0.counts.misses, "write": $0.counts.writes])
        }: "Requests of \(clients), one per key.",
        .counter("henge_tenant_errors_total") {
            Series(by: "reason", ["failed": $0.counts.failures, "too_large": $0.counts.tooLarge])
        }: "Those requests that failed, or whose value was too large.",
        .histogram("henge_tenant_request_duration_seconds") { latency($0.counts) }: "Seconds that \(clients) waited.",
    ]

    private static let health: MetricTable<(name: String, faults: [TenantFault])> = [
        .gauge("henge_tenant_unhealthy") { causes(of: $0.faults) }:
            "1 while a host of the tenant has a fault with this cause, anywhere in the cluster."
    ]

    private static func causes(of faults: [TenantFault]) -> Series {
        let present = faults.map(\.cause)
        return Series(by: "cause", TenantFault.Cause.all, named: { $0.rawValue }, value: { present.contains($0) })
    }

    private static func latency(_ counts: TenantCounts) -> LatencyHistogram {
        var latency = LatencyHistogram()
        latency.add(counts: counts.buckets.indices.map { counts.buckets[$0] }, nanoseconds: counts.nanoseconds)
        return latency
    }
}
