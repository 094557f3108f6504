import CacheNode
import ClusterControl
package import ClusterCore
import PeerProtocol

/// A scenario: a cluster, faults in order, and what must hold.
package struct Scenario: Sendable {
    package enum Step: Sendable {
        case run(UInt64)
        /// The cluster must settle within so many milliseconds.
        case settle(UInt64)
        case start(Int)
        case addNode
        case crash(Int)
        case powerLoss(Int)
        /// All machines of a zone lose their power. With a replica, that excuses no lost item.
        case loseZone(Int)
        case pause(Int)
        case resume(Int)
        case partition([Int], [Int])
        case cut(from: Int, to: Int)
        case reset(Int, Int)
        case heal
        case drain(Int)
        case undrain(Int)
        /// `henge forget` for a node that is down, sent to node `at`. A refusal fails the run.
        case forget(Int, at: Int)
        /// `henge form`: the node continues without a quorum.
        case form(at: Int)
        /// `henge brake release`: ends the rebalance pause.
        case resumeRebalancing(at: Int)
        case stop(Int)
        /// Waits until the process has ended.
        case awaitEnd(Int, UInt64)
        /// Waits until the node reports that it is ready.
        case awaitReady(Int, UInt64)
        /// The node loses its power if it still runs. It never starts again, and nobody runs `henge forget`.
        case retire(Int)
        /// There are so many voters within so many milliseconds, and none of them is one of these nodes.
        case awaitVoters(Int, UInt64, without: [Int])
        /// For so many milliseconds no vote moves.
        case keepVoters(UInt64)
        /// Every ring has so many members within so many milliseconds.
        case awaitRing(Int, UInt64)
        /// The same for the member list, dead members included.
        case awaitMembers(Int, UInt64)
        case flushAll
        /// Another tenant writes keys of the same names, and flushes what it has.
        case flushOther
        case flushPrefix(PrefixFlush)
        /// A client's `flush_prefix` for each of the prefixes.
        case clientFlush([String])
        /// Fails unless the rules of such flushes are gone within so many milliseconds.
        case awaitSweep(UInt64)
        /// A flush that comes so many seconds later.
        case flushLater(UInt64)
        /// Datagram loss, in thousandths.
        case loss(UInt64)
        /// Loss of all packets, in thousandths.
        case lossOfAll(UInt64)
        /// Loss of packets on the connections of clients, in thousandths. All of their packets are delayed a little.
        case clientLoss(UInt64)
        case slow
        /// Delays datagrams and TCP data by up to that many milliseconds. Datagrams are reordered, and one in ten is
        /// duplicated.
        case late(UInt64)
        /// From here on, every error or miss is a failure (promise P4).
        case beginStrict
        case endStrict
        /// From here on, writes and slices without a primary are timed.
        case beginTimes
        /// Since then no write took longer, and no slice had no primary for longer, than so many milliseconds.
        case endTimes(UInt64)
        /// Since `beginTimes` no read took longer than so many milliseconds.
        case endReadTimes(UInt64)
        /// From here on, clients only read.
        case stopWrites
        /// For so many milliseconds, further clients write with `noreply` and close.
        case visit(UInt64)
        /// All their writes have taken effect.
        case checkVisits
        /// Further clients store so many new items.
        case storeBatch(Int)
        /// One client deletes them in a pipeline while the next steps run. It closes if a reply takes so many milliseconds.
        case deleteBatch(timeout: UInt64)
        /// None of those items is left.
        case checkBatch
        /// Kills all gateways and starts them again.
        case restartGateways
        /// Pauses the gateways, and runs for that many milliseconds.
        case pauseGateways(UInt64)
        /// An orderly stop or a hot restart of all gateways begins; `settle` waits for their next processes.
        case stopGateways
        case hotRestartGateways
        /// The seeds of every later start of a gateway. It gets no clients unless one of them is a member.
        case setGatewaySeeds([Int])
        /// Runs for that many milliseconds, in which no topology reaches a gateway.
        case delayFeeds(UInt64)
        /// Runs for that many milliseconds, in which nothing passes between the gateways and the nodes.
        case cutGateways(UInt64)
        /// Makes the gateways' clocks run faster by so many thousandths, or slower if negative.
        case slewGateways(Int64)
        /// So many new machines form a second cluster.
        case addCluster(Int)
        /// Both machines are killed, and each gets the address of the other.
        case swapAddresses(Int, Int)

        /// A hot restart begins.
        case restart(Int)
        /// Its new process starts within so many milliseconds.
        case awaitSuccessor(Int, UInt64)
        /// From now on all machines save their store when they stop.
        case saveOnStop
        case loseSavedStore(Int)
        /// The stopped node had room for only so many hundredths of its saved store.
        case limitSavedStore(Int, percent: Int)

        /// Starts every member that is not running.
        case startAll
        /// Kills the node and empties its directory.
        case wipe(Int)
        case backUp(Int)
        /// Kills the node and restores its last backup.
        case restore(Int)
        /// Starts one more machine, with a copy of this one's directory and the cluster's seeds.
        case clone(Int)
        /// Starts a clone of each of these, seeded only with each other.
        case cloneApart([Int])
        case removeClones
        /// Kills the node; a machine with another name and an empty directory has its address and number from now on.
        case replaceMachine(Int)
        /// The seeds of every later start.
        case setSeeds([Int])
        /// Syncs take so many milliseconds on these machines; 0: the usual time.
        case slowDisk(UInt64, [Int])
        /// Until the next `heal`, the replication threads of these machines run once in so many milliseconds.
        case slowThread(UInt64, [Int])
        /// Within so many milliseconds every slice takes writes.
        case awaitWrites(UInt64)
        /// Waits up to so many milliseconds until the node has left its side of a split, and begins to report what it wrote there.
        case awaitReport(Int, UInt64)
        /// The wall clock jumps to so many milliseconds ahead; 0 corrects it.
        case setClock(Int, Int64)
        /// Both clocks run faster by so many thousandths.
        case slewClock(Int, Int64)
        /// A pause during which the monotonic clock stops; `resume` ends it.
        case freeze(Int)
        /// The next start runs the program that supports this cluster version.
        case install(Int, ClusterVersion)
        /// `henge upgrade finalize`. A refusal is no failure: `awaitVersion` checks the result.
        case finalize(at: Int)
        case holdUpgrade(at: Int)
        case resumeUpgrade(at: Int)
        /// These machines reload the setting.
        case setReplicas(Int, [Int])
        case setPartition(PartitionPolicy, [Int])
        case setFenceDelay(UInt64, [Int])
        /// These three are explained in `World+Reservations.swift`.
        case reserve(Reservations)
        case flood(percent: Int)
        case checkReservations
        case app(AppStep)
        /// Clients reconnect, to these machines only; to any if there are none.
        case moveClients([Int])
        /// Until the cluster has settled, a second cluster is no failure; then the older must have continued.
        case allowSecondCluster
        /// Within so many milliseconds every running member has a lease and every slice is served.
        case awaitService(UInt64)
        /// For so many milliseconds no member loses its lease.
        case keepLeases(UInt64)
        case expectNoLease(Int)
        /// For so many milliseconds no replica is late, no request fails, and every link's backlog stays within the buffers.
        case bearLoad(UInt64)
        /// For so many milliseconds, the resync data that is queued for any node stays within its window.
        case watchResync(UInt64)
        /// The replicas have nearly all items that their primaries have.
        case compareReplicas
        /// The node's replicas have nearly all items that were read at their primaries.
        case compareReadItems(Int)
        /// Nearly all of the node's items are at the other nodes of their slices too.
        case compareSurplus(Int)
        /// Nearly all items that were read at their primaries count as read at the replicas too.
        case compareFrequencies
        /// Of the running members, exactly these have been fenced since their process started.
        case expectFenced([Int])
        /// The node has not discarded its side of a split.
        case expectContinued(Int)
        /// All running members have this value within so many milliseconds.
        case awaitVersion(ClusterVersion, UInt64)
        case awaitReplicas(Int, UInt64)

        /// All machines reload `cache-aside.prefixes`, with or without the applications' prefix.
        case setCacheAside(Bool)
        case race(AsideRace)
        /// Runs so many reads of `ReferenceLoad`.
        case referenceLoad(UInt64)

        /// The disk tier's disks of these machines have a fault for so many milliseconds, while the next steps run.
        case breakDisk(DiskFault, UInt64, [Int])
        case backUpDisk(Int)
        /// Kills the node and puts back the tier's file of its last backup, or that of another machine.
        case restoreDisk(Int)
        case copyDisk(from: Int, to: Int)
        /// Further clients store so many new items as fast as they can.
        case burst(Int, valueBytes: Int)
        /// They do so until a node's memory is full to that percentage.
        case fill(percent: Int)
        /// They read those items with multi-gets, and each miss needs an excuse.
        case readBursts(keysPerGet: Int)
        /// All those items can be read.
        case checkBursts
        /// The node has started from its disk alone, and has fetched less than a tenth of its bytes since.
        case expectRecovered(Int)
        case diskRace(DiskRace)
        case nearRace(NearRace)
        case localRace(LocalRace)
        /// All clocks of a machine stand still for so many milliseconds.
        case pauseRace(PauseRace, UInt64)
        case linkRace(LinkRace)
        case outageRace(OutageRace)
        /// Until the next `heal`.
        case sicken(Int, Sickness)
        /// Within so many milliseconds exactly these nodes are quarantined, and another leads the log.
        case awaitQuarantine(UInt64, [Int])
        /// Asks a healthy member to drain a sick one. The drain must end, or its refusal must say what works.
        case drainSick(Int, asked: Int)
        /// Runs for that many milliseconds. No request at a healthy host may take longer than the limit.
        case expectLatency(UInt64, limit: UInt64)
    }

    package var name: String
    package var nodes = 5
    package var replicas = 1
    /// Whether the last of the nodes only votes.
    package var hasWitness = false
    package var workers = 1
    /// These are as in `WorldOptions`.
    package var isDrawn = false
    package var skewMilliseconds = WorldOptions.skewMillisecondsMax
    package var seedCount = 3
    package var hasOrderedIDs = false
    package var program = ClusterVersion.newest
    /// Switches `refusesOvertakenWrites` off, for the controls of rules whose absence it would hide.
    var takesOvertakenWrites = false
    /// The same for `sharesEvictions`.
    var evictsAlone = false
    /// See `WorldOptions`.
    var isUnrepaired = false
    var permitMilliseconds: UInt64?
    package var finalizeDelayMilliseconds: UInt64?
    var forgetAfterMilliseconds: UInt64?
    var roomWaitMilliseconds: UInt64?
    /// Nil: that of `WorldOptions`.
    package var rereplicationDelayMilliseconds: UInt64?
    package var partition = PartitionPolicy.safe
    package var reads = ReadPlace.primary
    package var zones = 0
    package var gateways = 0
    package var clients = 8
    /// Clients that request keys that do not exist yet; see `Race`.
    package var racers = 0
    package var load = Load()
    package var steps: [Step]

    package init(
        _ name: String,
        nodes: Int = 5,
        replicas: Int = 1,
        hasWitness: Bool = false,
        workers: Int = 1,
        partition: PartitionPolicy = .safe,
        racers: Int = 0,
        hasTenants: Bool = false,
        _ steps: [Step]
    ) {
        load.hasTenants = hasTenants
        self.name = name
        self.nodes = nodes
        self.replicas = replicas
        self.hasWitness = hasWitness
        self.workers = workers
        self.partition = partition
        self.racers = racers
        self.steps = steps
    }
}

