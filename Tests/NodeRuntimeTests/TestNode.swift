import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Encryption
import Membership
import PeerProtocol
import Reactor
import Testing

@testable import NodeRuntime

let anyPort = Endpoint(.v4(0x7f00_0001), port: 0)

func randomKeyRing() -> KeyRing {
    var random = SystemRandomNumberGenerator()
    return KeyRing(ClusterKey(using: &random))
}

/// The shared state of a node without its threads, on one event loop that the test runs.
final class TestNode {
    static let clusterName = "test"
    /// The timeout for events that should happen at once.
    private static let patienceMilliseconds: UInt64 = 20_000

    let loop: EventLoop
    let shared: SharedState
    let group: ListenerGroup
    let hello: Hello

    init(
        on loop: EventLoop,
        cluster: Endpoint = anyPort,
        workers: Int = 1,
        connectionsMax: Int = 100,
        keyRing: KeyRing? = nil
    ) {
        let id = NodeID(high: 1, low: UInt64(cluster.port))
        let configuration = RuntimeConfiguration(
            name: "n1",
            clusterName: Self.clusterName,
            clientPlaces: [.open(anyPort)],
            clusterListen: cluster,
            workers: workers,
            shards: 1,
            memoryBytes: 32 << 20,
            itemBytesMax: 1 << 20,
            live: LiveSettings(connectionsMax: connectionsMax, idleTimeoutSeconds: 0),
            verbosity: 0,
            onStop: .none,
            control: ControlConfiguration(),
            dataPlane: DataPlaneConfiguration(),
            membership: MembershipConfiguration(),
            own: MemberRecord(id: id, generation: 1, name: "n1", client: anyPort, cluster: cluster, admin: anyPort),
            seeds: [],
            remembered: [],
            randomSeed: 1,
            gossip: .udp,
            keyRing: keyRing
        )
        self.loop = loop
        shared = SharedState(
            configuration: configuration,
            shards: ShardTable(
                count: 1,
                store: StoreConfiguration(memoryBytes: configuration.memoryBytes),
                configuration: ReplicationConfiguration(),
                locks: nil
            ),
            workers: (0..<workers).map { _ in WorkerPort(waker: loop.waker) },
            control: ControlPort(waker: loop.waker),
            replication: ReplicationPort(waker: loop.waker),
            logins: Logins(nil, waker: loop.waker)
        )
        group = ListenerGroup(loop: loop, shared: shared) { Issue.record("unexpected event \($0)") }
        hello = Hello(clusterName: Self.clusterName, node: id, generation: 1, lane: .control, worker: 0)
        // A stopped loop runs one iteration for each call of `run`.
        loop.stop()
    }

    /// Runs the loop until the condition holds. Fails the test at a deadline.
    func run(until isDone: () throws -> Bool, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let limit = loop.readClock().instant.advanced(byMilliseconds: Self.patienceMilliseconds)
        while try !isDone() {
            let isInTime = loop.now.instant < limit
            try #require(isInTime, "the condition never held", sourceLocation: sourceLocation)
            loop.run { _ in .distantFuture }
        }
    }
}

/// The client side of a TCP connection.
final class TestConnection {
    private let descriptor: Int32
    private var input = ByteBuffer()
    private var output = TransmitBuffer()

    init(to endpoint: Endpoint) throws {
        descriptor = try Socket.connect(to: endpoint)
    }

    deinit {
        Socket.close(descriptor)
    }

    /// What has arrived so far.
    var received: [UInt8] { input.array() }

    /// Sends what `write` appends, and runs the node until the kernel has taken it.
    func send(to node: TestNode, _ write: (inout ByteBuffer) -> Void) throws {
        write(&output.buffer)
        try node.run { Socket.send(descriptor, from: &output) == .all }
    }

    /// Reads what has arrived, and returns whether the other side has closed or refused the connection.
    func isClosed() -> Bool {
        while true {
            switch Socket.receive(descriptor, into: &input, max: 4096) {
            case .bytes: continue
            case .wouldBlock: return false
            case .closed, .failed: return true
            }
        }
    }
}
