import CacheNode
package import ClusterControl
import ClusterCore
import ClusterLog
import Leases
import Membership
package import PeerProtocol
import Raft
import SimulationSupport

// Starts, crashes, pauses and orderly stops of machines, and faults of the network between them.

extension World {
    static let shardsPerNode = 4

    /// Starts the process of a machine: a new generation, with only what the last process has left for it.
    package func start(_ index: Int) {
        let node = nodes[index]
        node.hasMissedStart = node.process.map { $0.isAlive && $0.wasToldToStop } ?? false
        if node.process?.isAlive == true { return }
        if case .removed = node.role { return }
        if node.isRetired { return }
        guard node.directory.version <= node.program else {
            log("\(node.name) cannot start: its directory is of cluster version \(node.directory.version)")
            return
        }
        if runningMembers.isEmpty {
            // Nobody remembers any epoch.
            monitor.served = Array(repeating: 0, count: Slice.count)
        }
        node.isPoweredOff = false
        node.clock.setFrozen(false, at: time)
        let generation = node.raiseGeneration(at: time)
        monitor.forgotten.remove(index)
        monitor.draining.remove(index)
        var replication = ReplicationConfiguration()
        replication.replicas = node.replicas
        replication.partition = node.partition
        replication.fenceDelayMilliseconds = node.fenceDelayMilliseconds
        replication.reads = trustsClocks ? options.reads : .primary
        if let permit = options.permitMilliseconds { replication.readMilliseconds = permit }
        replication.rules = options.rules.replication
        if options.isUnrepaired {
            (replication.rules.comparesDigests, replication.rules.repairsLostItems) = (false, false)
        }
        replication.clusterRules = options.rules.cluster
        // The clients write most keys every second.
        (replication.grantQuietMilliseconds, replication.grantsMax) = (10, 512)
        if let rate = options.load.sweepItemsPerSecond { replication.flushSweepItemsPerSecond = rate }
        if let count = options.load.resyncSlots { replication.resyncsMax = count }
        if let count = options.load.outcomesMax { replication.requestsKnownMax = count }
        if let bytes = options.load.snapshotBytesMax {
            replication.snapshotBytesMax = bytes
            replication.changedKeysMax = 16 * Self.shardsPerNode
            replication.inventoryMax = 2
        }
        if let bytes = options.load.bufferBytes {
            replication.buffers = BufferLimits(workerBytes: bytes)
            replication.resyncWindowBytes = (bytes / 4)...bytes
        }
        var configuration = ControlConfiguration()
        configuration.replication = replication
        configuration.workers = options.workers
        configuration.changeable = changeableSettings(of: node)
        configuration.newestVersion = node.program
        configuration.storedApplications = node.directory.applications
        configuration.hasDiskTier = node.disk != nil
        configuration.rules = options.rules.cluster
        configuration.log.raftRules = options.rules.raft
        configuration.log.rules = options.rules.slices
        if let drift = options.rules.leaseDriftPermille { configuration.log.leases.driftPermille = drift }
        var membership = MembershipConfiguration()
        membership.clusterName = Self.clusterName
        membership.rules = options.rules.membership
        var dataPlane = DataPlaneConfiguration()
        if options.load.hasTenants { dataPlane.users = Self.users }
        if let timeout = options.load.writeTimeoutMilliseconds { dataPlane.writeMilliseconds = timeout }
        dataPlane.buffers = replication.buffers
        dataPlane.rules = options.rules.replication
        if options.load.hasNodeLocalReads, trustsClocks {
            dataPlane.near.memoryBytes = NearRaceScript.memoryBytes
            dataPlane.near.localAfterMilliseconds = index == 0 ? 50 : 0
            if index == 0 { dataPlane.near.valueBytesMin = 0 }
        }
        let (kept, handoff) = (node.keptMemory.take(), node.handoff.take())
        let disk = openDisk(of: node)
        let (shards, arena, origin, hasEvicted) = makeStore(node, from: kept, disk: disk?.log, replication)
        let own = MemberRecord(
            id: node.id,
            generation: generation,
            name: node.name,
            zone: options.zones == 0 ? "" : "z\(index % options.zones)",
            weight: weight(of: index),
            client: Endpoint(node.endpoint.address, port: 11_211),
            cluster: node.endpoint,
            admin: Endpoint(node.endpoint.address, port: 11_411),
            protocolVersion: Frame.version,
            memoryBytes: UInt64(options.load.memoryBytes),
            sawThree: node.directory.sawThree
        )
        var control = ControlPlane(
            configuration: configuration,
            membership: membership,
            own: own,
            seeds: seedList(of: node),
            remembered: node.directory.peers,
            stored: node.directory.logDisk.log,
            memory: node.directory.memory,
            storedVersion: node.directory.version,
            now: node.instant(at: time),
            randomSeed: random.next()
        )
        if let origin { control.inherit(KeptStore(origin: origin, validUntil: .distantFuture)) }
        if let handoff { control.inherit(handoff.routes) }
        let process = Process(
            node: node,
            number: processes.count,
            generation: generation,
            arena: arena,
            shards: shards,
            control: control
        )
        process.hasStartedEmpty = origin == nil && node.disk == nil
        (process.applications, process.isSuccessor) = (node.directory.applications, handoff != nil)
        if handoff == nil { process.savedStore = kept }
        observeEvictions(at: process, leftOutOf: hasEvicted ? kept : nil)
        let hasRunBefore = node.directory.memory.members != nil
        let openMisses = makeOpenMisses(mayHaveLostMissesAt: hasRunBefore ? node.instant(at: time) : nil)
        if let misses = handoff?.misses { openMisses.inherit(misses) }
        process.openMisses = openMisses
        startKeptDeletes(of: process, passed: handoff?.deletes)
        for worker in 0..<options.workers {
            process.workers.append(
                WorkerBox(
                    plane: DataPlane(
                        worker: UInt16(worker),
                        shards: shards,
                        openMisses: openMisses,
                        keptDeletes: process.keptDeletes,
                        configuration: dataPlane,
                        topology: process.control.topology
                    )
                )
            )
        }
        for worker in process.workers { worker.plane.closureProbe = closedConnections }
        let roles: [SimulatedThread.Role] = [.control] + process.workers.map { _ in .worker } + [.replication]
        process.threads = roles.enumerated().map { SimulatedThread(index: $0, role: $1, rules: options.rules) }
        processes.append(process)
        node.process = process
        log("\(node.name) starts in generation \(generation)")
        monitor.isDisturbed = true
        quality.noteStart(at: time)
        if node.isMember { faults.noteChange(of: .node(index)) }
        if let disk { startDisk(disk.driver, in: process, kept: kept) }
        reportDiskTier(of: process)
        adopt(handoff?.clients ?? [], process)
        if handoff == nil { awaitLocalLeases(process) }
        for thread in process.threads where !process.isPaused { finishTurn(process, thread) }
        release()
    }

