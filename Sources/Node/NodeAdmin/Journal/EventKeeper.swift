import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import FoundationEssentials
import Logging
import Membership
import NodeRuntime
import PeerProtocol
import Reactor

// Events stay out of the cluster log, because they matter most without a quorum. A node sends its new flushes, gateways'
// events and admin changes to all live members each second, and fetches those that it may have missed from members that it
// newly sees. Each node saves its journal in the file `events`, as records with an `EventList` in JSON.

/// Fills a node's `EventJournal`, saves it, and shares it.
actor EventKeeper {
    /// How many newly seen members are asked for their events, and how often if they do not respond.
    private static let sourcesMax = 2
    private static let attemptsMax = 5
    /// A gateway that follows this node has sent a summary within this time.
    private static let presenceMilliseconds: UInt64 = 2000

    private let node: Node
    private let others: MemberReports
    private let file: RecordFile
    private let logger: Logger
    private let keyMask: @Sendable () -> KeyMask
    private var journal: EventJournal
    private var loading: Task<Void, Never>?
    /// The number of the last membership event that the journal has got.
    private var lastMemberEvent: UInt64 = 0
    private var lastChanges: [ChangeReport] = []
    private var living: Set<String> = []
    /// The members whose events are still to be fetched, with the attempts so far.
    private var sources: [String: Int] = [:]

    init(
        node: Node,
        others: MemberReports,
        directory: String,
        logger: Logger,
        keyMask: @escaping @Sendable () -> KeyMask
    ) {
        (self.node, self.others, self.logger) = (node, others, logger)
        self.keyMask = keyMask
        file = RecordFile(path: directory + "/events", logger: logger)
        journal = EventJournal(node: node.shared.configuration.name)
    }

    var ownEvents: EventList { journal.own }

    /// See `LostHost.find`.
    var lostHosts: [LostHost: UInt64] {
        LostHost.find(in: journal.gatewayEvents, unixMilliseconds: node.shared.now.unixMilliseconds)
    }

    /// All events, with those in the other members' lists.
    func events(with lists: [EventList]) async -> EventList {
        await merge(lists)
        return journal.all
    }

    func sharedEvents() async -> EventList {
        await load()
        return journal.shared
    }

    func merge(_ lists: [EventList]) async {
        await load()
        journal.merge(lists)
    }

    /// Adds a flush or a gateway's event, and logs it unless it is a repeat.
    func record(_ event: EventReport) async {
        await load()
        if let flush = event.flush, let tenant = flush.tenant {
            var counts = TenantCounts()
            counts.flushes = UInt64(event.times ?? 1)
            let key = TenantLedger.Key(tenant: StoredKey.number(ofTenant: tenant), source: .node)
            node.shared.tenantRegister.withState { [counts] in
                $0.ledger.add(counts, to: key, now: SystemClock.monotonic())
            }
        }
        guard journal.record(event) else { return }
        let metadata: Logger.Metadata = ["event": "\(event.type)", "detail": "\(event.withoutKeys.detail ?? "")"]
        switch event.type {
        case "flush": logger.notice("items were flushed", metadata: metadata)
        case "gateway-lost": logger.warning("a gateway is silent", metadata: metadata)
        default: logger.info("a gateway has come or gone", metadata: metadata)
        }
    }

    /// Takes what has happened since the last call. `changes` are those of the `AdminGate`.
    func collect(changes: [ChangeReport]) async {
        await load()
        if exchange(&lastChanges, with: changes) != changes { journal.record(changes) }
        await collectNotes()
        guard let members = await node.journal(), members.total > lastMemberEvent else { return }
        // An event has only the id of a suspect's accuser, so look up its name for display.
        let records = await node.members().map(\.record)
        let news = members.entries.filter { $0.number > lastMemberEvent }
        guard let first = news.first else { return }
        let reports = news.map { entry in EventReport(entry) { id in records.first { $0.id == id }?.name ?? "\(id)" } }
        journal.record(members: reports, skipped: first.number - lastMemberEvent - 1)
        lastMemberEvent = members.total
    }

    /// Takes only the new flushes and gateways' events.
    func collectNotes() async {
        for note in node.shared.tenantRegister.takeNotes() { await record(event(of: note)) }
    }

    /// Call it each second.
    func advance(changes: [ChangeReport]) async {
        await collect(changes: changes)
        await recordReturnedHosts()
        save()
        let members = await node.otherLivingMembers()
        if let news = journal.takeUnshared() {
            let _: [String: Bool] = await others.ask(
                MemberQuestion.keepEvents(news).target,
                of: members,
                isPatient: true
            )
        }
        for name in Set(members).subtracting(exchange(&living, with: Set(members))).prefix(Self.sourcesMax) {
            sources[name] = 0
        }
        if !sources.isEmpty { await fetchFromSources() }
        await recordLostGateways(asking: members)
        save()
    }

    private func fetchFromSources() async {
        let lists: [String: EventList] = await others.ask(
            MemberQuestion.sharedEvents.target,
            of: Array(sources.keys),
            isPatient: true
        )
        sources = sources.mapValues { $0 + 1 }.filter { lists[$0.key] == nil && $0.value < Self.attemptsMax }
        journal.merge(Array(lists.values))
    }

    /// Saves the last events when the node has ended.
    func finish(changes: [ChangeReport]) async {
        await collect(changes: changes)
        save()
        await file.flush()
    }

    /// A silent gateway has usually turned to another node.
    private func recordLostGateways(asking members: [String]) async {
        let (now, hasLease) = (SystemClock.monotonic(), node.shared.hasLease)
        let silent = node.shared.tenantRegister.withState { $0.roster.advance(to: now, hasLease: hasLease) }
        if silent.isEmpty { return }
        let heard: [String: HeardGateways] = await others.ask(
            MemberQuestion.gateways.target,
            of: members,
            isPatient: true
        )
        for (id, gateway) in silent {
            let age = now.milliseconds(since: gateway.heardAt)
            guard !heard.values.contains(where: { $0.ageMilliseconds[id.description] ?? .max < age }) else { continue }
            await record(event(of: gateway, "lost"))
        }
    }

    /// A gateway may not know that its host counts as lost, for example if it has replaced a crashed one within seconds.
    private func recordReturnedHosts() async {
        let lost = lostHosts
        if lost.isEmpty { return }
        let (now, names) = (SystemClock.monotonic(), node.shared.knownTenants)
        let gateways = node.shared.tenantRegister.withState { $0.roster.gateways }
        for gateway in gateways.values where now.milliseconds(since: gateway.heardAt) < Self.presenceMilliseconds {
            let hosts = gateway.tenants.keys.map { LostHost(tenant: names[$0] ?? "", name: gateway.name) }
            if hosts.contains(where: { lost[$0] != nil }) { await record(event(of: gateway, "returned")) }
        }
    }

    private func event(of note: TenantRegister.Note) -> EventReport {
        switch note {
        case .gateway(let gateway):
            return event(of: gateway, gateway.isEnding ? "stopped" : gateway.phase == .started ? "started" : "returned")
        case .applicationFlush(let name, let during):
            let report = FlushReport(tenant: name, user: "henge app", byOperator: true, complete: true)
            return EventReport(report, host: node.shared.configuration.name, during: during)
        case .flush(let flush, let gateway):
            let (address, now) = (IPAddress(flush.address), node.shared.now.unixMilliseconds)
            var report = FlushReport(
                tenant: flush.tenant == 0 ? nil : node.shared.knownTenants[flush.tenant] ?? "\(flush.tenant)",
                user: flush.user.isEmpty ? nil : GatewayRoster.word(flush.user),
                byOperator: false,
                complete: flush.isComplete
            )
            if gateway != nil, address?.isLoopback == false { report.client = address?.description }
            if flush.reach == .allTenants { report.allTenants = true }
            if flush.prefix == NamedPrefixes.others {
                // Some of them may have named sessions.
                report.prefixes = [KeyBytes(flush.prefix).description]
            } else if !flush.prefix.isEmpty {
                let sessions: SessionPrefixes = node.shared.topology?.sessions ?? .empty
                report.prefixes = [keyMask().prefix(KeyBytes(flush.prefix).description, tenant: report.tenant)]
                if !sessions.contains(prefix: flush.prefix, tenant: flush.tenant) { report.exceptSessions = true }
            }
            if flush.dueUnixSeconds > 0 { report.dueUnixMilliseconds = UInt64(flush.dueUnixSeconds) * 1000 }
            let ended = min(flush.ended, now)
            return EventReport(
                report,
                host: gateway ?? address?.description ?? node.shared.configuration.name,
                during: min(flush.began, ended)...ended,
                times: max(1, Int(flush.count))
            )
        }
    }

    private func event(of gateway: GatewayRoster.Gateway, _ change: String) -> EventReport {
        let names = node.shared.knownTenants
        let tenants = gateway.tenants.keys.compactMap { names[$0] }.sorted()
        let report = GatewayEventReport(address: gateway.address, version: gateway.version, tenants: tenants)
        return EventReport(
            report,
            host: gateway.name,
            change: change,
            unixMilliseconds: node.shared.now.unixMilliseconds
        )
    }

    private func load() async {
        if loading == nil {
            loading = Task {
                let lists = await file.load().compactMap { try? JSONDecoder().decode(EventList.self, from: Data($0)) }
                journal.restore(lists)
                if lists.contains(where: { $0 != $0.recordable }) { file.replaceAtNextAppend() }
            }
        }
        await loading?.value
    }

    private func save() {
        func records(_ list: EventList?) -> [[UInt8]] {
            list.flatMap { try? JSONEncoder().encode($0) }.map { [Array($0)] } ?? []
        }
        file.append(records(journal.takeUnsaved())) { records(journal.all) }
    }
}

extension Node {
    /// Their names, sorted.
    func otherLivingMembers() async -> [String] {
        await members().filter { !$0.isOwn && $0.record.isLiving }.map(\.record.name)
    }
}
