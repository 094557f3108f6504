import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Membership

/// Runs `ServiceCheck`, `ItemsCheck` and `TruthCheck` on the real faults and on the health report that `status` prints.
/// It only reads the nodes, so it changes no trace.
final class ClusterWatch {
    private typealias Report = (process: Process, condition: ClusterCondition)

    /// In a large cluster, only so many healthy members are asked.
    private static let observersMax = 8
    /// A report counts the absent members in place of their names if there are more.
    private static let namesMax = 5
    /// A fault may have begun so long before it was seen here.
    private static let lagNanoseconds: UInt64 = 400_000_000

    private unowned let world: World
    private var faults = FaultRecord()
    private var service = ServiceCheck()
    private var items = ItemsCheck()
    private var truth = TruthCheck()
    private var settledAt: UInt64 = 0
    private var departing: [Process] = []
    /// When a machine last announced its stop. The re-replication delay counts from there. Looked up only.
    private var announcedAt: [Int: UInt64] = [:]
    private(set) var outages = OutageRecord()

    init(_ world: World) { self.world = world }

    // MARK: - Events

    /// Looks at the cluster just before the step.
    func prepare(for step: Scenario.Step) {
        look()
        switch step {
        case .reset(let machine, _): noteFailure(of: machine)
        case .drain, .drainSick, .forget, .wipe, .restore, .replaceMachine, .swapAddresses, .setReplicas:
            items.noteShrinking()
        default: break
        }
    }

    func note(_ event: ControlEvent) {
        switch event {
        case .formed, .recovered, .forkDetected, .rejoins, .joinsOlderCluster: truth.noteLoss(at: world.time)
        default: break
        }
    }

    /// A process has been told to stop, or to restart.
    func noteDeparture(of process: Process) {
        departing.removeAll { !$0.isAlive }
        departing.append(process)
        announcedAt[process.node.index] = world.time
    }

    func noteRequests(bytes: Int) { items.noteRequests(bytes: bytes) }

    /// - Parameter lostVersion: the item's version, if its record on the disk was unreadable.
    func noteEviction(of hash: UInt64, lostVersion: UInt64?, at process: Process) {
        items.noteEviction(of: hash)
        if !items.hasShrunk, departing.contains(where: stopsWithLastCopy) { items.noteShrinking() }
        guard let lostVersion, process.disk?.disk.hasHadFault == true, !world.options.isUnrepaired,
            let other = world.runningMembers.first(where: {
                $0 !== process && keepsThroughRestart(hash, lostVersion, $0)
                    && hasWorkingPath(process.node.index, $0.node.index)
            })
        else { return }
        world.fail(
            .quality(.items),
            "ITEMS: \(process.node.name) has evicted an unreadable item that \(other.node.name) still has"
        )
    }

    /// To a node, a peer behind a faulty path looks like one that has crashed.
    private func hasWorkingPath(_ one: Int, _ other: Int) -> Bool {
        !world.network.isBlocked(one, other) && !world.network.isBlocked(other, one)
            && ![one, other].contains { if case .sick = faults[$0] { true } else { false } }
    }

    /// Whether a planned restart is all that keeps the process from supplying the item.
    private func keepsThroughRestart(_ hash: UInt64, _ version: UInt64, _ process: Process) -> Bool {
        let (index, slice, now) = (process.node.index, Slice.index(of: hash), world.now(process))
        guard world.monitor.stopped.contains(index), world.monitor.keeping.contains(index),
            !process.control.cluster.isInSync(process.control.topology.ownNodeGeneration, in: slice)
        else { return false }
        return process.shards.withShard(process.shards.index(of: slice)) { shard in
            var isFound = false
            shard.store.visit(hash: hash, now: now) { isFound = isFound || (!$0.isTombstone && $0.version == version) }
            return isFound && shard.store.lostItem(hash: hash, now: now) == nil
        }
    }

    private func report(_ finding: Finding?) {
        if let finding { world.fail(finding.kind, finding.text) }
    }

    // MARK: - Faults

    /// Runs all checks.
    func look() {
        if exchange(&settledAt, with: world.monitor.calmSince) != settledAt { items.noteSettled() }
        let failed = faults.update(presentFaults(), at: world.time)
        world.noteLastingFaults(faults)
        outages.note(faults, failed: failed.filter { !world.monitor.stopped.contains($0) }, at: world.time)
        for machine in failed {
            noteFailure(of: machine)
            // Each broken link is a fault of its own.
            if case .brokenLinks(let peers) = faults[machine] { peers.dropFirst().forEach(noteFailure) }
        }
        let running = world.runningMembers.filter { !$0.isPaused }
        let healthy = running.filter { faults[$0.node.index] == nil }
        let reports = healthy.prefix(Self.observersMax).map { Report($0, condition(of: $0)) }
        checkService(healthy, reports)
        checkItems(running)
        checkAnnouncements(running)
        let waited = longestWait(at: healthy).map { world.time - $0.since } ?? 0
        truth.noteWait(nanoseconds: waited, faultsChangedAt: faults.changedAt)
        checkNames(reports)
    }