    /// The shell's wait before a start. Most starts are later anyway, and do without it.
    private func awaitLocalLeases(_ process: Process) {
        let wait = LocalLease.settleMilliseconds * 1_000_000
        guard options.load.hasLocalReads || options.load.hasNodeLocalReads,
            options.rules.replication.generationsOutlastLeases,
            let endedAt = process.node.endedAt, time < endedAt + wait
        else { return }
        (process.isPaused, process.pausedAt) = (true, time)
        schedule(.application { [unowned self] in if process.isPaused { resume(process) } }, after: wait)
    }

    /// Starts every member that is not running.
    package func startAll() {
        for node in members { start(node.index) }
    }

    /// Repeats the starts that came while a process was still stopping, if the cluster cannot settle without those nodes:
    /// the others have no quorum, or a blank node or gateway has no seed. Otherwise it must settle while they stay down.
    func repeatNeededStarts() {
        let missed = members.filter { $0.hasMissedStart && $0.process == nil }
        if missed.isEmpty { return }
        let running = runningMembers
        let (ids, withLog) = (running.map(\.node.id), running.filter { $0.control.cluster.logIdentity != 0 })
        let lacksQuorum = !running.contains { isServing($0) || $0.control.cluster.isQuorum(ids.contains) }
        let lacksSeed = withLog.count < running.count && !withLog.contains { seeds.contains($0.node.index) }
        for node in missed where lacksQuorum || lacksSeed && seeds.contains(node.index) { start(node.index) }
        if let seed = seedAwaitedByGateway { start(seed.index) }
    }

