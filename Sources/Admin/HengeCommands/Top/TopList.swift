import AdminServer
import ClusterCore

/// One of the tables of `henge top`.
struct TopList {
    enum Kind: String, CaseIterable {
        case nodes, tasks
        case hotKeys = "hot keys"
        case prefixes, applications, events
        case cacheAside = "cache-aside prefixes"
        case observed = "observed prefixes"
    }

    /// The sort order. A list without that metric keeps its default order.
    enum Order: String, CaseIterable {
        /// Nodes and applications in trouble, the busiest keys and the newest events first.
        case usual = "default"
        case requests, writes, misses, latency, bytes, cpu, name
    }

    struct Row {
        var cells: [String]
        var tint: Line.Tint?
        /// The text that a filter matches. If nil, it matches all cells, and the row is not sorted by name.
        var name: String?
        /// Sort keys; rows are in descending order.
        var numbers: [Order: Double] = [:]
    }

    let kind: Kind
    private(set) var rows: [Row] = []
    /// The error, if the rows could not be fetched.
    private(set) var trouble: String?
    private let hasDiskTier: Bool

    init(_ kind: Kind, of report: TopReport, order: Order, filter: String) {
        self.kind = kind
        hasDiskTier = report.overview.status.hasDiskTier
        do { rows = try Self.rows(kind, of: report) } catch { trouble = error.description }
        if !filter.isEmpty {
            rows.removeAll { !($0.name ?? $0.cells.joined(separator: " ")).lowercased().contains(filter.lowercased()) }
        }
        if order == .name {
            rows.sort { ($0.name ?? "") < ($1.name ?? "") }
        } else {
            rows.sort { $0.numbers[order, default: -1] > $1.numbers[order, default: -1] }
        }
    }

    /// The header, which shows whether there are more rows, and up to `count` rows.
    func lines(from first: Int = 0, count: Int, columns: Int) -> [Line] {
        if rows.isEmpty { return [Line("no \(kind.rawValue)" + (trouble.map { ": \($0)" } ?? ""), .faint)] }
        let shown = rows.dropFirst(first).prefix(count)
        let part =
            shown.count == rows.count ? "" : " \(first == 0 ? "" : "\(first + 1)-")\(shown.endIndex)/\(rows.count)"
        var table = table(part: part)
        for row in shown { table.add(row.cells, row.tint) }
        // Sentences are cut at the end, because their beginning matters most.
        return table.lines(columns: kind == .tasks || kind == .events ? .max : columns).map { $0.cut(to: columns) }
    }

    private func table(part: String) -> TextTable {
        func traffic(_ title: String) -> TextTable {
            TextTable(["READS/S", "WRITES/S", "HITS  ", "BYTES/S", title + part], fit: .names(column: 4))
        }
        switch kind {
        case .nodes:
            let rest = ["CPU", "ERR/S", "EVICT/S", "CONNS", "ITEMS", "SLICES", "UPTIME"]
            let spare = (hasDiskTier ? ["DISK-HITS/S"] : []) + rest
            let head = ["NODE" + part, "STATE", "REQS/S", "HITS", "P99", "MEMORY"] + (hasDiskTier ? ["DISK"] : [])
            return TextTable(head + spare, fit: .names(column: 0, spare: spare.count))
        case .tasks: return TextTable(["TASK" + part, "PROGRESS"])
        case .hotKeys: return traffic("HOT KEY")
        case .prefixes: return traffic("PREFIX")
        case .applications: return TenantText.table(title: "APPLICATION" + part)
        case .events: return TextTable(["WHEN", "EVENT" + part, "MEMBER", "DETAIL"])
        case .cacheAside:
            let head = ["STALE SETS STOPPED", "QUERIES SAVED", "WAITS TIMED OUT", "CACHE-ASIDE" + part]
            return TextTable(head, fit: .names(column: 3))
        case .observed:
            let head = ["OBSERVED" + part, "FLAGS", "REFILLS", "STALE", "DUPLICATE", "UNREFILLED", "P99", "P50"]
            return TextTable(head, fit: .names(column: 0, spare: 2))
        }
    }

    // MARK: - Rows

    private static func rows(_ kind: Kind, of report: TopReport) throws(CommandError) -> [Row] {
        let overview = report.overview
        switch kind {
        case .nodes: return overview.status.members.map { row($0, in: overview) }
        case .tasks: return movement(overview)
        case .hotKeys: return try report.traffic.get().hotKeys.map(row)
        case .prefixes:
            let traffic = try report.traffic.get()
            return (traffic.prefixes + [traffic.other].filter { $0.reads + $0.writes > 0 }).map(row)
        case .applications: return try report.tenants.get().tenants.map { row($0, now: overview.unixMilliseconds) }
        case .cacheAside: return (overview.cacheAside ?? []).map(row)
        case .observed: return (overview.observations ?? []).map(row)
        case .events:
            return EventText.entries(try report.events.get()).reversed().map {
                Row(cells: [CompactText.ago($0.unixMilliseconds, now: overview.unixMilliseconds)] + $0.cells)
            }
        }
    }

