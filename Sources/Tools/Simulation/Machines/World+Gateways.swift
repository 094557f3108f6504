import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Membership
import PeerProtocol

// Gateways. Each runs on the machine of a member and shares its network faults, but has a process and a clock of its own.

/// What a gateway's process has in place of the control plane.
final class SimulatedGateway {
    var follower: TopologyFollower
    var lifecycle: GatewayLifecycle
    var effects: [TopologyFollower.Effect] = []
    /// To the node that it follows.
    var connection: Connection?
    /// See `Hello.accessLevel`.
    var accessLevel: UInt64 = 0
    /// Until when its requests have failed at once.
    var cutOffUntil: UInt64 = 0

    init(_ follower: TopologyFollower, now: Instant) {
        (self.follower, lifecycle) = (follower, GatewayLifecycle(now: now))
    }

    func nextDeadline(after now: Instant) -> Instant { min(follower.nextDeadline, lifecycle.nextDeadline(after: now)) }
}

extension World {
    /// Starts every gateway that is not running.
    func startGateways() {
        while gatewayMachines.count < options.gateways {
            let machine = SimulatedNode(index: gatewayMachines.count % options.nodes, options: options, random: &random)
            machine.name = "g\(gatewayMachines.count + 1)"
            gatewayMachines.append(machine)
        }
        for machine in gatewayMachines where machine.process == nil { startGateway(on: machine) }
    }

    func startGateway(on machine: SimulatedNode, after handoff: GatewayHandoff? = nil) {
        guard machine.process == nil else { return lose(handoff?.clients ?? []) }
        let seeds = (gatewaySeeds ?? seeds).map { nodes[$0] }
        machine.directory.id = NodeID(using: &random)
        let (now, zone) = (machine.instant(at: time), options.zones == 0 ? "" : "z\(machine.index % options.zones)")
        let follower = TopologyFollower(
            nodeGeneration: NodeGeneration(node: machine.id, generation: 1),
            name: machine.name,
            zone: zone,
            seeds: seeds.map { HostAndPort(host: $0.host, port: 11_311) },
            previous: handoff?.nodes ?? KnownNodes(),
            rules: options.rules.cluster,
            now: now,
            randomSeed: random.next()
        )
        // A `Process` has a control plane and shards. These are never run.
        let (address, arena) = (machine.endpoint, SimulatedArena(contents: []))
        let record = MemberRecord(
            id: machine.id,
            generation: 1,
            name: "g",
            client: address,
            cluster: address,
            admin: address
        )
        let process = Process(
            node: machine,
            number: processes.count,
            generation: 1,
            arena: arena,
            shards: ShardTable(
                count: 1,
                store: StoreConfiguration(memoryBytes: Slice.count << 10),
                configuration: ReplicationConfiguration(),
                locks: nil
            ),
            control: ControlPlane(
                configuration: ControlConfiguration(),
                membership: MembershipConfiguration(),
                own: record,
                seeds: [],
                remembered: [],
                storedVersion: .newest,
                now: now,
                randomSeed: 1
            )
        )
        var configuration = DataPlaneConfiguration()
        if options.load.hasTenants { configuration.users = Self.users }
        if let bytes = options.load.bufferBytes { configuration.buffers = BufferLimits(workerBytes: bytes) }
        if let timeout = options.load.writeTimeoutMilliseconds { configuration.writeMilliseconds = timeout }
        (configuration.rules, configuration.gatewayReads) = (options.rules.replication, .nearest)
        // Small, so that entries are evicted. The first gateway keeps values of any size.
        configuration.near.memoryBytes = NearRaceScript.memoryBytes
        if machine === gatewayMachines.first { configuration.near.valueBytesMin = 0 }
        if options.load.hasLocalReads, trustsClocks {
            configuration.near.localAfterMilliseconds = machine === gatewayMachines.first ? 50 : 0
        }
        startKeptDeletes(of: process, passed: handoff?.deletes)
        let plane = DataPlane(
            worker: 0,
            shards: nil,
            openMisses: makeOpenMisses(mayHaveLostMissesAt: now),
            keptDeletes: process.keptDeletes,
            configuration: configuration,
            topology: follower.topology
        )
        process.workers = [WorkerBox(plane: plane)]
        process.workers[0].plane.closureProbe = closedConnections
        process.threads = [
            SimulatedThread(index: 0, role: .control, isGateway: true, rules: options.rules),
            SimulatedThread(index: 1, role: .worker, isGateway: true, rules: options.rules),
        ]
        process.applications = machine.directory.applications
        process.gateway = SimulatedGateway(follower, now: now)
        process.clockSetting = ClockSetting(origin: machine.now(at: time).origin)
        // The history knows only one cluster.
        process.isOpen = seeds.contains(where: \.isMember)
        processes.append(process)
        machine.process = process
        log("\(machine.name) starts")
        adopt(handoff?.clients ?? [], process)
        finishTurn(process, process.threads[0])
    }

