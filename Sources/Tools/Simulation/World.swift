// A cluster of whole nodes in one thread and virtual time, from one seed.
//
// What runs in each node is the production code: control plane, shards, data planes, sessions, membership, and every
// frame is encoded and decoded. This target is what the shell is in a real node, with a network, clocks and machines
// that fail on command. Nothing here reads a clock or draws randomness but from the seed, so a run repeats exactly:
// `trace` is a hash over all that happened, and must be equal for equal seeds.
//
// The way of testing is FoundationDB's (Zhou et al., 2021); the checker is `History`, which knows what clients saw.

import CacheNode
import CacheStore
import ClusterControl
package import ClusterCore
import Membership
import PeerProtocol
import Raft
import SimulationSupport
import SliceTable

/// What is fixed for a run.
package struct WorldOptions: Sendable {
    package var seed: UInt64
    package var nodes = 5
    package var replicas = 1
    /// Whether the last node is a witness.
    package var hasWitness = false
    package var workers = 1
    /// So many of the first machines are seeds.
    package var seedCount = 3
    /// Whether the ids of the first machines rise with their numbers.
    package var hasOrderedIDs = false
    /// The newest cluster version of the program with which the machines start.
    package var program = ClusterVersion.newest
    /// Nil: the default, which no run outlasts.
    package var finalizeDelayMilliseconds: UInt64?
    /// `cluster.forget-after`; nil is never.
    var forgetAfterMilliseconds: UInt64?
    package var partition = PartitionPolicy.safe
    package var reads = ReadPlace.primary
    /// The length of read permits; nil for the default.
    var permitMilliseconds: UInt64?
    /// Replicas neither compare their items nor fetch what a disk has lost, and the checks do not expect them to. It is
    /// for the controls of rules whose absence a repair would hide.
    var isUnrepaired = false
    /// The number of zones that the machines are spread over; 0: they have none.
    package var zones = 0
    /// If there are any, every other client uses one.
    package var gateways = 0
    package var load = Load()
    package var clients = 8
    /// Clients that request keys that do not exist yet; see `Race`.
    package var racers = 0
    /// Each wall clock is off by up to so much.
    package var skewMilliseconds = Self.skewMillisecondsMax
    static let skewMillisecondsMax: Int64 = 5000
    /// Whether the faults are random, so that `QualityRule` has to say when a check applies.
    package var isDrawn = false
    package var rereplicationDelayMilliseconds: UInt64 = 5000
    /// See `ChangeableSettings.roomWaitMilliseconds`.
    var roomWaitMilliseconds: UInt64 = 0
    /// The rules that all nodes follow.
    package var rules = NodeRules()
    /// Whether the run logs its events.
    package var isLogging = false
    /// So many received frames of each kind are kept, the first ones.
    package var samplesPerKind: UInt64 = 0

    package init(seed: UInt64) {
        self.seed = seed
    }
}