    private static func row(_ member: MemberStatus, in overview: OverviewReport) -> Row {
        let node = overview.nodes.first { $0.name == member.name }
        let rates = node?.rates
        let (requests, latency) = (rates.map { $0.reads + $0.writes }, rates?.p99.map { Double($0) })
        var state = StatusText.state(member)
        if let age = node?.ageMilliseconds {
            state += " (\(CompactText.span(seconds: Int(age / 1000))) old)"
        } else if node?.silent == true, member.isUp {
            state += " (no reply)"
        }
        let cells: [String] = [
            StatusText.name(member, in: overview.status), state, CompactText.rate(requests),
            CompactText.percent(rates?.hitRatio),
            CompactText.latency(microseconds: latency), StatusText.memory(member),
        ]
        let disk = overview.status.hasDiskTier ? [StatusText.disk(member), CompactText.rate(rates?.diskHits)] : []
        let rest: [String] = [
            CompactText.percent(rates?.processor), CompactText.rate(rates?.errors), CompactText.rate(rates?.evictions),
            node?.ownConnections.map { Readable.count(Int(clamping: $0)) } ?? "-",
            member.$items.map(Readable.count) ?? "-", member.$primaries.map(Readable.count) ?? "-",
            node?.uptimeSeconds.map { CompactText.span(seconds: Int(clamping: $0)) } ?? "-",
        ]
        let urgency = member.isUp && node?.silent == true ? 2 : member.urgency
        let bytes = Double(member.bytes) + Double(member.diskTier?.bytes ?? 0)
        let numbers: [Order: Double?] = [
            .usual: member.lifecycle == .left ? nil : Double(urgency),
            .requests: requests, .writes: rates?.writes, .misses: rates.map { $0.reads * (1 - ($0.hitRatio ?? 1)) },
            .latency: latency, .bytes: bytes, .cpu: rates?.processor,
        ]
        return Row(
            cells: cells + disk + rest,
            tint: StatusText.tint(member) ?? (node?.silent == true ? .faint : nil),
            name: "\(member.name) \(StatusText.state(member))",
            numbers: numbers.compactMapValues { $0 }
        )
    }

    /// Tasks that run, the slices that are on their way, and tasks that have just ended.
    private static func movement(_ overview: OverviewReport) -> [Row] {
        func tasks(running: Bool) -> [Row] {
            overview.status.tasks.reversed().filter { ($0.state == .running) == running }.map { task in
                let progress = running ? TaskText.progress(task) : TaskText.state(task, now: overview.unixMilliseconds)
                return Row(cells: [TaskText.title(task), progress], tint: TaskText.tint(task))
            }
        }
        let transfers = overview.transfers.map {
            Row(cells: ["transfer", "\(Readable.bytes($0.bytesPerSecond))/s  \($0.from) → \($0.to)"])
        }
        return tasks(running: true) + transfers + tasks(running: false)
    }

    private static func row(_ tenant: TenantList.Tenant, now: UInt64) -> Row {
        let rates = tenant.rates
        let numbers: [Order: Double] = [
            .usual: Double(tenant.faults?.count ?? 0),
            .requests: rates.reads + rates.writes, .writes: rates.writes, .bytes: Double(tenant.bytes),
            .misses: rates.reads * (1 - (rates.hitRatio ?? 1)), .latency: Double(rates.p99 ?? 0),
        ]
        let tint: Line.Tint? = tenant.faults == nil ? nil : .yellow
        return Row(cells: TenantText.cells(tenant, now: now), tint: tint, name: tenant.name, numbers: numbers)
    }

    private static func row(_ counts: CacheAsideReport) -> Row {
        let numbers = [counts.$staleSets, counts.$queriesSaved, counts.$waitTimeouts]
        return Row(
            cells: numbers.map { $0.map { Readable.count(Int(clamping: $0)) } ?? "-" } + [counts.prefix],
            name: counts.prefix,
            numbers: [.usual: Double(counts.staleSets) + Double(counts.queriesSaved) + Double(counts.waitTimeouts)]
        )
    }

    private static func row(_ seen: ObservationReport) -> Row {
        // Under load, a node forgets open misses before the window ends.
        let unrefilled = seen.$unrefilledMisses.map { $0 &+ seen.droppedMisses }
        let numbers = [seen.$refills, seen.$staleSets, seen.$duplicateQueries, unrefilled]
        var cells = [seen.prefix, seen.flags.isEmpty ? "-" : seen.flags.joined(separator: ",")]
        cells += numbers.map { $0.map { Readable.count(Int(clamping: $0)) } ?? "-" }
        cells += [seen.refillP99, seen.refillP50].map { CompactText.latency(microseconds: $0.map { Double($0) }) }
        let gain = Double(seen.staleSets) + Double(seen.duplicateQueries)
        return Row(
            cells: cells,
            name: seen.prefix,
            numbers: [.usual: gain, .misses: Double(seen.misses), .latency: Double(seen.refillP99 ?? 0)]
        )
    }

    private static func row(_ traffic: TrafficReport.Row) -> Row {
        let name = traffic.name + (traffic.tenant.map { " (\($0))" } ?? "")
        let hits = CompactText.percent(traffic.reads > 0 ? min(1, traffic.hits / traffic.reads) : nil)
        return Row(
            cells: [
                CompactText.rate(traffic.reads), CompactText.rate(traffic.writes), hits,
                CompactText.bytes(traffic.bytes), name,
            ],
            name: name,
            numbers: [
                .requests: traffic.reads + traffic.writes, .writes: traffic.writes,
                .misses: traffic.reads - traffic.hits, .bytes: traffic.bytes,
            ]
        )
    }
}