/// The result of a run.
package struct Outcome: Sendable {
    package var findings: [Finding]
    /// The quality checks that have applied.
    package var judged: Set<QualityCheck>
    package var trace: UInt64
    package var events: UInt64
    package var virtualMilliseconds: UInt64
    package var answers: UInt64
    package var errors: UInt64
    /// Those without an excuse.
    package var misses: UInt64
    package var excuses: ExcuseCounts
    /// What the cache-aside applications did, if there were any. Stale reads include those that no promise excludes.
    package var rows: (reads: Int, staleReads: Int, queries: Int)?
    /// What the disk tier did, if there was one.
    package var disk: (reads: Int, writtenBytes: UInt64)?
    package var lines: [String]
    /// Frames that nodes received, as many of each kind as were asked for.
    package var samples: [[UInt8]]

    package var failures: [String] { findings.map(\.text) }
}

extension Scenario {
    /// Runs the scenario with that seed. All nodes follow `rules`.
    ///
    /// - Parameter isSought: ends the run early, at the first such finding.
    package func run(
        seed: UInt64,
        rules: NodeRules = NodeRules(),
        isLogging: Bool = false,
        samplesPerKind: UInt64 = 0,
        onLine: ((String) -> Void)? = nil,
        endsAt isSought: (Finding) -> Bool = { _ in false }
    ) -> Outcome {
        var options = WorldOptions(seed: seed)
        options.nodes = nodes
        options.replicas = replicas
        options.hasWitness = hasWitness
        options.workers = workers
        (options.isDrawn, options.skewMilliseconds) = (isDrawn, skewMilliseconds)
        options.seedCount = seedCount
        options.hasOrderedIDs = hasOrderedIDs
        options.program = program
        options.finalizeDelayMilliseconds = finalizeDelayMilliseconds
        options.roomWaitMilliseconds = roomWaitMilliseconds ?? 0
        options.forgetAfterMilliseconds = forgetAfterMilliseconds
        if let delay = rereplicationDelayMilliseconds { options.rereplicationDelayMilliseconds = delay }
        options.partition = partition
        options.reads = reads
        options.zones = zones
        options.gateways = gateways
        options.clients = clients
        options.racers = racers
        options.rules = rules
        if takesOvertakenWrites { options.rules.replication.refusesOvertakenWrites = false }
        if evictsAlone { options.rules.replication.sharesEvictions = false }
        (options.isUnrepaired, options.permitMilliseconds) = (isUnrepaired, permitMilliseconds)
        options.load = load
        options.isLogging = isLogging
        options.samplesPerKind = samplesPerKind
        let world = World(options)
        world.onLine = onLine
        world.apps.hasFollowingGateways = steps.contains { if case .app(.install) = $0 { true } else { false } }
        for index in 0..<nodes { world.start(index) }
        world.settle(within: 30_000)
        world.startGateways()
        world.startWorkload()
        world.applications?.start()
        world.run(milliseconds: 2000)
        var strictErrors: UInt64?
        for step in steps {
            guard world.findings.count(where: \.isFatal) < 5, !world.findings.contains(where: isSought) else { break }
            if step.effect != .none { world.monitor.isDisturbed = true }
            if step.effect == .generalFault {
                world.faults.noteFault(of: .everything)
                world.quality.suspend(at: world.time)
            }
            world.watch.prepare(for: step)
            perform(step, world, &strictErrors)
        }
        if !world.findings.contains(where: isSought) { finish(world) }
        checkStrict(world, strictErrors)
        world.checkRaces()
        if load.hasLocalReads || load.hasNodeLocalReads { world.log("local reads: \(world.localReadCount)") }
        let kinds = Frame.Kind.allCases.filter { world.frames[Int($0.rawValue)] > 0 }
        world.log("frames: " + kinds.map { "\($0) \(world.frames[Int($0.rawValue)])" }.joined(separator: ", "))
        return Outcome(
            findings: world.findings,
            judged: world.judged,
            trace: world.trace,
            events: world.events,
            virtualMilliseconds: world.time / 1_000_000,
            answers: world.monitor.answers,
            errors: world.monitor.errors,
            misses: world.monitor.misses,
            excuses: world.history.excuses,
            rows: world.applications.map { ($0.rows.reads, $0.rows.staleReads, $0.rows.queries) },
            disk: load.disk.map { _ in (world.diskReadCount, world.diskWrittenBytes) },
            lines: world.lines,
            samples: world.samples
        )
    }

