import CCounting
import CacheNode
import ClusterControl
import ClusterCore
import Glibc
import Membership
import NodeRuntime
import PeerProtocol
import Raft
import Reactor

/// Everything around a node: it stores nothing, and its client port is open already.
private final class Host: NodeStorage, NodeObserver, ClientListenerSource {
    private let descriptor: Int32

    init(clients descriptor: Int32) { self.descriptor = descriptor }

    func listener(at place: ClientPlace) -> ClientListener { ClientListener(descriptor: descriptor) }

    func remember(sawThree: Bool, peers: [Endpoint]) {}
    func keep(_ memory: ClusterMemory) {}
    func store(_ version: ClusterVersion) {}
    func store(_ keyRing: [UInt8], done: @escaping @Sendable (Bool) -> Void) { done(true) }
    func store(_ applications: ApplicationList, done: @escaping @Sendable () -> Void) { done() }
    func store(_ write: LogWrite, done: @escaping @Sendable (Bool) -> Void) { done(true) }
    func replaceLog(by stored: StoredLog, done: @escaping @Sendable (Bool) -> Void) { done(true) }
    func beginGeneration(done: @escaping @Sendable (UInt64) -> Void) { fail("a node has lost its place") }
    func resetRestartCount() {}

    func log(_ event: NodeEvent) {}
    func clientsOpened() {}
    func reload(_ done: @escaping @Sendable (LiveSettings?) -> Void) { done(nil) }
    func answer(_ target: String, done: @escaping @Sendable (PeerAnswer) -> Void) {}
    func stopping() {}
    func stopsOnUserSignal() -> Bool { false }
    func restartRequested() {}
    func checkpointed(_ checkpoint: StoreCheckpoint) {}
    func endsAtOnce() {}
}

private func fail(_ text: String) -> Never {
    complain(text)
    _exit(1)
}

/// Counts the overhead of a real node's worker, with its sockets and links. Requests go to all three nodes in turn, so that this one
/// coordinates, serves and copies a third of them each. The nodes run until the process ends.
enum WorkerBench {
    private static let rounds = 9000
    /// The counts are given for each request of this node's own clients.
    private static let ownRounds = Double(rounds / 3)
    /// Timers allocate and count references too, but not for each request.
    private static let tolerance = 0.2
    /// The classes whose objects belong to one worker. Counting any other writes to a cache line that the workers share.
    private static let ownClasses: Set = [
        "ClientConnection", "ClientSession", "CounterSlot", "EventLoop", "Link", "LinkTable", "Mailbox<Message>",
        "TrafficCounters", "Worker", "_ContiguousArrayStorage<AnyObject>",
    ]

    /// Returns how many cases exceed their limit.
    static func measure() async -> Int {
        let clients = await startCluster()
        let value = String(repeating: "v", count: 100)
        let cases = [
            (
                name: "set", says: { "set key\($0) 0 0 100\r\n\(value)\r\n" }, ending: "STORED\r\n",
                referencesMax: 120.0
            ),
            (name: "get", says: { (key: Int) in "get key\(key)\r\n" }, ending: "v\r\nEND\r\n", referencesMax: 45.0),
        ]
        var failures = 0
        for item in cases {
            // Warm up, so that buffers reach their final size.
            for round in 0..<rounds {
                ask(clients[round % clients.count], item.says(round % 1000), expecting: item.ending)
            }
            ccounting_start_workers()
            for round in 0..<rounds {
                ask(clients[round % clients.count], item.says(round % 1000), expecting: item.ending)
            }
            let allocations = Double(ccounting_stop_workers()) / ownRounds
            let counted = referencesByClass().filter { $0.value > tolerance }.sorted { $0.value > $1.value }
            let (total, shared) = (
                counted.map(\.value).reduce(0, +), counted.map(\.key).filter { !ownClasses.contains($0) }
            )
            print(
                "\(item.name) in real workers: \(allocations) allocations, \(Int(total)) references each: "
                    + counted.map { "\($0.key) \(Int($0.value.rounded()))" }.joined(separator: ", ")
            )
            if !shared.isEmpty { complain("each \(item.name) counts references of \(shared), which workers may share") }
            if allocations > tolerance || total == 0 || total > item.referencesMax || !shared.isEmpty { failures += 1 }
        }
        return failures
    }