    func pauseGateways(milliseconds: UInt64) {
        let paused = gatewayMachines.compactMap(\.process)
        log("the gateways are paused")
        faults.noteFault(of: .gateways)
        for process in paused { (process.isPaused, process.pausedAt) = (true, time) }
        run(milliseconds: milliseconds)
        for process in paused { resume(process) }
    }

    func cutGateways(milliseconds: UInt64) {
        setGatewaysCut(true)
        run(milliseconds: milliseconds)
        setGatewaysCut(false)
    }

    func setGatewaysCut(_ isCut: Bool) {
        log("the gateways are \(isCut ? "cut off" : "reachable again")")
        faults.noteFault(of: .gateways)
        network.areGatewaysCut = isCut
        if !isCut { release() }
    }

    func slewGateways(thousandths: Int64) {
        log("the clocks of the gateways are slewed by \(thousandths) thousandths")
        for machine in gatewayMachines { machine.clock.slew(thousandths: thousandths, at: time) }
        faults.noteFault(of: .gateways)
        quality.noteClockFault(at: time)
    }

    /// The reads that gateways have answered by themselves.
    var localReadCount: UInt64 { processes.flatMap(\.workers).reduce(0) { $0 + $1.plane.counters.routing.localReads } }

    /// Runs for that long while no topology reaches a gateway. Other traffic is not affected.
    func delayFeeds(milliseconds: UInt64) {
        log("topologies are late for \(milliseconds) ms")
        faults.noteFault(of: .gateways)
        network.feedsResumeAt = time + milliseconds * 1_000_000
        run(milliseconds: milliseconds)
    }

    /// How much longer than usual these bytes take.
    func feedDelay(of bytes: [UInt8]) -> UInt64 {
        guard time < network.feedsResumeAt else { return 0 }
        let isFeed = bytes.withUnsafeBytes { (try? Frame.next(in: $0))?.kind == .topology }
        return isFeed ? network.feedsResumeAt - time : 0
    }

    // MARK: - The gateway's end

    /// Carries out the follower's effects.
    func advance(_ gateway: SimulatedGateway, _ process: Process) {
        let (thread, now) = (process.threads[0], process.node.instant(at: time))
        if gateway.follower.topology.isCutOff { gateway.cutOffUntil = time }
        repeat {
            gateway.follower.advance(to: now, effects: &gateway.effects)
            for effect in exchange(&gateway.effects, with: []) {
                switch effect {
                case .resolve(let seed):
                    gateway.follower.resolved(seed, to: nodes.filter { $0.host == seed.host }.map(\.endpoint), now: now)
                case .connect(let address):
                    guard let target = nodes.firstIndex(where: { $0.endpoint == address }) else { continue }
                    let connection = newConnection(process, thread, peer: .none, target: target)
                    (gateway.connection, thread.links[connection.id]) = (connection, connection)
                    schedule(.called(connection), after: network.delay(using: &random))
                case .disconnect:
                    if let connection = gateway.connection.take() { close(connection, by: process, thread) }
                case .send(let request):
                    var buffer = ByteBuffer()
                    request.append(to: &buffer)
                    if let connection = gateway.connection { append(buffer.bytes, to: connection, process, thread) }
                case .adoptUsers(let part, let level): post(.access(part, level: level), to: 1, of: process)
                case .publish(let topology):
                    if !topology.isCutOff, gateway.cutOffUntil == time { gateway.cutOffUntil += 10_000_000 }
                    checkCluster(of: topology, at: process)
                    post(.topology(topology), to: 1, of: process)
                case .adjustClock(let setting): process.clockSetting = setting
                case .report(let condition): log("\(process.node.name) is \(condition)")
                case .reportOtherCluster(let address, let isFollowed):
                    log("\(process.node.name) \(isFollowed ? "changes to" : "ignores") the cluster at \(address)")
                }
            }
        } while gateway.follower.nextDeadline <= now
    }