    /// Heals all faults. The cluster must then settle and answer every request, whatever was found before.
    private func finish(_ world: World) {
        world.heal()
        world.removeClones()
        for node in world.members {
            world.resume(node.index)
            node.syncMilliseconds = 0
            node.clock.slew(thousandths: 0, at: world.time)
        }
        world.startAll()
        world.settle(within: 90_000)
        if world.findings.contains(where: { $0.kind == .liveness }) { return }
        world.run(milliseconds: 1000)
        world.awaitTierUse()
        world.stopWorkload()
        world.applications?.finish()
        _ = world.run(atMostMilliseconds: 13_000) { world.clients.allSatisfy(\.isIdle) }
        let waiting = world.clients.count { !$0.inFlight.isEmpty }
        if waiting > 0 { world.fail(.liveness, "\(waiting) clients wait for ever") }
        world.checkLookups()
    }

    private func checkStrict(_ world: World, _ before: UInt64?) {
        guard let before, world.monitor.errors > before else { return }
        world.fail(.quality(.noCause), "\(world.monitor.errors - before) errors during a planned change")
    }

    private func perform(_ step: Step, _ world: World, _ strictErrors: inout UInt64?) {
        switch step {
        case .run(let milliseconds): world.run(milliseconds: milliseconds)
        case .settle(let limit): world.settle(within: limit)
        case .start(let index): world.start(index)
        case .addNode: world.start(world.addNode())
        case .crash(let index): world.crash(index)
        case .loseZone(let zone): world.loseZone(zone)
        case .powerLoss(let index): world.crash(index, isPowerLoss: true)
        case .pause(let index): world.pause(index)
        case .resume(let index): world.resume(index)
        case .partition(let left, let right): world.partition(left, right)
        case .cut(let from, let to): world.cut(from: from, to: to)
        case .reset(let left, let right):
            world.resetConnections(left, right)
            // Wait until both ends have noticed, or the cluster would still look settled.
            world.run(milliseconds: 5)
        case .heal: world.heal()
        case .drain(let index): world.order(.drain, index)
        case .undrain(let index): world.order(.undrain, index)
        case .forget(let index, let asked):
            let outcome = world.forget(index, at: asked)
            if outcome != .accepted { world.fail("\(world.nodes[index].name) is not forgotten: \(outcome)") }
        case .form(let asked):
            // A node that reaches a quorum needs no force bootstrap.
            if let process = world.nodes[asked].process, process.control.snapshot(now: world.now(process)).hasLease {
                return
            }
            let outcome = world.form(at: asked)
            if outcome != .accepted { world.fail("\(world.nodes[asked].name) does not go on alone: \(outcome)") }
        case .resumeRebalancing(let asked):
            if world.resumeRebalancing(at: asked) == nil {
                world.fail("\(world.nodes[asked].name) has no brake to release")
            }
        case .stop(let index): world.stop(index)
        case .awaitEnd(let index, let limit):
            if !world.run(atMostMilliseconds: limit, until: { !world.isAlive(index) }) {
                world.fail(.liveness, "\(world.nodes[index].name) has not ended after \(limit) ms")
            }
        case .awaitReady(let index, let limit): world.awaitReady(index, within: limit)
        case .awaitVoters(let count, let limit, let nodes): world.awaitVoters(count, without: nodes, within: limit)
        case .keepVoters(let milliseconds): world.keepVoters(milliseconds: milliseconds)
        case .awaitRing(let count, let limit): world.awaitRing(count, within: limit)
        case .awaitMembers(let count, let limit): world.awaitMembers(count, within: limit)
        case .retire(let index): world.retire(index)
        case .storeBatch(let count): DeleteBatch.store(count: count, in: world)
        case .deleteBatch(let timeout): DeleteBatch.send(timeoutMilliseconds: timeout, in: world)
        case .checkBatch: DeleteBatch.check(in: world)
        case .fill(let percent): world.fill(percent: percent)
        case .reserve(let list): world.reserve(list)
        case .flood(let percent): world.flood(percent: percent)
        case .checkReservations: world.checkReservations()
        case .app(let step): world.apps.perform(step)
        case .flushAll: world.flushAll()
        case .flushOther: world.flushOther()
        case .flushPrefix(let flush): flush.begin(in: world)
        case .clientFlush(let prefixes): ClientPrefixFlush.begin(prefixes, in: world)
        case .awaitSweep(let limit): PrefixFlush.awaitSweep(within: limit, in: world)
        case .flushLater(let seconds): world.flushAll(afterSeconds: seconds)
        case .loss(let thousandths): world.network.lossThousandths = thousandths
        case .lossOfAll(let thousandths): world.loseOfAll(thousandths)
        case .clientLoss(let thousandths): world.network.clientLossThousandths = thousandths
        case .slow: world.network.slowOneIn = 5
        case .late(let milliseconds): world.delayAll(milliseconds)
        case .beginStrict: strictErrors = world.monitor.errors
        case .endStrict:
            checkStrict(world, strictErrors)
            strictErrors = nil
        case .beginTimes: world.beginTimes()
        case .endTimes(let limit): world.checkTimes(limit)
        case .endReadTimes(let limit): world.checkReadTimes(limit)
        case .visit(let milliseconds): world.visit(milliseconds: milliseconds)
        case .checkVisits: world.checkVisits()
        case .compareSurplus(let index): world.compareSurplus(at: index)
        case .stopWrites: world.areWritesStopped = true
        case .restartGateways: world.restartGateways()
        case .pauseGateways(let milliseconds): world.pauseGateways(milliseconds: milliseconds)
        case .stopGateways: world.stopGateways()
        case .hotRestartGateways: world.hotRestartGateways()
        case .setGatewaySeeds(let indices): world.gatewaySeeds = indices
        case .delayFeeds(let milliseconds): world.delayFeeds(milliseconds: milliseconds)
        case .swapAddresses(let left, let right): world.swapAddresses(left, right)
        case .addCluster(let count): world.addCluster(of: count)
        case .restart(let index): world.restart(index)
        case .awaitSuccessor(let index, let limit): world.awaitSuccessor(index, within: limit)
        case .awaitReport(let index, let limit): world.awaitReport(index, within: limit)
        case .saveOnStop: world.saveOnStop()
        case .loseSavedStore(let index): world.loseSavedStore(index)
        case .limitSavedStore(let index, let percent): world.limitSavedStore(index, percent: percent)
        case .startAll: world.startAll()
        case .wipe(let index): world.wipe(index)
        case .backUp(let index): world.backUp(index)
        case .restore(let index): world.restore(index)
        case .clone(let index): world.clone(index)
        case .cloneApart(let indices): world.cloneApart(indices)
        case .removeClones: world.removeClones()
        case .replaceMachine(let index): world.replaceMachine(index)
        case .setSeeds(let indices): world.seeds = indices
        case .slowDisk(let milliseconds, let indices):
            for index in indices { world.slowDisk(index, milliseconds: milliseconds) }
        case .slowThread(let milliseconds, let indices):
            for index in indices { world.slowThread(index, milliseconds: milliseconds) }
        case .awaitWrites(let limit): world.awaitWrites(within: limit)
        case .setClock(let index, let error): world.setClock(index, errorMilliseconds: error)
        case .slewClock(let index, let thousandths): world.slewClock(index, thousandths: thousandths)
        case .freeze(let index): world.freeze(index)
        case .install(let index, let program): world.install(program, on: index)
        case .finalize(let index): world.finalize(at: index)
        case .holdUpgrade(let index): world.upgrade(.hold, at: index)
        case .resumeUpgrade(let index): world.upgrade(.resume, at: index)
        case .setReplicas(let replicas, let indices): for index in indices { world.setReplicas(replicas, on: index) }
        case .setPartition(let policy, let indices): for index in indices { world.setPartition(policy, on: index) }
        case .setFenceDelay(let milliseconds, let indices):
            for index in indices { world.setFenceDelay(milliseconds: milliseconds, on: index) }
        case .moveClients(let indices): world.moveClients(to: indices)
        case .allowSecondCluster: world.allowSecondCluster()
        case .awaitService(let limit): world.awaitService(within: limit)
        case .keepLeases(let milliseconds): world.keepLeases(milliseconds: milliseconds)
        case .expectNoLease(let index): world.expectNoLease(index)
        case .bearLoad(let milliseconds): world.bearLoad(milliseconds: milliseconds)
        case .watchResync(let milliseconds): world.watchResync(milliseconds: milliseconds)
        case .compareReplicas: world.compareReplicas()
        case .compareReadItems(let index): world.compareReplicas(at: index, primaryFrequencyMin: 1)
        case .compareFrequencies: world.compareReplicas(primaryFrequencyMin: 1, replicaFrequencyMin: 1)
        case .expectFenced(let indices): world.expectFenced(indices)
        case .expectContinued(let index): world.expectContinued(index)
        case .awaitVersion(let version, let limit): world.awaitVersion(version, within: limit)
        case .awaitReplicas(let replicas, let limit): world.awaitReplicas(replicas, within: limit)
        case .setCacheAside(let isOn): world.setCacheAside(isOn)
        case .race(let race): world.run(race)
        case .referenceLoad(let reads): world.applications.map(ReferenceLoad.init)?.run(reads: reads)
        case .breakDisk(let fault, let milliseconds, let indices):
            for index in indices { world.breakDisk(index, fault, milliseconds: milliseconds) }
        case .backUpDisk(let index): world.backUpDisk(index)
        case .restoreDisk(let index): world.restoreDisk(index)
        case .copyDisk(let source, let index): world.copyDisk(from: source, to: index)
        case .burst(let count, let valueBytes): world.burst(count: count, valueBytes: valueBytes)
        case .readBursts(let keys): world.readBursts(keysPerGet: keys)
        case .sicken(let index, let sickness): world.sicken(index, sickness)
        case .drainSick(let index, let asked): world.drainSick(index, asked: asked)
        case .awaitQuarantine(let limit, let indices): world.awaitQuarantine(of: indices, within: limit)
        case .expectLatency(let milliseconds, let limit): world.expectLatency(milliseconds: milliseconds, limit: limit)
        case .checkBursts: world.checkBursts()
        case .expectRecovered(let index): world.expectRecovered(index)
        case .diskRace(let race): world.run(race)
        case .linkRace(let race): LinkRaceScript(world, race).run()
        case .outageRace(let race): OutageRaceScript(world)?.run(race)
        case .nearRace(let race): NearRaceScript(world)?.run(race)
        case .localRace(let race): LocalRaceScript(world)?.run(race)
        case .pauseRace(let race, let milliseconds): race.run(milliseconds: milliseconds, in: world)
        case .cutGateways(let milliseconds): world.cutGateways(milliseconds: milliseconds)
        case .slewGateways(let thousandths): world.slewGateways(thousandths: thousandths)
        }
    }

