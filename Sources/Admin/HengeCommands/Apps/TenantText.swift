import AdminServer
import ClusterCore

/// The statistics of applications as text.
enum TenantText {
    /// The table of `henge top`, without rows.
    static func table(title: String) -> TextTable {
        let head = [title, "REQS/S", "HITS", "P99", "ERR/S", "MEMORY", "HOSTS", "FLUSHED"]
        return TextTable(head + ["MISSES", "EVICT/S", "CONNS"], fit: .names(column: 0, spare: 5))
    }

    static func cells(_ tenant: TenantList.Tenant, now: UInt64) -> [String] {
        let flushed = tenant.lastFlush.map { CompactText.ago($0.lastUnixMilliseconds ?? $0.unixMilliseconds, now: now) }
        let rest: [String] = [
            memory(tenant), Readable.count(tenant.hostNames.count), flushed ?? "-", misses(tenant).first ?? "-",
            CompactText.rate(tenant.rates.evictions), Readable.count(tenant.connections),
        ]
        return [tenant.name + (tenant.faults == nil ? "" : " !")] + cells(tenant.rates) + rest
    }

    /// One application with its hosts.
    static func lines(_ tenant: TenantList.Tenant, columns: Int) -> [Line] {
        let rates = cells(tenant.rates)
        let facts: [String] = [
            "application \(tenant.name)", tenant.faults == nil ? "healthy" : "unhealthy", "requests \(rates[0])/s",
            "hits \(rates[1])", "p99 \(rates[2])",
            "errors \(rates[3])/s", "evictions \(CompactText.rate(tenant.rates.evictions))/s",
            "items \(Readable.count(tenant.items))", "memory \(Readable.bytes(tenant.bytes))",
            "reserved \(tenant.reservedBytes.map(Readable.bytes) ?? "none")",
        ]
        let faults = tenant.faults ?? []
        var head = Line.facts(facts, columns: columns)
        head += faults.flatMap { Line.sentence($0.summary, label: "warning: ", .yellow, columns: columns) }
        let reasons = misses(tenant).joined(separator: ", ")
        if !reasons.isEmpty { head += Line.sentence(reasons, label: "misses ", columns: columns) }
        head.append(Line(""))
        let hosts = tenant.hosts ?? []
        let lost = faults.first { $0.cause == .lostHost }?.hosts ?? []
        if hosts.isEmpty, lost.isEmpty { return head + [Line("no client is connected", .faint)] }
        let titles = ["HOST", "REQS/S", "HITS", "P99", "ERR/S", "CONNS", "GATEWAY", "ADDRESS"]
        var table = TextTable(titles, fit: .names(column: 0, spare: 1))
        for name in lost { table.add([name, "-", "-", "-", "-", "-", "lost", "-"], .yellow) }
        for host in hosts where !lost.contains(host.name) {
            let isUnhealthy = faults.contains { $0.hosts.contains(host.name) }
            let rest = [Readable.count(host.connections), host.version ?? "-", host.address ?? "-"]
            table.add([host.name] + cells(host.rates) + rest, isUnhealthy ? .yellow : nil)
        }
        return head + table.lines(columns: columns)
    }

    private static func cells(_ rates: Rates) -> [String] {
        [
            CompactText.rate(rates.requests), CompactText.percent(rates.hitRatio),
            CompactText.latency(microseconds: rates.p99.map { Double($0) }), CompactText.rate(rates.errors),
        ]
    }

    /// Such as "evicted 12/s", the most frequent reason first.
    private static func misses(_ tenant: TenantList.Tenant) -> [String] {
        let sorted = tenant.missReasons.sorted { $0.value == $1.value ? $0.key < $1.key : $0.value > $1.value }
        return sorted.map { "\($0.key) \(CompactText.rate($0.value))/s" }
    }

    private static func memory(_ tenant: TenantList.Tenant) -> String {
        tenant.reservedBytes.map { CompactText.memory(tenant.bytes, of: $0) } ?? Readable.bytes(tenant.bytes)
    }
}