    private func condition(of process: Process) -> ClusterCondition {
        process.control.condition(now: world.now(process))
    }

    private func noteFailure(of machine: Int) {
        let zones = world.options.zones
        service.noteFailure(of: machine, zone: zones > 0 ? machine % zones : nil, faults, at: world.time)
    }

    private func presentFaults() -> [FaultRecord.Machine] {
        let isNetworkBad = world.network.isDegraded
        var machines = world.nodes.map { node in
            guard node.isMember, let process = node.process else { return FaultRecord.Machine(fault: .down) }
            return FaultRecord.Machine(fault: isNetworkBad ? .badNetwork : fault(of: process), process: process.number)
        }
        guard world.network.isSplit else { return machines }
        let running = machines.indices.filter { [nil, .badDisk, .slowThread].contains(machines[$0].fault) }
        for (index, fault) in FaultRecord.blame(among: running, isBlocked: world.network.isBlocked) {
            machines[index].fault = fault
        }
        return machines
    }

    private func fault(of process: Process) -> FaultRecord.Fault? {
        let node = process.node
        if let sickness = world.network.sick[node.index] { return .sick(sickness) }
        if process.isPaused { return .down }
        if process.slowThread != nil { return .slowThread }
        let isSyncSlow = node.syncMilliseconds > 0 || process.lastSyncEnd > world.time + 100_000_000
        let isTierBad = node.disk.map { $0.hasTrouble(since: world.time) || $0.has(.slowWrites, at: world.time) }
        return isSyncSlow || isTierBad == true ? .badDisk : nil
    }

    // MARK: - Service

    private func checkService(_ healthy: [Process], _ reports: [Report]) {
        var tolerance = ServiceCheck.Tolerance()
        tolerance.losses = reports.map(\.condition.survivableLosses).min() ?? 0
        tolerance.coversZone =
            world.options.zones > 0 && tolerance.losses > 0
            && reports.allSatisfy {
                let health = $0.condition.health
                return (health.failureTolerance ?? health.sentence).hasSuffix("zones may fail")
            }
        tolerance.readyCount = healthy.count { $0.isOpen && world.isServing($0) }
        tolerance.hasAbsentMembers = reports.contains { $0.condition.members.count > tolerance.readyCount }
        service.note(tolerance)
        guard service.expectsService else { return }
        let delay = world.members.map(\.fenceDelayMilliseconds).max() ?? 0
        let finding = service.judge(outage(healthy), faults, fenceDelayMilliseconds: delay, at: world.time)
        report(finding)
        if finding != nil { world.describeBare() }
    }

    private func outage(_ healthy: [Process]) -> ServiceCheck.Outage? {
        // A node that stops or restarts gives up its lease, and then waits for the open requests of its clients.
        let staying = healthy.filter { !$0.control.lifecycle.isDrainingClients && !$0.control.lifecycle.isRestarting }
        if let process = staying.first(where: { $0.hasHadLease && !world.isServing($0) }) {
            return .init(text: "\(process.node.name) has no lease", lacksLease: true)
        }
        var isServed = [Bool](repeating: false, count: Slice.count)
        for process in world.runningMembers where faults[process.node.index] != .down {
            // A node that stutters serves between its pauses.
            guard process.control.leaseUntil > process.node.instant(at: world.time) else { continue }
            process.shards.withEach { shard in shard.servedSlices { slice, _ in isServed[slice] = true } }
        }
        let unserved = isServed.count { !$0 }
        if unserved > 0 { return .init(text: "\(unserved) slices are not served") }
        // A degraded node may delay requests, and so may the load.
        guard !faults.indices.contains(where: faults.isDegraded), !world.monitor.impaired.isEmpty else { return nil }
        return longestWait(at: healthy).map { .init(text: "client \($0.client) has no reply", since: $0.since) }
    }

    private func longestWait(at healthy: [Process]) -> (client: Int, since: UInt64)? {
        let waiting = healthy.filter(\.hasHadLease).flatMap(\.clients).compactMap { client in
            client.inFlight.first.map { (client: client.index, since: max($0.invoked, client.heardAt)) }
        }
        return waiting.min { $0.since < $1.since }
    }

    // MARK: - Items

    private func checkItems(_ running: [Process]) {
        // `TierWatch` checks the evictions of disk tiers. Light nodes have another memory after each start.
        guard world.options.load.disk == nil, !world.options.load.hasLightNodes else { return }
        let delay = max(evictionDelayMilliseconds(running) * 1_000_000, Self.lagNanoseconds)
        func hasJustLasted(since start: UInt64) -> Bool {
            start + delay <= world.time + Self.lagNanoseconds && start + delay > settledAt
        }
        for index in faults.indices {
            let isStopping = faults[index] == .down || world.nodes[index].process?.wasToldToStop == true
            if faults[index] == .down, hasJustLasted(since: faults.since(index)) { items.noteShrinking() }
            if isStopping, announcedAt[index].map(hasJustLasted) == true { items.noteShrinking() }
        }
        let owners = (running.map { $0.control.replicas }.max() ?? 0) + 1
        // A node may evict a large value for a small one, or for a large write that came just before the fault.
        let batchBytes = world.options.load.largeOneIn > 0 ? running.count << 20 : 0
        let finding = items.judge(
            isCalm: !world.monitor.isDisturbed,
            ownerCount: owners,
            slackBytes: batchBytes,
            at: world.time,
            stored: itemSizes
        )
        if finding != nil || items.isWatching, world.applies(.items, since: world.time) { report(finding) }
    }