    /// How long a single loss may stop writes to a slice, and leave it without a primary (P6).
    static let takeoverMillisecondsMax: UInt64 = 1000

    /// The scenarios that are run by name.
    package static let all =
        basics + recoveries + restarts + ofGateways + ofStrangers + cacheAside + diskTier + outages + brokenLinks
        + ofLargeClusters + ofSickNodes + ofVotes + ofForgetting + ofReservations + ofFlushes + ofApps + ofFullCaches

    /// A scenario that is written as a schedule.
    static func scripted(_ name: String, _ schedule: String) -> Scenario {
        do throws(ScheduleError) {
            var scenario = try Schedule(schedule).scenario
            scenario.name = name
            return scenario
        } catch {
            preconditionFailure("the scenario '\(name)' is no schedule: \(error)")
        }
    }

    /// With clients that contend for few keys, and close their connection after 100 ms without a reply.
    private static func impatient(_ scenario: Scenario) -> Scenario {
        var scenario = scenario
        (scenario.load.timeoutMilliseconds, scenario.load.registerKeys, scenario.load.isVaried) = (100, 24, true)
        return scenario
    }

    /// Each node fails in turn, so the log's leader does too.
    private static func failoverReads(_ name: String, nodes: Int, replicas: Int) -> Scenario {
        var steps: [Step] = [.stopWrites, .run(100)]
        for node in 0..<nodes {
            for (fault, remedy) in [(Step.pause(node), Step.resume(node)), (.crash(node), .start(node))] {
                steps += [.beginTimes, fault, .run(1500), .endReadTimes(100), remedy, .settle(60_000), .run(200)]
            }
        }
        return withGateways(Scenario(name, nodes: nodes, replicas: replicas, steps))
    }