    /// Whether a gateway has not heard of any node but its seeds.
    var hasBlankGateway: Bool {
        gatewayMachines.contains { $0.process?.gateway?.follower.knownNodes.addresses.isEmpty == true }
    }

    /// A seed that has missed its start, if a blank gateway has no other that runs.
    var seedAwaitedByGateway: SimulatedNode? {
        let seeds = (gatewaySeeds ?? seeds).map { nodes[$0] }
        return seeds.allSatisfy { $0.process == nil } && hasBlankGateway ? seeds.first(where: \.hasMissedStart) : nil
    }

    /// The second machine and those of a second cluster are named by their host names, the others by address. A cluster's
    /// only seed has no seeds itself.
    private func seedList(of node: SimulatedNode) -> [HostAndPort] {
        let indices = if case .outsider(let clones) = node.role { clones } else { seeds }
        if indices == [node.index] { return [] }
        return indices.map {
            HostAndPort(
                host: $0 == 1 || node.isStranger ? nodes[$0].host : nodes[$0].endpoint.address.description,
                port: 11_311
            )
        }
    }

    /// Kills the process at once. After a power loss, its peers see no connection close.
    package func crash(_ index: Int, isPowerLoss: Bool = false) {
        if dropHandoff(nodes[index]) {
            monitor.stopped.remove(index)
            hurt(index)
        }
        guard let process = nodes[index].process, process.isAlive else { return }
        log("\(nodes[index].name) \(isPowerLoss ? "loses its power" : "crashes")")
        if nodes[index].isMember { CrashWatch.begin(process, in: self) }
        nodes[index].isPoweredOff = isPowerLoss
        hurt(index)
        // Where both sides of a split keep serving, each has replicas of its own.
        if !isSafe, network.isSplit { monitor.isLossAllowed = true }
        monitor.crashed.insert(index)
        if isPowerLoss {
            faults.noteFault(of: .machine(index))
            process.lostPowerAt = time
            nodes[index].directory.logDisk.losePower()
            nodes[index].directory.deletes.log = []
        }
        end(process, isOrderly: !isPowerLoss)
        if isPowerLoss { nodes[index].disk?.losePower() }
    }

    /// No slice has two of its nodes in one zone, so this counts as the loss of one node.
    func loseZone(_ zone: Int) {
        let lost = members.map(\.index).filter { options.zones > 0 && $0 % options.zones == zone }
        let unhurt = lost.filter { !monitor.impaired.contains($0) }
        for index in lost { crash(index, isPowerLoss: true) }
        if options.zones > monitor.replicas { monitor.impaired.subtract(unhurt.dropFirst()) }
    }

    /// A node that was to come back with its items has lost some.
    func noteLostStore(of index: Int) {
        monitor.stopped.remove(index)
        hurt(index)
    }

    /// Marks a node as impaired: its data may be lost or out of sync. A node that was stopped and is running again no
    /// longer counts as having handed off its slices.
    func hurt(_ index: Int) {
        faults.noteFault(of: .node(index))
        noteFailure(ofMachine: index)
        monitor.impaired.insert(index)
        monitor.doubted.remove(index)
        if isAlive(index) { monitor.stopped.remove(index) }
    }

    /// The machines against which a fault of the network at these counts. In a pair, nobody can tell whose fault it is.
    func suspects(ofFaultAt indices: [Int]) -> [Int] {
        runningMembers.count < 3 ? indices + runningMembers.map(\.node.index) : indices
    }

    /// Marks a node's data as intact but possibly out of sync. If both sides may serve, their merge can lose some.
    func doubt(_ index: Int) {
        guard isSafe else { return hurt(index) }
        faults.noteFault(of: .node(index))
        if monitor.impaired.insert(index).inserted { monitor.doubted.insert(index) }
    }

    /// The kernel closes what the process had open.
    func end(_ process: Process, isOrderly: Bool) {
        guard process.isAlive else { return }
        watchTier(of: process)
        process.disk?.end()
        process.isAlive = false
        process.node.endedAt = time
        process.isPaused = false
        process.backlog = []
        if process.node.process === process { process.node.process = nil }
        for connection in connections {
            if connection.opener === process, connection.atOpener.isOpen {
                connection.atOpener.isOpen = false
                if isOrderly { sayClosed(connection, toOpener: false) }
            }
            if connection.acceptor === process, connection.atAcceptor.isOpen {
                connection.atAcceptor.isOpen = false
                if isOrderly { sayClosed(connection, toOpener: true) }
            }
        }
        if isOrderly { endRelaying(by: process) }
        for client in process.clients { client.lose(in: self) }
        process.clients = []
    }