package final class World {
    package let options: WorldOptions
    var random: Xoshiro256
    /// Nanoseconds since the start.
    package internal(set) var time: UInt64 = 0
    var queue = EventQueue()
    /// By the number of the key.
    var races: [Int: Race] = [:]
    var network = Network()
    var nodes: [SimulatedNode] = []
    /// Each has the index of the member's machine that it runs on.
    var gatewayMachines: [SimulatedNode] = []
    /// The machines that members name as seeds at their next start.
    var seeds: [Int]
    /// The same for gateways; nil: those of the members.
    var gatewaySeeds: [Int]?
    var processes: [Process] = []
    var connections: [Connection] = []
    private var connectionCounter: UInt32 = 0
    package internal(set) var trace: UInt64 = 0
    package internal(set) var events: UInt64 = 0
    /// What went wrong, in the order in which it was found.
    package private(set) var findings: [Finding] = []
    /// The quality checks that have applied.
    var judged: Set<QualityCheck> = []
    var quality = QualityRule()
    var crashes = CrashWatch()
    package internal(set) var lines: [String] = []
    /// Prints each line as it comes, if set.
    package var onLine: ((String) -> Void)?
    let history = History()
    let registers: RegisterNames
    let closedConnections = ClosedConnections()
    var clients: [Client] = []
    /// Nil without `Load.aside`.
    var applications: Applications?
    var applicationClientCount = 0
    /// How many frames of each kind were received.
    var frames: [UInt64] = Array(repeating: 0, count: 256)
    /// Whole frames as they were received.
    var samples: [[UInt8]] = []
    var isWorkloadRunning = false
    var areWritesStopped = false
    var hasSlowThreads = false
    var visitCount = 0
    var burstItems: [BurstItem] = []
    /// The `store.reserve` of all machines.
    var reservations = Reservations()
    var losses = Losses()
    var outageFlushes = OutageFlushes()
    var removals = LateRemovals()
    private(set) lazy var removalCheck = RemovalCheck(options.rules)
    var monitor = Monitor()
    var faults = FaultScope()
    var batch = DeleteBatch()
    /// The size of the list of kept deletes in processes that start from now on. It is the default, whatever the buffers are.
    var keptDeleteBytesMax = KeptDeletes.bytesMax(workers: 1, BufferLimits())
    private(set) lazy var watch = ClusterWatch(self)
    private(set) lazy var apps = AppOperator(self)
    /// A cache, because all nodes compute the same rings.
    private var rings: [RingOrder: RingOrder.Result] = [:]

    package init(_ options: WorldOptions) {
        self.options = options
        registers = RegisterNames(collidingPairs: options.load.collidingPairs)
        random = Xoshiro256(seed: options.seed)
        seeds = Array(0..<min(options.seedCount, options.nodes))
        monitor.replicas = options.replicas
        for _ in 0..<options.nodes { addNode() }
        if options.hasOrderedIDs {
            for (node, id) in zip(nodes, nodes.map(\.id).sorted()) { node.directory.id = id }
        }
        for index in 0..<options.clients { clients.append(Client(index: index, seed: random.next())) }
        for index in 0..<options.racers {
            clients.append(Client(index: options.clients + index, isRacer: true, seed: random.next()))
        }
        applications = options.load.aside.map { Applications(self, $0) }
        history.onFailure = { [unowned self] text in fail(text) }
        history.storedKey = { [unowned self] in storedKey($0) }
        history.returnExcuse = { [unowned self] in returnExcuse(for: $0, storedAt: $1) }
        schedule(.check, after: 20_000_000)
    }

    /// Breaks the reference cycles between processes, connections and clients.
    deinit {
        for node in nodes + gatewayMachines { (node.process, node.handoff) = (nil, nil) }
        for process in processes {
            (process.threads, process.gateway) = ([], nil)
            process.clients = []
            process.slowThread = nil
        }
    }

    /// Adds a machine with the oldest program of the members and the settings of the first, and returns its number.
    @discardableResult
    package func addNode() -> Int {
        let node = SimulatedNode(index: nodes.count, options: options, random: &random)
        node.disk = makeDisk(for: node.index)
        if let first = nodes.first {
            node.program = members.map(\.program).min() ?? first.program
            node.replicas = first.replicas
            node.partition = first.partition
            node.fenceDelayMilliseconds = first.fenceDelayMilliseconds
        }
        nodes.append(node)
        return nodes.count - 1
    }

    /// The texts of the findings.
    package var failures: [String] { findings.map(\.text) }

    var hasFatalFinding: Bool { findings.contains(where: \.isFatal) }

    func fail(_ text: String) { fail(.safety, text) }

    func fail(_ kind: Finding.Kind, _ text: String) {
        // Random faults can keep any step from preparing its check.
        if kind == .setUp, options.isDrawn { return log("NOT JUDGED " + text) }
        if case .quality(let check) = kind { judged.insert(check) }
        guard findings.count(where: { $0.kind == kind }) < (kind == .safety ? 20 : 3) else { return }
        findings.append(Finding(kind: kind, text: text))
        log("FAILURE " + text)
    }

    func log(_ text: @autoclosure () -> String) {
        guard options.isLogging else { return }
        let milliseconds = time / 1_000_000
        let fraction = String(time / 1000 % 1000)
        let padded = String(repeating: "0", count: 3 - fraction.count) + fraction
        let line = "\(milliseconds).\(padded) \(text())"
        if let onLine { onLine(line) } else { lines.append(line) }
    }

    func schedule(_ kind: Event.Kind, after delay: UInt64) {
        queue.schedule(kind, at: time + delay)
    }

    // MARK: - Running

    /// Lets virtual time pass.
    package func run(milliseconds: UInt64) { run(nanoseconds: milliseconds * 1_000_000) }

    func run(nanoseconds: UInt64) {
        let end = time + nanoseconds
        while let next = queue.nextTime, next <= end { step() }
        time = end
    }

    /// Runs until `condition` holds, checking every `interval` milliseconds. Returns false on a timeout.
    func run(atMostMilliseconds limit: UInt64, checkingEvery interval: UInt64 = 50, until condition: () -> Bool) -> Bool
    {
        let end = time + limit * 1_000_000
        while !condition() {
            if time >= end { return false }
            run(milliseconds: interval)
        }
        return true
    }

    private func step() {
        guard let event = queue.next() else { return }
        time = event.time
        events += 1
        dispatch(event.kind)
    }

    private func note(_ kind: UInt64, _ first: UInt64, _ second: UInt64 = 0) {
        trace = KeyHash.fold(trace ^ KeyHash.secretOfTrace, kind &+ KeyHash.mix(first ^ KeyHash.mix(second ^ time)))
    }

    func dispatch(_ kind: Event.Kind) {
        if hasSlowThreads, holdForSlowThread(kind) { return }
        switch kind {
        case .datagram(let from, let index, let bytes, let isStreamed):
            guard let process = nodes[index].process, isRunning(process, kind) else { return }
            note(1, UInt64(index), KeyHash.hash(bytes))
            process.received.addMessage(bytes: bytes.count)
            bytes.withUnsafeBytes { bytes in
                tell(process) { $0.receive(datagram: bytes, from: from, isStreamed: isStreamed, &$1) }
            }
            finishTurn(process, process.threads[0])
        case .called(let connection): arrive(connection, kind)
        case .segment(let connection, let toOpener, let bytes): receive(connection, toOpener, bytes, kind)
        case .closed(let connection, let toOpener): hearClose(connection, toOpener, kind)
        case .gaveUp(let connection, let atOpener): giveUp(connection, atOpener, kind)
        case .wake(let process, let thread):
            // Ignore a wake-up that has been rescheduled.
            guard process.threads[thread].wakeAt == time, isRunning(process, kind) else { return }
            note(3, UInt64(process.number), UInt64(thread))
            wake(process, process.threads[thread])
        case .post(let process, let thread, let message):
            guard isRunning(process, kind) else { return }
            note(4, UInt64(process.number), UInt64(thread))
            take(message, process, process.threads[thread])
        case .exchange(let process, let bytes, let caller):
            guard isRunning(process, kind) else { return }
            let answer = bytes.withUnsafeBytes { bytes in
                tell(process) { $0.exchange(with: bytes, &$1) }
            }
            finishTurn(process, process.threads[0])
            if let caller, !answer.isEmpty, !network.isBlocked(process.node.index, caller.node.index) {
                schedule(
                    .exchange(caller, bytes: answer, answerTo: nil),
                    after: network.delay(using: &random)
                )
            }
        case .synced(let process, let count, let number):
            guard process.isAlive else { return }
            process.node.directory.logDisk.sync(count)
            guard isRunning(process, kind) else { return }
            tell(process) { if let number { $0.logStored(number: number, &$1) } else { $0.logReplaced(&$1) } }
            finishTurn(process, process.threads[0])
        case .began(let process, let generation):
            guard isRunning(process, kind) else { return }
            process.generation = generation
            log("\(process.node.name) goes on in generation \(generation)")
            tell(process) { $0.begin(generation: generation, &$1) }
            for thread in process.threads {
                for number in thread.rules.outgoingLinks { close(number, by: process, thread) }
                thread.rules.callSoon(now: now(process).instant)
                thread.feed.users.endPatience(now: now(process).instant)
                closeOutdatedGateways(process, thread)
                finishTurn(process, thread)
            }
        case .disk(let process, let event):
            guard isRunning(process, kind) else { return }
            note(6, UInt64(process.number))
            process.disk?.handle(event, process)
        case .restart(let index): start(index)
        case .startGateway(let machine, let handoff): startGateway(on: machine, after: handoff)
        case .clientInput(let client, let life):
            guard client.life == life, let process = client.process, isRunning(process, kind) else { return }
            note(5, UInt64(client.index), UInt64(life))
            feed(client)
        case .clientTurn(let client): turn(client)
        case .application(let body): body()
        case .check:
            schedule(.check, after: 20_000_000)
            checkInvariants()
            apps.look()
        }
    }

    /// Whether the process takes events now. One that is paused gets them when it resumes.
    private func isRunning(_ process: Process, _ kind: Event.Kind) -> Bool {
        guard process.isAlive else { return false }
        guard process.isPaused else { return true }
        process.backlog.append(kind)
        return false
    }

    /// Calls a node's control plane.
    @discardableResult
    func tell<Result>(_ process: Process, _ body: (inout ControlPlane, inout ControlCall) -> Result) -> Result {
        let thread = process.threads[0]
        process.control.readClocks(process.node.now(at: time), host: hostReading(process), &thread.call)
        return body(&process.control, &thread.call)
    }

    /// The control thread's current time. It reads its clock for every call.
    func now(_ process: Process) -> Now { process.clockSetting.now(at: process.node.instant(at: time)) }

    /// A worker's current time. It reads its clock once per iteration.
    func context(_ process: Process) -> Context { context(process, at: turnBegin(process)) }

    func context(_ process: Process, at begin: UInt64) -> Context {
        var clock = WorkerClock(process.clockSetting)
        clock.check(process.node.now(at: time), process.clockSetting)
        if let host = hostReading(process) { clock.check(host: host) }
        return clock.context(at: process.node.instant(at: begin), leaseUntil: process.control.leaseUntil)
    }

    /// Calls a worker's data plane in its present turn.
    func work<Result, Failure>(
        _ process: Process,
        _ thread: SimulatedThread,
        _ body: (inout DataPlane, inout Turn) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        thread.turn.context = context(process)
        // It takes time, and the default limits are out of reach.
        if options.load.bufferBytes != nil { thread.turn.backlog = backlog(process, thread) }
        return try body(&process.workers[thread.index - 1].plane, &thread.turn)
    }

    /// Whether the replies of the workers' current iteration may be stale, and so must not be sent.
    func areAnswersOutdated(_ process: Process) -> Bool {
        // An iteration that has ended leaves nothing behind.
        _ = turnBegin(process)
        return LinkRules.areAnswersOutdated(
            now: process.node.instant(at: time),
            usedLeaseUntil: process.threads.compactMap { $0.turn.usedLeaseUntil }.min(),
            leaseUntil: process.control.leaseUntil
        )
    }

    /// When the workers' current iteration began. A long iteration includes the events that arrive during it.
    private func turnBegin(_ process: Process) -> UInt64 {
        let longest = options.load.turnMillisecondsMax
        if time >= process.workersTurn.upperBound {
            for thread in process.threads { thread.turn.usedLeaseUntil = nil }
        }
        if longest == 0 { return time }
        if time >= process.workersTurn.upperBound {
            let draw = KeyHash.mix(time ^ UInt64(process.number) << 40 ^ UInt64(process.workers.count) << 60)
            let length = draw.isMultiple(of: 8) ? (draw >> 8) % (longest * 1_000_000) : 0
            process.workersTurn = time..<(time + length)
        }
        return process.workersTurn.lowerBound
    }

    // MARK: - Turns

    func wake(_ process: Process, _ thread: SimulatedThread) {
        thread.wakeAt = nil
        switch thread.role {
        case .control:
            if let gateway = process.gateway { advanceLifecycle(of: gateway, process) } else { refreshClients(process) }
            guard process.isAlive else { return }
        case .worker:
            work(process, thread) { plane, turn in
                plane.advance(&turn)
                thread.feed.advance(plane.topology, &turn)
            }
            closeOutdatedGateways(process, thread)
        case .replication: break
        }
        connect(process, thread)
        finishTurn(process, thread)
    }

    private func take(_ message: ThreadMessage, _ process: Process, _ thread: SimulatedThread) {
        switch message {
        case .topology(let topology):
            if thread.role == .worker {
                work(process, thread) { plane, turn in
                    plane.adopt(topology, &turn)
                    thread.feed.advance(topology, &turn)
                }
            }
            adopt(topology, process, thread)
        case .access(let part, let level): adopt(part, level: level, process, thread)
        case .applications(let list, let hadLease):
            work(process, thread) { _, turn in thread.feed.users.adopt(list, isPatient: hadLease, &turn) }
            closeOutdatedGateways(process, thread)
            apps.noteTaken(at: process)
        case .relays(let relays): adopt(relays: relays, process, thread)
        case .complete(let completions):
            for completion in completions { work(process, thread) { $0.complete(completion, &$1) } }
        case .signals(let signals):
            for signal in signals {
                tell(process) { $0.receive(signal, &$1) }
            }
            noteSignals(signals, of: process)
        case .connection(let peer, let worker, let isUp):
            tell(process) { $0.connection(to: peer, lane: .data, worker: worker, isUp: isUp, &$1) }
        case .interruption(let peer):
            tell(process) { $0.interruption(from: peer, &$1) }
        case .ringBuilt(let result): tell(process) { $0.ringBuilt(result, &$1) }
        case .drainClients:
            closeIdleClients(process, thread)
        case .endWaits:
            for client in process.clients where client.thread == thread.index { endWait(of: client, process) }
        case .command(let command):
            thread.turn.context = context(process, at: time)
            if case .checkpoint = command {
                if options.load.hasLightNodes || process.node.savesOnStop || process.node.disk != nil {
                    process.checkpointHashes = itemHashes(at: process)
                }
                watchTier(of: process)
            }
            process.replication.carryOut(command, &thread.turn)
            for case .checkpoint(let checkpoint) in thread.turn.signals { process.arena.freeze(at: checkpoint) }
        }
        finishTurn(process, thread)
    }

    func post(_ message: ThreadMessage, to thread: Int, of process: Process) {
        var delay =
            UInt64.random(in: 0..<100, using: &random) == 0
            ? UInt64.random(in: 100_000...3_000_000, using: &random) : UInt64.random(in: 2000...60_000, using: &random)
        if process.threads[thread].role == .replication, options.load.lagMillisecondsMax > 0 {
            delay += UInt64.random(in: 0...(options.load.lagMillisecondsMax * 1_000_000), using: &random)
        }
        // Unmapping the arena takes a while.
        if case .signals(let signals) = message {
            for case .checkpoint in signals { delay += UInt64.random(in: 0...30_000_000, using: &random) }
        }
        let at = max(time + delay, process.threads[thread].lastPost)
        process.threads[thread].lastPost = at
        queue.schedule(.post(process, thread: thread, message), at: at)
    }

    /// Carries out an iteration's effects, and schedules the next wake-up.
    func finishTurn(_ process: Process, _ thread: SimulatedThread) {
        if process.isWaitingForCPU(thread.index) { return }
        if let gateway = process.gateway {
            if thread.index == 0 {
                advance(gateway, process)
            } else {
                deliverWorker(process, thread)
                reportPause(process)
            }
        } else if thread.index == 0 {
            tell(process) { _, _ in }
            if process.control.mayAdvance(to: now(process).instant) {
                tell(process) { $0.advance(&$1) }
            }
            deliverControl(process, thread)
        } else if thread.role == .replication {
            advanceReplication(process, thread)
        } else {
            deliverWorker(process, thread)
            reportPause(process)
            let wasIdle = process.replication.isIdle
            process.replication.noteWorkers(activeAt: process.node.instant(at: time))
            if wasIdle { schedule(process, process.replicationThread) }
            // A worker that suspects a pause wakes the control thread.
            if process.node.now(at: time).origin > process.clockSetting.wallOriginMax {
                process.threads[0].wakeAt = time + 1000
                queue.schedule(.wake(process, thread: 0), at: time + 1000)
            }
        }
        guard process.isAlive else { return }
        if thread.role != .control, process.gateway == nil { verifyShards(of: process) }
        if thread.role == .control, process.gateway == nil { verifyControl(of: process) }
        if thread.role != .control { process.disk?.submitReads(of: thread, process) }
        flush(process, thread)
        schedule(process, thread)
    }

    func schedule(_ process: Process, _ thread: SimulatedThread) {
        var next: UInt64
        if thread.index == 0, let gateway = process.gateway {
            next = process.node.time(of: gateway.nextDeadline(after: process.node.instant(at: time)))
        } else if thread.index == 0 {
            next = process.node.time(of: process.control.nextDeadline)
            if !process.isOpen || process.control.lifecycle.needsPolling { next = min(next, time + 20_000_000) }
        } else if thread.role == .replication {
            next = process.node.time(of: process.replication.nextDeadline)
        } else {
            next = process.node.time(
                of: min(
                    process.workers[thread.index - 1].plane.nextDeadline,
                    thread.feed.nextDeadline,
                    thread.feed.users.nextDeadline
                )
            )
        }
        next = min(next, process.node.time(of: thread.rules.nextDeadline), thread.patientUntil, thread.corkedUntil)
        guard next != .max else { return }
        // An iteration takes some time, and cannot start before the previous one has ended.
        next = max(next, time + 1000, thread.role == .worker ? process.workersTurn.upperBound : 0)
        if let wakeAt = thread.wakeAt, wakeAt <= next { return }
        thread.wakeAt = next
        queue.schedule(.wake(process, thread: thread.index), at: next)
    }

    private func deliverControl(_ process: Process, _ thread: SimulatedThread) {
        while process.isAlive, !thread.turn.isEmpty || !thread.call.effects.isEmpty {
            let list = thread.call.effects
            thread.call.effects.removeAll(keepingCapacity: true)
            for effect in list where process.isAlive { carryOut(effect, process, thread) }
            guard process.isAlive else { return }
            let (completions, signals) = send(process, thread)
            post(completions, from: 0, process)
            for signal in signals {
                tell(process) { $0.receive(signal, &$1) }
            }
        }
    }

    private func advanceReplication(_ process: Process, _ thread: SimulatedThread) {
        thread.turn.context = context(process, at: time)
        if process.replication.nextDeadline <= thread.turn.context.now.instant {
            thread.turn.backlog = backlog(process, thread)
        }
        let workers = process.workers
        process.replication.advance(
            latencies: { workers.reduce(into: Latencies()) { $0.add($1.plane.latencyStatistics) } },
            &thread.turn
        )
        let (completions, signals) = send(process, thread)
        if !signals.isEmpty { post(.signals(signals), to: 0, of: process) }
        post(completions, from: 0, process)
    }

    private func deliverWorker(_ process: Process, _ thread: SimulatedThread) {
        let worker = process.workers[thread.index - 1]
        while true {
            while !thread.turn.isEmpty {
                let (completions, signals) = send(process, thread)
                if !signals.isEmpty { post(.signals(signals), to: 0, of: process) }
                for completion in completions where completion.worker(of: process.workers.count) == thread.index - 1 {
                    work(process, thread) { $0.complete(completion, &$1) }
                }
                post(completions, from: thread.index, process)
            }
            let touched = worker.plane.takeTouched()
            if touched.isEmpty { return }
            for session in touched {
                if let client = process.clients.first(where: { $0.session === session }) { collect(client) }
            }
        }
    }

    /// Puts the frames of a turn into their connections; returns the rest of it.
    private func send(
        _ process: Process,
        _ thread: SimulatedThread
    ) -> (completions: [Turn.Completion], signals: [ReplicationSignal]) {
        for send in thread.turn.sends {
            let connection: Connection?
            switch send.target {
            case .peer(let peer): connection = thread.rules.link(to: peer).flatMap { thread.links[$0] }
            case .link(let number): connection = thread.links[number]
            case .caller(let peer, let worker):
                connection = thread.rules.link(from: peer, caller: worker).flatMap { thread.links[$0] }
            }
            guard let connection else { continue }
            let bytes = UnsafeRawBufferPointer(rebasing: thread.turn.bytes.bytes[send.start..<send.end])
            append(bytes, to: connection, process, thread, isUrgent: send.isUrgent)
        }
        let rest = (thread.turn.completions, thread.turn.signals)
        thread.turn.removeAll()
        return rest
    }

    private func post(_ completions: [Turn.Completion], from thread: Int, _ process: Process) {
        for index in process.workers.indices where index != thread - 1 {
            let theirs = completions.filter { $0.worker(of: process.workers.count) == index }
            if !theirs.isEmpty { post(.complete(theirs), to: index + 1, of: process) }
        }
    }

    private func carryOut(_ effect: ControlEffect, _ process: Process, _ thread: SimulatedThread) {
        switch effect {
        case .datagram(let bytes, let endpoint): sendDatagram(bytes, to: endpoint, from: process)
        case .stream(let bytes, let endpoint):
            guard let target = nodes.firstIndex(where: { $0.endpoint == endpoint }),
                let callee = nodes[target].process, haveCommonProtocol(process, callee),
                !network.isBlocked(process.node.index, target),
                !network.isBlocked(target, process.node.index)
            else { return }
            schedule(
                .datagram(from: process.node.endpoint, node: target, bytes: bytes, isStreamed: true),
                after: 2 * network.delay(using: &random)
            )
        case .resolve(let seed):
            let addresses = nodes.filter { $0.host == seed.host }.map(\.endpoint)
            tell(process) { $0.resolved(seed, to: addresses, &$1) }
        case .pull(let endpoint):
            guard let target = nodes.first(where: { $0.endpoint == endpoint })?.process, target.isAlive,
                haveCommonProtocol(process, target),
                !network.isBlocked(process.node.index, target.node.index)
            else { return }
            let request = process.control.exchangeRequest(now: now(process).instant)
            schedule(
                .exchange(target, bytes: request, answerTo: process),
                after: 2 * network.delay(using: &random)
            )
        case .publish(let topology):
            adopt(topology, process, thread)
            for index in 1..<process.threads.count { post(.topology(topology), to: index, of: process) }
        case .command(let command):
            if case .flush(let rule) = command, process.node.isMember { checkOutageFlush(rule, at: process) }
            post(.command(command), to: process.replicationThread.index, of: process)
        case .buildRing(let order):
            let result = rings[order] ?? order.build()
            rings[order] = result
            schedule(
                .post(process, thread: 0, .ringBuilt(result)),
                after: UInt64.random(in: 1...200, using: &random) * 1_000_000
            )
        case .lease: break
        case .adjustClock(let setting): process.clockSetting = setting
        case .log(let event):
            log("\(process.node.name) \(describe(event))")
            observe(event, process)
        case .question(let id, let target, let peer):
            // The simulation has no admin server, so this is a stub response.
            let answer = PeerAnswer(status: 200, body: Array("\(process.node.name) \(target)".utf8))
            tell(process) { $0.answer(id, answer, to: peer, &$1) }
        case .useApplications(let list, let number): apps.use(list, number: number, at: process)
        case .flushApplication(let record): apps.flush(record, at: process)
        case .storeKeys, .useKeys: preconditionFailure("simulated nodes have no cluster keys")
        case .storeLog(let write, let number):
            let count = process.node.directory.logDisk.apply(write)
            scheduleSync(.synced(process, count, number: number), of: process)
        case .replaceLog(let stored):
            repeatSignals(of: process)
            let count = process.node.directory.logDisk.replace(by: stored)
            scheduleSync(.synced(process, count, number: Int?.none), of: process)
        case .beginGeneration:
            scheduleSync(.began(process, generation: process.node.raiseGeneration(at: time)), of: process)
        case .remember(let sawThree, let peers):
            if sawThree { process.node.directory.sawThree = true }
            process.node.directory.peers = peers
        case .keep(let memory): process.node.directory.memory = memory
        case .storeVersion(let version): process.node.directory.version = version
        case .restartAsNewNode(let identity): restartAsNewNode(process, identity)
        case .startAgain(let reason): startAgain(process, because: reason)
        case .fail(let reason):
            log("\(process.node.name) cannot go on: \(reason)")
            let isOutdated = runningMembers.contains { $0.control.clusterVersion > process.program }
            if !isOutdated, !monitor.forgotten.contains(process.node.index) {
                fail("\(process.node.name) ended: \(reason)")
            }
            end(process, isOrderly: true)
        case .closeClients:
            process.isOpen = false
            for index in process.workers.indices { post(.drainClients, to: index + 1, of: process) }
        case .pauseClients: setClientsPaused(true, process)
        case .resumeClients: setClientsPaused(false, process)
        case .checkpointed(let checkpoint):
            process.checkpoint = KeptMemory(
                checkpoint: checkpoint,
                contents: process.arena.frozen,
                hashes: process.checkpointHashes
            )
        case .restart(let routes): handOff(routes, process)
        case .finished:
            if process.node.savesOnStop { process.node.keptMemory = process.checkpoint }
            if process.control.isKeptStoreUnused { process.node.keptMemory = process.savedStore }
            log("\(process.node.name) has finished")
            checkArrivals(process)
            end(process, isOrderly: true)
        }
    }

    private func sendDatagram(_ bytes: [UInt8], to endpoint: Endpoint, from process: Process) {
        guard let target = nodes.firstIndex(where: { $0.endpoint == endpoint }) else { return }
        let source = process.node.index
        guard !network.isBlocked(source, target) else { return }
        if UInt64.random(in: 0..<1000, using: &random) < network.lossThousandths { return }
        let event = Event.Kind.datagram(from: process.node.endpoint, node: target, bytes: bytes, isStreamed: false)
        schedule(event, after: network.delay(using: &random) + network.sick.latency(source, target))
        if UInt64.random(in: 0..<1000, using: &random) < network.duplicateThousandths {
            schedule(event, after: network.delay(using: &random) * 4 + network.sick.latency(source, target))
        }
    }

    // MARK: - Connections

    func newConnection(_ process: Process, _ thread: SimulatedThread, peer: PeerNumber, target: Int) -> Connection {
        connectionCounter += 1
        let connection = Connection(
            id: connectionCounter,
            opener: process,
            openerThread: thread.index,
            peer: peer,
            target: target
        )
        connections.append(connection)
        return connection
    }

    private func describe(_ event: ControlEvent) -> String {
        switch event {
        case .membership(let event): "membership \(event)".split(separator: "(", maxSplits: 1).joined(separator: "(")
        default: "\(event)"
        }
    }
}

extension KeyHash {
    fileprivate static var secretOfTrace: UInt64 { 0x51_4d_53_7e_a5_c3_99_17 }
}
