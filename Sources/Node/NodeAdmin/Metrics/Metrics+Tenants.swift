import AdminServer
import CacheNode
import ClusterCore
import NodeRuntime
import PeerProtocol

extension Metrics {
    /// The tenants' metrics. Their requests are those of this node's clients and of the gateways that follow it.
    static func text(ofTenants reporter: TenantReporter) -> String {
        var page = Page()
        let (rows, shared) = (reporter.rows(named: nil).sorted { $0.name < $1.name }, reporter.shared)
        let (totals, overflows) = shared.tenantRegister.withState { state in
            let overflows = [
                ("hosts", state.ledger.overflows), ("gateways", state.roster.overflows), ("events", state.droppedNotes),
            ]
            return (state.ledger.totals, overflows)
        }
        let name = "henge_tenant_overflows_total"
        page.family(name, "counter", "Reports of hosts, of gateways and of events that a limit merged or left out.")
        for (limit, count) in overflows { page.sample(name, [("limit", limit)], count) }
        if rows.isEmpty { return page.text }
        func add(
            _ name: String,
            _ kind: String,
            _ help: String,
            _ samples: (TenantList.Tenant, TenantCounts) -> [(labels: [(String, String)], value: UInt64)]
        ) {
            page.family(name, kind, help + " Present only with tenants.")
            for row in rows {
                for (labels, value) in samples(row, totals[StoredKey.number(ofTenant: row.name)] ?? TenantCounts()) {
                    page.sample(name, [("tenant", row.name)] + labels, value)
                }
            }
        }
        add("henge_tenant_items", "gauge", "Items stored on this node, including replicas, by tenant.") { row, _ in
            [([], UInt64(row.items))]
        }
        add("henge_tenant_bytes", "gauge", "Bytes of items in memory and on disk, including replicas, by tenant.") {
            row,
            _ in [([], UInt64(row.bytes))]
        }
        add("henge_tenant_evictions_total", "counter", "Items that this node evicted, including replicas.") {
            [([], $1.evictions)]
        }
        add("henge_tenant_flushes_total", "counter", "Flushes by clients and operators that this node recorded.") {
            [([], $1.flushes)]
        }
        let clients = "this node's clients and those of the gateways that follow it"
        add("henge_tenant_connections", "gauge", "Open connections of \(clients).") { row, _ in
            [([], UInt64(row.connections))]
        }
        add("henge_tenant_requests_total", "counter", "Requests of \(clients), one per key.") {
            [([("result", "hit")], $1.hits), ([("result", "miss")], $1.misses), ([("result", "write")], $1.writes)]
        }
        add("henge_tenant_errors_total", "counter", "Those requests that failed, or whose value was too large.") {
            [([("reason", "failed")], $1.failures), ([("reason", "too_large")], $1.tooLarge)]
        }
        let duration = "henge_tenant_request_duration_seconds"
        page.family(duration, "histogram", "Seconds that \(clients) waited. Present only with tenants.")
        for row in rows {
            let counts = totals[StoredKey.number(ofTenant: row.name)] ?? TenantCounts()
            var latency = LatencyHistogram()
            latency.add(counts: counts.buckets.indices.map { counts.buckets[$0] }, nanoseconds: counts.nanoseconds)
            page.histogram(duration, [("tenant", row.name)], latency)
        }
        return page.text
    }
}