    /// SIGSTOP.
    package func pause(_ index: Int) {
        guard let process = nodes[index].process, process.isAlive, !process.isPaused else { return }
        log("\(nodes[index].name) is paused")
        hurt(index)
        process.isPaused = true
        process.pausedAt = time
    }

    /// SIGCONT.
    package func resume(_ index: Int) {
        if let process = nodes[index].process, process.isPaused { resume(process) }
    }

    func resume(_ process: Process) {
        log("\(process.node.name) goes on")
        let wasFrozen = process.node.clock.isFrozen
        process.node.clock.setFrozen(false, at: time)
        process.isPaused = false
        process.resumedAt = time
        if connections.contains(where: { $0.relay === process }) { release() }
        if time - process.pausedAt >= AbandonmentWatch.stallMilliseconds * 1_000_000 {
            for worker in process.workers {
                worker.plane.noteStall(now: process.node.instant(at: time), wasFrozen: wasFrozen)
            }
        }
        let backlog = process.backlog
        process.backlog = []
        // Queued events are delivered in order, shortly after; the threads run concurrently.
        for kind in backlog {
            if case .wake = kind { continue }
            queue.schedule(kind, at: time + 1000)
        }
        for thread in process.threads {
            thread.wakeAt = time + 1000
            queue.schedule(.wake(process, thread: thread.index), at: time + 1000)
        }
    }

    /// Cuts the network between two groups, both ways.
    package func partition(_ left: [Int], _ right: [Int]) {
        log("the network splits: \(left.map { nodes[$0].name }) from \(right.map { nodes[$0].name })")
        for a in left {
            for b in right {
                network.block(a, b)
                network.block(b, a)
            }
        }
        // If both sides keep serving, one of them will discard its data when it rejoins.
        for index in !isSafe ? left + right : suspects(ofFaultAt: left.count < right.count ? left : right) {
            hurt(index)
            faults.noteFault(of: .machine(index))
        }
    }

    /// Cuts one direction.
    package func cut(from: Int, to: Int) {
        log("nothing goes from \(nodes[from].name) to \(nodes[to].name)")
        network.block(from, to)
        noteFailure(between: from, to)
        // Without a third node to see that both are alive, this is a partition.
        let isSplit = !runningMembers.contains { $0.node.index != from && $0.node.index != to }
        for index in [from, to] {
            if isSplit { hurt(index) } else { doubt(index) }
            faults.noteFault(of: .machine(index))
        }
    }

    /// From now on, that many thousandths of all UDP and TCP packets are lost.
    package func loseOfAll(_ thousandths: UInt64) {
        log("of all packets \(thousandths) in a thousand are lost")
        network.lossThousandths = thousandths
        network.linkLossThousandths = thousandths
        // Any node's replicas may be late and get removed from the in-sync set.
        for node in members { hurt(node.index) }
    }

    /// Delays all traffic by up to that many milliseconds. Datagrams are reordered, and one in ten is duplicated.
    package func delayAll(_ milliseconds: UInt64) {
        log("the network delays by up to \(milliseconds) ms")
        network.delayMicroseconds = 1000...(milliseconds * 1000)
        network.duplicateThousandths = 100
        faults.noteFault(of: .everything)
    }

    package func heal() {
        log("the network is whole")
        network.delayMicroseconds = Network.usualDelayMicroseconds
        network.duplicateThousandths = Network.usualDuplicateThousandths
        network.unblockAll()
        network.sick.heal(at: time)
        healSlowThreads()
        network.clientLossThousandths = 0
        network.lossThousandths = 5
        network.linkLossThousandths = 0
        network.slowOneIn = 200
        release()
    }