    private static func withGateways(_ scenario: Scenario) -> Scenario {
        var scenario = scenario
        scenario.gateways = 2
        return scenario
    }

    private static let basics: [Scenario] = [
        Scenario("formation of three", nodes: 3, []),
        Scenario("formation of five", []),
        Scenario("one node", nodes: 1, replicas: 0, [.run(3000)]),
        Scenario("two nodes", nodes: 2, [.run(3000)]),
        Scenario(
            "two nodes that stop in turn",
            nodes: 2,
            [
                .stop(0), .awaitEnd(0, 20_000), .settle(15_000), .run(1000), .start(0), .settle(60_000), .run(1000),
                .stop(1), .awaitEnd(1, 20_000), .settle(15_000), .run(1000), .start(1), .settle(60_000), .run(1000),
            ]
        ),
        Scenario(
            "a pair and a witness",
            nodes: 3,
            hasWitness: true,
            [
                .crash(0), .run(3000), .start(0), .settle(60_000), .run(1000),
                .powerLoss(1), .run(3000), .start(1), .settle(60_000), .run(1000),
                .beginStrict, .crash(2), .run(3000), .start(2), .settle(60_000), .run(1000),
                .stop(0), .awaitEnd(0, 20_000), .start(0), .settle(60_000),
                .stop(2), .awaitEnd(2, 20_000), .start(2), .settle(60_000), .endStrict,
            ]
        ),
        Scenario("steady", workers: 2, [.beginStrict, .run(20_000), .endStrict]),
        Scenario("steady without copies", replicas: 0, [.beginStrict, .run(10_000), .endStrict]),
        Scenario("steady with two copies", replicas: 2, [.beginStrict, .run(10_000), .endStrict]),
        Scenario(
            "crash",
            [.beginTimes, .crash(3), .run(3000), .endTimes(takeoverMillisecondsMax), .settle(60_000), .run(3000)]
        ),
        Scenario(
            "power loss",
            [.beginTimes, .powerLoss(3), .run(3000), .endTimes(takeoverMillisecondsMax), .settle(60_000), .run(3000)]
        ),
        Scenario(
            "power loss during a drain",
            [
                .drain(1), .run(20), .beginTimes, .powerLoss(2), .run(3000), .endTimes(takeoverMillisecondsMax),
                .settle(60_000),
            ]
        ),
        Scenario("crash and restart at once", [.crash(3), .run(100), .start(3), .settle(60_000), .run(3000)]),
        Scenario("crash and restart later", [.crash(1), .run(15_000), .start(1), .settle(60_000)]),
        Scenario(
            "crash with two copies",
            replicas: 2,
            [.crash(2), .crash(4), .run(5000), .settle(60_000), .run(3000)]
        ),
        // Without the operator's request, the two nodes' slices are re-replicated half a minute later.
        Scenario(
            "two lost at once and the brake released",
            replicas: 2,
            [.crash(1), .powerLoss(3), .run(8000), .resumeRebalancing(at: 0), .settle(20_000), .run(2000)]
        ),
        // Each is out of the ring before it comes back, and is damped then, the second time for longer.
        Scenario(
            "long pauses",
            [
                .pause(2), .run(14_000), .resume(2), .run(3000), .pause(2), .run(14_000), .resume(2), .run(1000),
                .settle(60_000),
            ]
        ),
        Scenario("pause", [.pause(2), .run(10_000), .resume(2), .run(3000), .settle(60_000)]),
        impatient(
            Scenario(
                "clients that time out",
                workers: 2,
                [
                    .pause(2), .run(300), .resume(2), .run(1000), .pause(1), .run(2500), .resume(1), .settle(60_000),
                    .crash(3), .run(2000), .start(3), .settle(60_000), .cut(from: 4, to: 0), .run(400), .heal,
                    .settle(60_000), .partition([0], [1, 2, 3, 4]), .run(2000), .heal, .settle(60_000),
                ]
            )
        ),
        failoverReads("reads during a failover", nodes: 3, replicas: 1),
        failoverReads("reads during a failover with two replicas", nodes: 4, replicas: 2),
        withGateways(
            Scenario(
                "gateways through planned changes",
                nodes: 4,
                [
                    .beginStrict, .stop(0), .awaitEnd(0, 20_000), .start(0), .settle(60_000), .restart(1),
                    .awaitSuccessor(1, 5000), .settle(60_000), .addNode, .settle(60_000), .drain(2),
                    .awaitEnd(2, 60_000), .run(500), .endStrict,
                ]
            )
        ),
        Scenario("short pause", [.pause(2), .run(900), .resume(2), .run(3000), .settle(60_000)]),
        Scenario(
            "drain",
            [.beginStrict, .drain(2), .awaitEnd(2, 60_000), .endStrict, .run(1000), .settle(60_000)]
        ),
        Scenario(
            "undrain",
            [.beginStrict, .drain(2), .run(200), .undrain(2), .run(2000), .endStrict, .settle(60_000)]
        ),
        Scenario("join", [.beginStrict, .addNode, .run(1000), .settle(60_000), .endStrict]),
        Scenario("three joins", nodes: 3, [.beginStrict, .addNode, .addNode, .addNode, .settle(90_000), .endStrict]),
        Scenario(
            "rolling restart",
            [
                .beginStrict,
                .stop(0), .awaitEnd(0, 20_000), .start(0), .settle(60_000),
                .stop(1), .awaitEnd(1, 20_000), .start(1), .settle(60_000),
                .stop(2), .awaitEnd(2, 20_000), .start(2), .settle(60_000),
                .stop(3), .awaitEnd(3, 20_000), .start(3), .settle(60_000),
                .stop(4), .awaitEnd(4, 20_000), .start(4), .settle(60_000),
                .endStrict,
            ]
        ),
        Scenario(
            "forget",
            [.crash(3), .run(8000), .forget(3, at: 0), .settle(60_000), .start(3), .settle(60_000), .run(2000)]
        ),
        // The last node needs a force bootstrap.
        Scenario(
            "forget two of three",
            nodes: 3,
            [
                .crash(2), .run(8000), .forget(2, at: 0), .settle(60_000),
                .crash(1), .run(8000), .form(at: 0), .run(1000), .forget(1, at: 0), .settle(60_000), .run(3000),
            ]
        ),
        Scenario(
            "forget who is only cut off",
            [
                .partition([4], [0, 1, 2, 3]), .run(15_000), .forget(4, at: 1), .run(1000), .heal,
                .awaitEnd(4, 60_000), .start(4), .settle(60_000),
            ]
        ),
        Scenario("two crashes in turn", [.crash(0), .settle(60_000), .crash(4), .settle(60_000), .run(2000)]),
        Scenario("minority split off", [.partition([3, 4], [0, 1, 2]), .run(15_000), .heal, .settle(60_000)]),
        Scenario("one-way cut", [.cut(from: 1, to: 2), .run(10_000), .heal, .settle(60_000)]),
        Scenario("reset", [.reset(1, 2), .run(2000), .reset(0, 4), .run(500), .settle(60_000)]),
        // All leases expire, and the log advances while many nodes miss its entries.
        Scenario(
            "loss of a fifth and a restart",
            [
                .lossOfAll(200), .run(3000), .crash(4), .run(4000), .start(4), .run(15_000), .heal, .settle(40_000),
                .run(2000),
            ]
        ),
        Scenario(
            "late packets and a restart",
            nodes: 4,
            [.late(30), .run(3000), .crash(2), .run(4000), .start(2), .run(8000), .heal, .settle(40_000), .run(2000)]
        ),
        // The remaining nodes cannot know what the others had committed.
        Scenario(
            "two of three restart at once",
            nodes: 3,
            [.crash(1), .powerLoss(2), .run(3000), .start(1), .start(2), .settle(60_000), .run(2000)]
        ),
        Scenario(
            "three of five restart at once",
            [
                .crash(1), .powerLoss(2), .crash(4), .run(3000), .start(1), .start(2), .run(2000), .start(4),
                .settle(60_000), .run(2000),
            ]
        ),
        // Exactly one of the clients that miss a key wins, whatever happens to the winner's reply.
        Scenario(
            "one winner a key",
            nodes: 3,
            racers: 24,
            [
                .beginStrict, .run(3000), .endStrict, .crash(1), .run(3000), .start(1), .settle(60_000), .run(2000),
                .pause(0), .run(4000), .resume(0), .settle(60_000), .late(20), .run(100), .reset(0, 1), .run(100),
                .reset(1, 2), .run(100), .reset(0, 2), .run(300), .heal, .settle(60_000), .drain(2),
                .awaitEnd(2, 60_000),
            ]
        ),
        Scenario("flush", [.run(500), .flushAll, .run(3000), .flushAll, .run(3000)]),
        Scenario(
            "two tenants",
            nodes: 3,
            hasTenants: true,
            [
                .run(1000), .flushOther, .run(1000), .flushAll, .run(1000), .crash(1), .flushOther, .run(3000),
                .start(1),
                .flushOther, .settle(60_000), .flushOther, .drain(2), .run(50), .flushOther, .awaitEnd(2, 60_000),
                .run(1000),
            ]
        ),
    ]
}