    /// For how long a member may be down before the others evict items for its slices.
    private func evictionDelayMilliseconds(_ running: [Process]) -> UInt64 {
        let options = world.options
        let awaitsRoom = running.allSatisfy { $0.control.clusterVersion >= .seventh && $0.control.replicas > 0 }
        let roomWait = awaitsRoom ? min(options.roomWaitMilliseconds, options.forgetAfterMilliseconds ?? .max) : 0
        return max(options.rereplicationDelayMilliseconds, roomWait)
    }

    /// Whether the process has to copy a slice to another node, because no healthy replica of it stays.
    private func stopsWithLastCopy(_ process: Process) -> Bool {
        guard process.isAlive, !process.control.lifecycle.isRestarting else { return false }
        let present = presentFaults()
        let staying = world.runningMembers.filter { other in
            [nil, .badDisk].contains(present[other.node.index].fault) && !departing.contains { $0 === other }
        }
        let own = process.control.topology.ownNodeGeneration
        let others = staying.map { $0.control.topology.ownNodeGeneration }
        return (0..<Slice.count).contains { slice in
            process.control.cluster.isInSync(own, in: slice)
                && !others.contains { process.control.cluster.isInSync($0, in: slice) }
        }
    }

    private func itemSizes() -> [UInt64: Int] {
        var sizes: [UInt64: Int] = [:]
        for process in world.runningMembers {
            let now = world.now(process)
            process.shards.withEach { shard in
                var slices: [Int] = []
                shard.servedSlices { slice, _ in slices.append(slice) }
                for slice in slices {
                    _ = shard.store.scan(slice: slice, from: 0, now: now) { item in
                        if !item.isTombstone { sizes[item.hash] = item.key.count + item.value.storedCount }
                        return true
                    }
                }
            }
        }
        return sizes
    }

    // MARK: - Truth

    private func checkAnnouncements(_ running: [Process]) {
        for process in running.filter({ !world.isServing($0) }).prefix(Self.observersMax) {
            truth.note(condition(of: process), of: process.node.name, process: process.number, settledAt: settledAt)
        }
        for process in running where world.isServing(process) { report(truth.judgeAnnouncement(of: process.number)) }
    }

    private func checkNames(_ reports: [Report]) {
        for index in faults.indices {
            guard let fault = faults[index], let patience = TruthCheck.patienceNanoseconds(for: fault),
                world.time - faults.changedAt >= patience, world.applies(.truth, since: world.time - patience / 2)
            else { continue }
            var culprit = TruthCheck.Culprit(machine: index, fault: fault, names: [world.nodes[index].name])
            if case .brokenLinks(let peers) = fault { culprit.names += peers.map { world.nodes[$0].name } }
            for (process, condition) in reports where condition.hasLease && mustName(culprit, process, condition) {
                let observer = (process.node.index, process.node.name)
                report(
                    truth.judge(
                        condition,
                        of: observer,
                        naming: culprit,
                        faultsChangedAt: faults.changedAt,
                        at: world.time
                    )
                )
            }
        }
    }

    /// Applies the documented limits of the report.
    private func mustName(_ culprit: TruthCheck.Culprit, _ observer: Process, _ condition: ClusterCondition) -> Bool {
        // The report does not list a node that has left, is forgotten or has never joined.
        guard let member = condition.members.first(where: { $0.name == culprit.names[0] }) else { return false }
        switch culprit.fault {
        case .down:
            return member.expectedMilliseconds == nil && condition.members.count { !$0.isLiving } <= Self.namesMax
        case .sick(let sickness):
            if sickness == .flappingPort,
                !world.network.sick.hasFlappedEnough(culprit.machine, since: faults.changedAt)
            {
                return false
            }
            // Without that, the clients' delays are those of another sick node.
            let hasLostPacket = world.network.sick.hasLostPacket(culprit.machine, since: faults.since(culprit.machine))
            if sickness == .largePackets, !hasLostPacket { return false }
            let voters = condition.members.filter { $0.isVoter && $0.name != member.name }
            let healthy = voters.count { voter in
                world.members.contains { $0.name == voter.name && faults[$0.index] == nil }
            }
            return truth.areClientsDelayed && !member.isWitness
                && member.lifecycle == .up && healthy >= max(2, voters.count / 2 + 1)
        default: return true
        }
    }
}