    /// Resets every connection between two machines.
    package func resetConnections(_ left: Int, _ right: Int) {
        log("connections between \(nodes[left].name) and \(nodes[right].name) are reset")
        noteFailure(between: left, right)
        // Their replicas of each other's slices are out of sync until they have resynced.
        for index in [left, right] {
            doubt(index)
            faults.noteFault(of: .machine(index))
        }
        for connection in connections {
            let opener = connection.opener.node.index
            guard (opener == left && connection.target == right) || (opener == right && connection.target == left)
            else { continue }
            // Each end notices independently.
            if connection.atOpener.isOpen { schedule(.closed(connection, toOpener: true), after: 1000) }
            if connection.atAcceptor.isOpen {
                schedule(.closed(connection, toOpener: false), after: network.delay(using: &random))
            }
        }
    }

    /// Sends an operator's request to a node. A paused process reads it when it resumes.
    package func order(_ order: NodeOrder, _ index: Int) {
        guard let process = nodes[index].process, process.isAlive else { return }
        if process.isPaused {
            return process.backlog.append(.application { [unowned self] in self.order(order, index) })
        }
        let thread = process.threads[0]
        let outcome = tell(process) { $0.carryOut(order, &$1) }
        if case .refused(let refusal) = outcome {
            log("\(nodes[index].name) is told: \(order), and refuses: \(refusal)")
            monitor.refusals.append(refusal.description)
        } else {
            log("\(nodes[index].name) is told: \(order)")
            if case .undrain = order { monitor.draining.remove(index) }
            if case .drain = order { monitor.draining.insert(index) }
            faults.noteChange(of: .node(index))
        }
        finishTurn(process, thread)
    }

    /// `henge forget`.
    @discardableResult
    package func forget(_ index: Int, at asked: Int) -> OrderOutcome {
        guard let process = nodes[asked].process, process.isAlive else { return .refused(.nodeStopped) }
        let thread = process.threads[0]
        let outcome = tell(process) { $0.forget(node: nodes[index].name, &$1) }
        log("\(nodes[asked].name) is told to forget \(nodes[index].name): \(outcome)")
        if outcome == .accepted { monitor.forgotten.insert(index) }
        finishTurn(process, thread)
        return outcome
    }

    /// `henge form`.
    package func form(at asked: Int) -> OrderOutcome {
        guard let process = nodes[asked].process, process.isAlive else { return .refused(.nodeStopped) }
        let outcome = tell(process) { $0.form(&$1) }
        log("\(nodes[asked].name) is told to go on alone: \(outcome)")
        finishTurn(process, process.threads[0])
        return outcome
    }

    /// `henge brake release`. Returns the notified members; nil if the node is down or had no rebalance pause.
    @discardableResult
    package func resumeRebalancing(at asked: Int) -> RebalanceResumption? {
        guard let process = nodes[asked].process, process.isAlive else { return nil }
        let isOn = process.control.cluster.rebalancePause.engagement != nil
        let thread = process.threads[0]
        let release = tell(process) { $0.resumeRebalancing(&$1) }
        log("\(nodes[asked].name) is told to release the brake: \(release)")
        finishTurn(process, thread)
        return isOn ? release : nil
    }

    /// SIGTERM: hands off what it serves and ends. A paused process gets the signal when it resumes.
    package func stop(_ index: Int) {
        guard let process = nodes[index].process, process.isAlive else { return }
        process.wasToldToStop = true
        if process.isPaused { return process.backlog.append(.application { [unowned self] in stop(index) }) }
        log("\(nodes[index].name) is told to stop")
        noteStop(of: index, keepsItems: nodes[index].savesOnStop)
        let thread = process.threads[0]
        tell(process) { $0.stop(&$1) }
        finishTurn(process, thread)
    }

    package func isAlive(_ index: Int) -> Bool { nodes[index].process?.isAlive == true }

    // MARK: - Clients of a node

    func refreshClients(_ process: Process) {
        if process.control.lifecycle.isDrainingClients {
            if process.clients.isEmpty { tell(process) { $0.clientsClosed(&$1) } }
            return
        }
        if isQuiet(process) { tell(process) { $0.clientsPaused(&$1) } }
        _ = process.control.becomeReady(now: now(process))
        if process.control.advancePort(now: now(process)) == .accept {
            process.isOpen = true
            log("\(process.node.name) takes clients")
        }
    }

    func closeIdleClients(_ process: Process, _ thread: SimulatedThread) {
        process.drainFinished = true
        for client in process.clients where client.thread == thread.index && client.isIdle { client.disconnect() }
    }
}
