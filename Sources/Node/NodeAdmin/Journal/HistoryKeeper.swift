import AdminServer
import CacheNode
import ClusterCore
import Logging
import NodeRuntime
import PeerProtocol
import Reactor

// Each node keeps its own samples. The first three live members by name also collect all members' parts of each interval
// and keep the sums, so the history outlasts a node. Each node saves what it keeps in the file `history`.

/// Fills a node's `HistoryArchive`, and saves it.
actor HistoryKeeper {
    private static let collectorsMax = 3
    /// A collector waits this long after an interval, because the members' clocks differ.
    private static let collectDelay = Duration.seconds(3)
    private static let partsMax = 6

    private let node: Node
    private let others: MemberReports
    private let file: RecordFile
    private var archive = HistoryArchive()
    private var loading: Task<Void, Never>?
    /// This node's last parts.
    private var parts: [HistoryArchive.Part] = []

    init(node: Node, others: MemberReports, directory: String, logger: Logger) {
        (self.node, self.others) = (node, others)
        file = RecordFile(path: directory + "/history", logger: logger)
    }

    private var name: String { node.shared.configuration.name }
    private var unixSeconds: UInt64 { SystemClock.read().unixMilliseconds / 1000 }

    /// Takes this node's sample of the interval that has just ended.
    func add(_ sample: HistoryReport.Sample) async {
        let (shares, names) = (node.shared.collectTenantShares(), node.shared.knownTenants)
        let counts = node.shared.tenantRegister.withState { $0.ledger.take() }
        let rows = names.keys.filter { counts[$0] != nil || shares[$0] != nil }.map { tenant in
            var row = TenantRow(tenant: tenant, counts[tenant] ?? TenantCounts())
            row.bytes = Float(shares[tenant]?.bytes ?? 0)
            return row
        }
        let part = HistoryArchive.Part(sample: sample, tenants: rows)
        parts = parts.suffix(Self.partsMax - 1) + [part]
        await load()
        save(archive.add(own: sample))
        Task {
            try await Task.sleep(for: Self.collectDelay)
            await collect(beside: part)
        }
    }

    func part(at unixSeconds: UInt64) -> HistoryArchive.Part? { parts.last { $0.sample.unixSeconds == unixSeconds } }

    func ownHistory(since: UInt64) async -> HistoryReport {
        await load()
        return HistoryReport(node: name, samples: archive.ownSamples(since: since, now: unixSeconds))
    }

    /// The sums that this node has collected, of a tenant or the cluster.
    func ownSums(tenant: String?, since: UInt64) async -> HistoryReport {
        await load()
        let number = tenant.map(StoredKey.number(ofTenant:))
        return HistoryReport(node: name, samples: archive.sums(tenant: number, since: since, now: unixSeconds))
    }

    /// The same from all live members, since any may have been a collector.
    func sums(tenant: String?, since: UInt64) async -> [HistoryReport] {
        let question = MemberQuestion.historySums(tenant: tenant, since: since)
        let members = await node.otherLivingMembers()
        let reports: [String: HistoryReport] = await others.ask(question.target, of: members, isPatient: since == 0)
        return [await ownSums(tenant: tenant, since: since)] + reports.values
    }

    /// Saves the unfinished minute when the node has ended.
    func finish() async {
        guard !parts.isEmpty else { return }
        save(archive.openRecords)
        await file.flush()
    }

    private func collect(beside own: HistoryArchive.Part) async {
        let members = await node.otherLivingMembers()
        guard members.count(where: { $0 < name }) < Self.collectorsMax else { return }
        let question = MemberQuestion.historyPart(unixSeconds: own.sample.unixSeconds)
        let theirs: [String: HistoryArchive.Part] = await others.ask(question.target, of: members, isPatient: true)
        save(archive.add(parts: [own] + theirs.values))
    }

    private func load() async {
        if loading == nil { loading = Task { archive = HistoryArchive(records: await file.load()) } }
        await loading?.value
    }

    private func save(_ records: [[UInt8]]) { file.append(records) { archive.records } }
}
