package import AdminServer
import CacheNode
import ClusterControl
import ClusterCore
import Encryption
import Glibc
package import Logging
import Membership
package import NodeRuntime
import PeerProtocol
package import Reactor
import Release
package import Restarts
package import Settings
package import Startup
import Synchronization
package import SystemdSupport

/// The admin port's view of a node.
package final class Administration: NodeAdministration {
    /// How long the status lists a task after it has ended.
    private static let newsMilliseconds: UInt64 = 60_000

    let node: Node
    let nodeSettings: NodeSettings
    let others: MemberReports
    let eventKeeper: EventKeeper
    private let makeKeyMask: @Sendable () -> KeyMask
    let historyKeeper: HistoryKeeper
    let tenantReporter: TenantReporter
    let localReadSurvey: LocalReadSurvey
    private let writer: LogWriter
    private let arena: SharedArena?
    private let allowedBytes = NodeSettings(host: .current(environment: [:])).memoryBytesUnthrottled
    /// The chart sets the variable from a label, which Kubernetes replaces with nothing if the pod lacks it.
    private let isZoneExpected: Bool
    let running: RunningSettings
    private let restarts: RestartTasks
    private let recorder: StatisticsRecorder
    private let profiler: MemoryProfiler
    private let prefixWatch: PrefixWatch
    private let state = Mutex(State())

    private struct State {
        var hasEnded = false
        var wasSeenSince = false
        /// The other members' last reports, used when they do not respond.
        var statistics: [String: (report: StatisticsReport, at: Instant)] = [:]
    }

    package init(
        node: Node,
        settings: NodeSettings,
        running: RunningSettings,
        restarts: RestartTasks,
        arena: SharedArena?,
        writer: LogWriter,
        logger: Logger
    ) {
        self.restarts = restarts
        self.node = node
        self.nodeSettings = settings
        self.running = running
        self.arena = arena
        self.writer = writer
        isZoneExpected = settings.zone.isEmpty && getenv("HENGE_ZONE") != nil
        others = MemberReports(node: node)
        let separator = settings.prefixSeparator
        // The node's own prefixes count before the cluster has adopted them.
        let mask: @Sendable () -> KeyMask = {
            let sessions = SessionMask(node.shared.topology?.sessions ?? .empty, running.sessions)
            return KeyMask(sessions, separator: separator, secret: node.shared.activeKey?.material)
        }
        makeKeyMask = mask
        eventKeeper = EventKeeper(
            node: node,
            others: others,
            directory: settings.dataDirectory,
            logger: logger,
            keyMask: mask
        )
        historyKeeper = HistoryKeeper(node: node, others: others, directory: settings.dataDirectory, logger: logger)
        tenantReporter = TenantReporter(node: node, others: others)
        localReadSurvey = LocalReadSurvey(node: node, others: others)
        prefixWatch = PrefixWatch(shared: node.shared)
        recorder = StatisticsRecorder(node: node, name: settings.name, separator: settings.prefixSeparator)
        profiler = MemoryProfiler(shared: node.shared, separator: settings.prefixSeparator)
    }

    /// After a drain, waits at most 3 s for the command that follows it to fetch the final status.
    package func waitForLastLook() async {
        guard await node.snapshot()?.ownDrain?.state == .done else { return }
        state.withLock { $0.hasEnded = true }
        for _ in 0..<60 {
            if state.withLock({ $0.wasSeenSince }) { return }
            try? await Task.sleep(nanoseconds: 50_000_000)
        }
    }

    func status() async -> ClusterStatus {
        let (snapshot, condition) = await node.judgedSnapshot()
        let newsSince = SystemClock.read().unixMilliseconds - Self.newsMilliseconds
        state.withLock { if $0.hasEnded { $0.wasSeenSince = true } }
        let members = snapshot?.members.map { MemberStatus($0, impairments: condition?.impairments ?? []) } ?? []
        var status = ClusterStatus.empty
        status.cluster = nodeSettings.clusterName
        status.node = nodeSettings.name
        status.version = Release.version
        status.ready = condition != nil && snapshot?.isReady == true
        status.replicas = snapshot?.replicas ?? nodeSettings.replicas
        status.partition =
            snapshot.flatMap { $0.clusterID == nil ? nil : $0.isSafe ? "safe" : "available" }
            ?? nodeSettings.partition.rawValue
        status.leader = snapshot?.logLeader
        status.health = condition.map { HealthReport($0) }
        status.ring.hash = HexHash(snapshot?.ringHash ?? 0)
        status.ring.members = snapshot?.ringSize ?? 0
        status.ring.slices.total = Slice.count
        status.ring.slices.settled = snapshot?.settled ?? 0
        status.ring.slices.moving = snapshot?.moving ?? 0
        status.ring.slices.short = snapshot?.underReplicated ?? 0
        status.ring.slices.unavailable = condition?.unserved ?? 0
        status.ring.brake = snapshot?.rebalancePause.map { rebalancePause in
            RebalancePauseStatus(
                lost: rebalancePause.lost,
                members: rebalancePause.ringSize,
                left: snapshot?.rebalancePauseLeftMilliseconds.map { Int($0) }
            )
        }
        status.members = members
        status.tasks = ((snapshot?.drains ?? []).map(TaskReport.init) + restarts.own.all).filter {
            $0.endedUnixMilliseconds ?? .max > newsSince
        }
        status.clusterId = snapshot?.clusterID.map { HexHash($0) }
        status.fenceDelayMilliseconds = Int(snapshot?.fenceDelayMilliseconds ?? nodeSettings.fenceDelayMilliseconds)
        if let settings = snapshot?.cacheAside, settings.isOn {
            status.cacheAside = CacheAsideStatus(
                prefixes: settings.prefixes,
                waitMilliseconds: settings.waitMilliseconds,
                windowMilliseconds: settings.windowMilliseconds
            )
            status.cacheAside?.holdOffMilliseconds = settings.holdOffMilliseconds
            status.cacheAside?.exceptions = settings.exceptions
            status.cacheAside?.observed = settings.observed
            status.cacheAside?.noWaitPrefixes = settings.noWaitPrefixes
        }
        // A node that has never had a log does not know the cluster's version.
        if let snapshot, snapshot.logIndex > 0 || snapshot.upgrade.version >= .oldest {
            status.clusterVersion = Int(snapshot.upgrade.version.number)
            status.upgrade = UpgradeReport(snapshot.upgrade)
        }
        let gateways = node.shared.gateways.statistics.gateways
        if gateways > 0 { status.gateways = gateways }
        if let differences = snapshot?.settingsDifferences, !differences.isEmpty {
            status.membersWithOtherSettings = differences.map(\.name)
        }
        var warnings = condition.map { $0.impairmentWarnings + $0.differenceWarnings + self.warnings(of: $0) } ?? []
        if condition?.seeking != nil, let text = refusals() { warnings.append(text) }
        status.lastOutage = snapshot?.lastOutage.flatMap { OutageReport($0, now: node.shared.now) }
        if let outage = status.lastOutage, outage.needsFlush(node.shared) { warnings.append(outage.summary) }
        if let advice = running.listenerAdvice { warnings.append(advice) }
        // The applications' warnings come last, because `top` and a long `status` show only the first few.
        if condition != nil { warnings += tenantReporter.health.board.warnings }
        if !warnings.isEmpty { status.warnings = warnings }
        return status
    }

    private func warnings(of condition: ClusterCondition) -> [String] {
        var condition = condition
        condition.isZoneExpected = isZoneExpected
        return condition.warnings + prefixWatch.warnings
    }

    /// This node's report, followed by those of the other members if the request covers the cluster.
    func parts<Report: Decodable>(
        _ own: Report,
        _ typed: Get<Report>,
        query: String = "",
        _ reach: Reach,
        isPatient: Bool = false
    ) async -> [Report] {
        guard reach == .cluster else { return [own] }
        let names = await node.members().filter { !$0.isOwn && $0.record.isLiving }.map(\.record.name)
        let reports = await others.ask(typed, query: query, of: names, isPatient: isPatient)
        return [own] + names.compactMap { reports[$0] }
    }

    /// A node only knows the tasks since its own start, so the other members are queried too.
    func tasks(_ reach: Reach) async -> TaskList {
        let own = TaskList(tasks: (await node.snapshot()?.drains.map(TaskReport.init) ?? []) + restarts.own.all)
        return TaskList(sum: await parts(own, api.tasks, reach))
    }

    func ring(key: NamedKey?) async -> RingReport {
        let snapshot = await node.snapshot()
        var placement: RingReport.Placement?
        if let key, let found = await node.placement(of: key.stored) {
            placement = .empty
            placement?.key = key.key
            placement?.hash = HexHash(found.hash)
            placement?.slice = found.slice
            placement?.epoch = UInt64(found.epoch)
            placement?.holder = found.primary
            placement?.successors = found.successors
            placement?.inSync = found.inSync
        }
        return RingReport(
            hash: HexHash(snapshot?.ringHash ?? 0),
            members: (snapshot?.members ?? []).map {
                RingReport.Member(
                    name: $0.record.name,
                    primaries: RingReport.Share(now: Int($0.report.primaries), wanted: $0.desiredPrimaries),
                    copies: RingReport.Share(now: Int($0.report.storedSlices), wanted: $0.desiredSlices)
                )
            },
            placement: placement
        )
    }

    /// Starts to drain a node, or returns the drain that is already running. `name` may be an address.
    func drain(
        node name: String,
        force: Bool,
        by caller: String
    ) async throws(AdministrationError) -> TaskReport {
        try await order(force ? .drainByForce : .drain, name, by: "\(caller) at \(nodeSettings.name)")
    }

    /// Starts a hot restart. For one node, it returns when the preflight has passed.
    func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport {
        try await restarts.start(request)
    }

    func undrain(node name: String) async throws(AdministrationError) -> TaskReport {
        try await order(.undrain, name)
    }

    /// Returns the task that the request has started or ended.
    private func order(
        _ order: NodeOrder,
        _ target: String,
        by caller: String = ""
    ) async throws(AdministrationError) -> TaskReport {
        let name = await node.members().first { $0.record.isCalled(target) }?.record.name ?? target
        switch await node.order(order, node: name, by: caller) {
        case .accepted: break
        case .unknownNode: throw .unknownNode(name, members: await memberNames())
        case .refused(let refusal):
            throw .refused(check: order == .undrain ? "state" : "copies", detail: refusal.description)
        }
        guard let task = await node.snapshot()?.drains.last(where: { $0.node == name }) else {
            throw .unavailable("\(name) accepted the request but has not reported its task: query that node")
        }
        return TaskReport(task)
    }

    /// Makes the cluster forget a member that is down and will not return.
    func forget(node name: String) async throws(AdministrationError) -> MembersReport {
        switch await node.forget(node: name) {
        case .accepted: return MembersReport(node: name, members: await memberNames())
        case .unknownNode: throw .unknownNode(name, members: await memberNames())
        case .refused(let refusal): throw .refused(check: "liveness", detail: refusal.description)
        }
    }

    /// Forms a cluster with the seeds that answer, without a majority of them.
    func form() async throws(AdministrationError) -> MembersReport {
        switch await node.form() {
        case .accepted: return MembersReport(node: nodeSettings.name, members: await memberNames())
        case .unknownNode: throw .unknownNode(nodeSettings.name)
        case .refused(let refusal): throw .refused(check: "cluster", detail: refusal.description)
        }
    }

    /// Ends the rebalance pause on all reachable members, so that they remove failed members from the ring.
    func resumeRebalancing() async throws(AdministrationError) -> ResumptionReport {
        let release = await node.resumeRebalancing()
        if release.told.isEmpty { throw .unavailable("the node has stopped") }
        return ResumptionReport(told: release.told, unreachable: release.unreachable)
    }

    func runDoctorCheck() async throws(AdministrationError) -> DoctorReport {
        async let setups = parts(settings(), api.settings, .cluster, isPatient: true)
        async let gaps = localReadSurvey.gaps(isThorough: true)
        guard var doctorCheck = await node.runDoctorCheck(), let condition = await node.judgedSnapshot().condition
        else {
            throw .unavailable("the node has stopped")
        }
        doctorCheck.condition = condition
        let survey = await node.surveyPaths(after: doctorCheck)
        if let survey { doctorCheck.add(survey) }
        var findings = doctorCheck.findings.map {
            DoctorReport.Finding(check: $0.check.rawValue, member: $0.member, text: $0.text)
        }
        if doctorCheck.seeking != nil, let text = refusals() {
            findings.append(DoctorReport.Finding(check: DoctorFinding.Check.key.rawValue, member: nil, text: text))
        }
        var report = DoctorReport(
            node: nodeSettings.name,
            settings: doctorCheck.settings,
            members: doctorCheck.members.map { member in
                var row = DoctorReport.Member.empty
                row.name = member.record.name
                row.cluster = member.record.cluster.description
                row.liveness = MemberStatus.liveness(of: member.record)
                row.udpOut = DoctorReport.Reachability(doctorCheck.udpOut(member))
                row.udpBack = DoctorReport.Reachability(doctorCheck.udpBack(member))
                row.tcpOut = DoctorReport.Reachability(member.tcpOut)
                row.tcpBack = DoctorReport.Reachability(member.tcpBack)
                row.clock = member.clockMilliseconds.map { Int($0) }
                row.settings = doctorCheck.hasEqualSettings(member)
                return row
            },
            findings: findings
        )
        var warnings = warnings(of: condition) + condition.diskSetupWarnings
        if let warning = survey?.warning { warnings.append(warning) }
        warnings += SetupWarnings.merged(await setups) + tenantReporter.health.board.warnings
        if !warnings.isEmpty { report.warnings = warnings }
        report.withoutLocalReads = await gaps
        return report
    }

    /// For a node that finds no cluster: the traffic rejected since its start because keys or cluster names differ.
    private func refusals() -> String? {
        var counts: [(cause: EncryptionRefusal, count: UInt64)] = []
        for cause in [EncryptionRefusal.unknownKey, .plain, .foreignCluster] {
            let statistics = node.shared.encryptionMetrics
            let count = (statistics?.gossip.refused[cause] ?? 0) + (statistics?.connectionsRefused[cause] ?? 0)
            if count > 0 { counts.append((cause, count)) }
        }
        guard !counts.isEmpty else { return nil }
        let text = counts.map { "\($0.count) \($0.cause.rawValue)" }.joined(separator: ", ")
        return
            """
            this node has rejected packets and connections from other nodes since it started (\(text)): use the \
            same cluster key (or none) and the same --cluster-name on all nodes
            """
    }

    private func memberNames() async -> [String] { await node.members().map(\.record.name) }

    func settings() async -> SettingsReport { running.report(keyRing: node.shared.keyIDs) }

    /// Takes samples of the node's statistics until it is cancelled.
    package func keepHistory() async { await recorder.run { await historyKeeper.add($0) } }

    /// Records events, and exchanges them with the other members, until it is cancelled.
    package func keepEvents(of gate: AdminGate) async {
        while !Task.isCancelled {
            await tenantReporter.advance(lost: eventKeeper.lostHosts)
            await eventKeeper.advance(changes: gate.changes)
            await SharedTimer.wait(everyMilliseconds: 1000)
        }
    }

    /// Call it when the node has ended. It waits only briefly for the disk, because clients wait during a hot restart.
    package func saveEventsAndHistory(of gate: AdminGate, isRestarting: Bool) async {
        await RecordFile.waiting(atMost: .milliseconds(isRestarting ? 50 : 500)) { [self] in
            await historyKeeper.finish()
            await eventKeeper.finish(changes: gate.changes)
        }
    }

    /// Simulates other capacities until it is cancelled.
    package func predictHitRatios() async { await profiler.simulate() }

    /// Reports `RequestProblems` to the log and the other members, until it is cancelled.
    package func watchProblems(logger: Logger) async {
        await ProblemWatch(shared: node.shared, logger: logger).run(node.note(problems:))
    }

    /// Warns of cache-aside prefixes that match no traffic, until it is cancelled.
    package func watchPrefixes(logger: Logger) async {
        await prefixWatch.run(logger: logger) {
            await node.snapshot()?.cacheAside
        } statistics: {
            let living = await node.members().filter { !$0.isOwn && $0.record.isLiving }.map(\.record.name)
            let reports = await others.ask(api.figures, of: living, isPatient: true)
            let own = await statistics()
            return reports.count == living.count ? [own] + Array(reports.values) : nil
        }
    }

    /// Reports the disk tier, if there is one, to the log and the other members, until it is cancelled.
    package func watchDiskTier(logger: Logger) async {
        guard let file = nodeSettings.disk.file else { return }
        let sharesDevice = BlockDevice.isShared(by: file, and: nodeSettings.dataDirectory)
        await DiskTierWatch(node: node, sharesDeviceWithLog: sharesDevice, logger: logger).run()
    }

    func statistics() async -> StatisticsReport { await recorder.statistics() }

    func log() async -> LogReport { LogReport(node: nodeSettings.name, lines: writer.tail) }

    package func history(_ reach: Reach, since: UInt64) async -> HistoryReport {
        let own = await historyKeeper.ownHistory(since: since)
        guard reach == .cluster else { return own }
        var sum = HistoryReport(
            node: own.node,
            sum: await parts(own, api.history, query: "since=\(since)", reach, isPatient: since == 0)
        )
        if sum.samples.contains(where: { $0.told < $0.members }) {
            sum.complete(from: await historyKeeper.sums(tenant: nil, since: since))
        }
        return sum
    }

    package var keyMask: KeyMask { makeKeyMask() }

    package func traffic(_ reach: Reach) async -> TrafficReport {
        TrafficReport(sum: await parts(recorder.traffic(), api.traffic, reach))
    }

    func memory(_ reach: Reach) async -> MemoryReport {
        let (traffic, subprefixes) = recorder.trafficWithSubprefixes()
        async let own = profiler.report(with: traffic, subprefixes: subprefixes)
        guard reach == .cluster else { return await own }
        let names = await node.members().filter { !$0.isOwn && $0.record.isLiving }.map(\.record.name)
        let reports = await others.ask(api.memory, of: names, isPatient: true)
        var report = MemoryReport(sum: [await own] + names.compactMap { reports[$0] }, sliceCount: Slice.count)
        report.missingMembers = names.filter { reports[$0] == nil }.sorted()
        return report
    }

    package func overview() async -> OverviewReport {
        let living = await node.members().filter { !$0.isOwn && $0.record.isLiving }.map(\.record.name)
        var fresh = await others.ask(api.figures, of: living)
        fresh[nodeSettings.name] = await statistics()
        let status = await status()
        let (names, now) = (status.members.map(\.name), SystemClock.read())
        let known = state.withLock { [fresh] state in
            for (name, report) in fresh { state.statistics[name] = (report, now.instant) }
            state.statistics = state.statistics.filter { names.contains($0.key) }
            return state.statistics
        }
        let nodes = names.map { name in
            let age = fresh[name] == nil ? known[name].map { now.instant.milliseconds(since: $0.at) } : nil
            return OverviewReport.Node(name: name, statistics: known[name]?.report, ageMilliseconds: age)
        }
        let transfers = names.flatMap { fresh[$0]?.transfers ?? [] }
        var overview = OverviewReport(
            unixMilliseconds: now.unixMilliseconds,
            status: status,
            nodes: nodes,
            transfers: transfers,
            cacheAside: names.flatMap { known[$0]?.report.cacheAside ?? [] }
        )
        if let observed = status.cacheAside?.observed, !observed.isEmpty {
            let parts = names.flatMap { known[$0]?.report.observations ?? [] }
            let bounds = fresh[nodeSettings.name]?.bounds ?? []
            overview.observations = observed.map { ObservationReport(prefix: $0, sum: parts, bounds: bounds) }
        }
        return overview
    }

    package func ask(
        node name: String,
        _ target: String
    ) async throws(AdministrationError) -> (status: Int, body: [UInt8])? {
        if name == nodeSettings.name { return nil }
        switch await node.ask(node: name, target) {
        case nil: throw .unknownNode(name, members: await memberNames())
        case .some(nil): throw .unavailable("\(name) does not answer")
        case .some(.some(let answer)): return (Int(answer.status), answer.body)
        }
    }

    /// Takes a second if a member does not respond.
    func compareSettings() async throws(AdministrationError) -> SettingsComparison {
        guard let doctorCheck = await node.runDoctorCheck() else { throw .unavailable("the node has stopped") }
        func entries(_ text: String) -> [String: String] {
            let pairs = text.split(separator: "\n").map { $0.split(separator: " = ", maxSplits: 1).map(String.init) }
                .filter { $0.count == 2 }.map { ($0[0], $0[1]) }
            return Dictionary(pairs) { first, _ in first }
        }
        var members = doctorCheck.members.map {
            SettingsComparison.Member(name: $0.record.name, settings: ($0.reply?.allSettings).map(entries))
        }
        members.append(SettingsComparison.Member(name: nodeSettings.name, settings: entries(doctorCheck.allSettings)))
        return SettingsComparison(node: nodeSettings.name, members: members.sorted { $0.name < $1.name })
    }

    func reload() async throws(AdministrationError) -> ReloadReport {
        try await running.reload(adoptedBy: node.adopt)
    }

    package func events(_ reach: Reach, changes: [ChangeReport]) async -> EventList {
        await eventKeeper.collect(changes: changes)
        guard reach == .cluster else { return await eventKeeper.ownEvents }
        return await eventsOfCluster()
    }

    /// This node's events, and those that the other members have not shared yet.
    func eventsOfCluster() async -> EventList {
        let living = await node.otherLivingMembers()
        let reports = await others.ask(api.events, query: "changes", of: living)
        return await eventKeeper.events(with: Array(reports.values))
    }

    package func metrics() async -> String {
        guard case (let snapshot?, let condition) = await node.judgedSnapshot() else { return "" }
        return Metrics.text(
            snapshot,
            condition,
            node.shared,
            prediction: profiler.prediction,
            settingsHash: running.comparedHash,
            allowedBytes: allowedBytes,
            storeBytes: arena?.occupiedBytes ?? 0
        ) + TenantMetrics.text(tenantReporter) + Metrics.unusableFiles.text(running.unusableFileCount)
    }

    package func liveness() async -> Bool { await node.isLively() }

    package func readiness() async -> Readiness {
        guard let snapshot = await node.snapshot() else { return Readiness(ready: false, reasons: ["stopped"]) }
        return Readiness(ready: snapshot.takesClients, reasons: snapshot.notReadyBecause)
    }
}