    /// A frame from the node that a gateway follows.
    func follow(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        _ gateway: SimulatedGateway,
        _ process: Process
    ) throws(MalformedBytes) {
        let now = process.node.instant(at: time)
        switch kind {
        case .hello: gateway.follower.connected(to: try Hello(body).node, now: now, effects: &gateway.effects)
        case .topology: gateway.follower.receive(try TopologyUpdate(body), now: now, effects: &gateway.effects)
        case .gatewayNews:
            guard case .users(let part, let level) = try GatewayNews(body) else { throw MalformedBytes() }
            gateway.follower.receive(users: part, level: level, effects: &gateway.effects)
        default: throw MalformedBytes()
        }
    }

    /// A connection has ended that may be a gateway's, at either end.
    func noteGatewayEnd(of connection: Connection, _ process: Process, _ thread: SimulatedThread) {
        if let gateway = process.gateway, gateway.connection === connection {
            gateway.connection = nil
            gateway.follower.disconnected(now: process.node.instant(at: time), effects: &gateway.effects)
        }
        guard let link = thread.gatewayLinks.removeValue(forKey: connection.id) else { return }
        thread.feed.end(connection.id)
        process.workers[thread.index - 1].plane.close(link)
    }

    // MARK: - The node's end

    func acceptGateway(_ connection: Connection, _ hello: Hello, _ process: Process) {
        let thread = process.threads[1 + hello.gatewayWorker(of: process.workers.count)]
        let link = GatewayLink(number: connection.id, hello, access: GatewayAccess(nil), itemBytesMax: 1 << 20)
        if hello.accessLevel != nil, thread.gatewayLinks.isEmpty {
            work(process, thread) { _, turn in thread.feed.users.adopt(process.applications, isPatient: false, &turn) }
        }
        if thread.gatewayLinks.values.contains(where: { link.isOlder(than: $0, rules: options.rules.cluster) })
            || !thread.feed.users.admits(link)
        {
            connection.atAcceptor.isOpen = false
            return sayClosed(connection, toOpener: true)
        }
        let earlier = thread.gatewayLinks.values.filter { $0.caller == link.caller }.map(\.number)
        for number in earlier.sorted() { close(number, by: process, thread) }
        (connection.acceptorThread, connection.acceptorPeer) = (thread.index, link.peer)
        (thread.links[connection.id], thread.gatewayLinks[connection.id]) = (connection, link)
        process.workers[thread.index - 1].plane.open(link)
        var buffer = ByteBuffer()
        self.hello(process, thread).append(to: &buffer)
        append(buffer.bytes, to: connection, process, thread)
        guard hello.accessLevel != nil else { return }
        thread.feed.users.rules = options.rules.cluster
        work(process, thread) { _, turn in thread.feed.users.open(link, &turn) }
    }

    /// A gateway's worker takes its part of the list.
    func adopt(_ list: ApplicationList, level: UInt64, _ process: Process, _ thread: SimulatedThread) {
        guard let gateway = process.gateway else { return }
        process.applications.follow(list)
        (process.node.directory.applications, gateway.accessLevel) = (process.applications, level)
        var buffer = ByteBuffer()
        GatewayNews.applied(level: level).append(to: &buffer)
        for connection in thread.links.values.sorted(by: { $0.id < $1.id }) where connection.acceptor != nil {
            append(buffer.bytes, to: connection, process, thread)
        }
    }

    func closeOutdatedGateways(_ process: Process, _ thread: SimulatedThread) {
        for number in thread.feed.users.overdue(now: process.node.instant(at: time)) {
            close(number, by: process, thread)
        }
    }

    /// Takes whole frames from a gateway.
    func serveGateway(
        _ frames: UnsafeRawBufferPointer,
        _ connection: Connection,
        _ process: Process,
        _ thread: SimulatedThread
    ) throws(MalformedBytes) {
        _ = try work(process, thread) { (plane, turn) throws(MalformedBytes) in
            try thread.gatewayLinks[connection.id]?.receive(frames, roomBytes: 1 << 40, &plane, &thread.feed, &turn)
        }
    }
}