    /// The retains and releases for each request.
    private static func referencesByClass() -> [String: Double] {
        var result: [String: Double] = [:]
        for index in 0..<Int32(CCOUNTING_CLASSES_MAX) {
            let entry = ccounting_worker_class(index)
            let name = entry.metadata.map { "\(unsafeBitCast($0, to: Any.Type.self))" } ?? "closures"
            result[name, default: 0] += Double(entry.references) / ownRounds
        }
        return result
    }

    private static func ask(_ client: Int32, _ request: String, expecting ending: String) {
        guard write(client, request, request.utf8.count) == request.utf8.count else { fail("a request was not sent") }
        var (reply, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 256))
        while !reply.reversed().starts(with: ending.utf8.reversed()) {
            var waiting = pollfd(fd: client, events: Int16(POLLIN), revents: 0)
            let count = poll(&waiting, 1, 20_000) == 1 ? read(client, &buffer, buffer.count) : 0
            guard count > 0 else { fail("the reply is only '\(String(decoding: reply, as: UTF8.self))'") }
            reply += buffer[..<count]
        }
    }

    /// Runs one of the other nodes, until the probe has ended and thereby closed the standard input.
    static func runPeer(number: UInt64, seedPort: UInt16) -> Never {
        do throws(SystemError) {
            let node = try startNode(number, seeds: [HostAndPort(host: "127.0.0.1", port: seedPort)]).node
            withExtendedLifetime(node) { _ = readLine() }
            _exit(0)
        } catch {
            fail("a node cannot start: \(error)")
        }
    }

    /// Returns a connection to each node, once all slices have their replica. A process can have only one node.
    private static func startCluster() async -> [Int32] {
        do throws(SystemError) {
            let (node, own) = try startNode(1, seeds: [])
            for number in 2...3 where popen("exec /proc/\(getpid())/exe \(number) \(own.cluster.port)", "we") == nil {
                fail("a node cannot start")
            }
            let limit = SystemClock.monotonic().advanced(byMilliseconds: 120_000)
            while let snapshot = await node.snapshot(), SystemClock.monotonic() < limit {
                if isSettled(snapshot) {
                    return try snapshot.members.map { member throws(SystemError) in
                        try Socket.connect(to: member.record.client, within: 20_000)
                    }
                }
                usleep(50_000)
            }
            fail("the cluster has not formed")
        } catch {
            fail("the nodes cannot be reached: \(error)")
        }
    }

    private static func isSettled(_ snapshot: ClusterSnapshot) -> Bool {
        snapshot.members.allSatisfy { $0.record.lifecycle == .up } && snapshot.isReady && snapshot.ringSize == 3
            && snapshot.underReplicated + snapshot.unavailable + snapshot.moving == 0
    }

    private static func startNode(
        _ number: UInt64,
        seeds: [HostAndPort]
    ) throws(SystemError) -> (node: Node, own: MemberRecord) {
        let anyPort = Endpoint(.v4(0x7f00_0001), port: 0)
        let (clients, links) = (
            try Socket.listen(on: anyPort, backlog: 64), try Socket.listen(on: anyPort, backlog: 64)
        )
        let (client, cluster) = (try Socket.localEndpoint(of: clients), try Socket.localEndpoint(of: links))
        let own = MemberRecord(
            id: NodeID(high: 1, low: number),
            generation: 1,
            name: "n\(number)",
            client: client,
            cluster: cluster,
            admin: anyPort,
            protocolVersion: Frame.version
        )
        let configuration = RuntimeConfiguration(
            name: own.name,
            clusterName: MembershipConfiguration().clusterName,
            clientPlaces: [.open(client)],
            clusterListen: cluster,
            workers: 1,
            shards: 4,
            memoryBytes: 64 << 20,
            itemBytesMax: 1 << 20,
            live: LiveSettings(connectionsMax: 16, idleTimeoutSeconds: 0),
            verbosity: 0,
            onStop: .none,
            control: ControlConfiguration(),
            dataPlane: DataPlaneConfiguration(),
            membership: MembershipConfiguration(),
            own: own,
            seeds: seeds,
            remembered: [],
            randomSeed: number,
            gossip: .udp,
            keyRing: nil
        )
        let host = Host(clients: clients)
        let sockets = ClusterSockets(datagrams: try Socket.bindDatagrams(to: cluster), listener: links)
        return (try Node(configuration, cluster: sockets, clients: host, storage: host, observer: host), own)
    }
}
