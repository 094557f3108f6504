import ClusterCore
import Glibc
import Reactor
import Synchronization
import Testing

@testable import CacheNode
@testable import NodeRuntime

/// Hands over a listener that exists already, as after a hot restart.
private struct InheritedListener: ClientListenerSource {
    let descriptor: Int32

    func listener(at place: ClientPlace) -> ClientListener { ClientListener(descriptor: descriptor) }
}

private struct TakenPort: ClientListenerSource {
    static let error = SystemError(.listen(anyPort), EADDRINUSE)

    func listener(at place: ClientPlace) throws(SystemError) -> ClientListener { throw Self.error }
}

/// An open acceptor and its clients.
private final class Port {
    let node: TestNode
    let acceptor: ClientAcceptor
    let endpoint: Endpoint
    private var callers: [Int32] = []

    init(workers: Int = 1, connectionsMax: Int = 100) throws {
        node = TestNode(on: try EventLoop(), workers: workers, connectionsMax: connectionsMax)
        let source = InheritedListener(descriptor: try Socket.listen(on: anyPort))
        endpoint = try Socket.localEndpoint(of: source.descriptor)
        acceptor = ClientAcceptor(source: source, group: node.group, shared: node.shared)
        try acceptor.open()
    }

    deinit {
        acceptor.close()
        _ = takeClients()
        for descriptor in callers { Socket.close(descriptor) }
    }

    /// Returns when the acceptor has seen the connection.
    func connect() throws -> TestConnection {
        let before = node.shared.counters.connectionsTotal.load(ordering: .relaxed)
        let connection = try TestConnection(to: endpoint)
        try node.run { node.shared.counters.connectionsTotal.load(ordering: .relaxed) > before }
        return connection
    }

    /// A connection as a hot restart passes it on. `sent` has arrived in the kernel during the pause.
    func kept(sent: String = "", input: String = "", output: String = "") throws -> KeptConnection {
        var ends: [Int32] = [-1, -1]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0)
        callers.append(ends[1])
        try #require(write(ends[1], sent, sent.utf8.count) == sent.utf8.count)
        return KeptConnection(
            descriptor: ends[0],
            isLocal: true,
            activeAt: node.loop.now.instant,
            session: SessionState(itemBytesMax: 1 << 20),
            input: Array(input.utf8),
            output: Array(output.utf8)
        )
    }

    /// Closes the clients in the workers' mailboxes, and returns how many each had.
    func takeClients() -> [Int] {
        node.shared.workers.map { worker in
            var count = 0
            for case .client(let client) in worker.mailbox.drain() {
                Socket.close(client.descriptor)
                count += 1
            }
            return count
        }
    }
}

@Suite struct ClientAcceptorTests {
    @Test func `a client beyond the connection limit gets an error and is disconnected`() throws {
        let port = try Port(connectionsMax: 2)
        let admitted = [try port.connect(), try port.connect()]
        let rejected = try port.connect()
        try port.node.run { rejected.isClosed() }
        #expect(rejected.received == Array("ERROR Too many open connections\r\n".utf8))
        #expect(admitted.map { $0.isClosed() } == [false, false])
        let open = port.node.shared.connections.load(ordering: .relaxed)
        let rejections = port.node.shared.counters.connectionsRejected.load(ordering: .relaxed)
        #expect(open == 2)
        #expect(rejections == 1)
        #expect(port.takeClients() == [2])
    }

    @Test func `new clients go to the workers that have the fewest`() throws {
        let port = try Port(workers: 3)
        for _ in 0..<6 { _ = try port.connect() }
        #expect(port.takeClients() == [2, 2, 2])
        port.node.shared.workers[1].connections.subtract(2, ordering: .relaxed)
        for _ in 0..<2 { _ = try port.connect() }
        #expect(port.takeClients() == [0, 2, 0])
    }

    @Test func `closing refuses new clients and keeps the accepted ones`() throws {
        let port = try Port()
        let early = try port.connect()
        port.acceptor.close()
        #expect(port.node.loop.registrationCount == 0)
        let late = try TestConnection(to: port.endpoint)
        try port.node.run { late.isClosed() }
        #expect(!early.isClosed())
        #expect(port.takeClients() == [1])
    }

    @Test func `after a hot restart, waiting clients reach the workers before idle ones`() throws {
        let port = try Port()
        let now = port.node.loop.now.instant
        let waiting = try [port.kept(sent: "mn\r\n"), port.kept(input: "mn\r\n"), port.kept(output: "MN\r\n")]
        port.acceptor.adopt(InheritedConnections(try [port.kept(), port.kept()] + waiting), now: now)
        port.acceptor.advance(to: now)
        let open = port.node.shared.connections.load(ordering: .relaxed)
        #expect(open == 5)
        #expect(port.takeClients() == [3])
        #expect(port.acceptor.nextDeadline == now.advanced(byMilliseconds: ClientAcceptor.idleDelayMilliseconds))
        port.acceptor.advance(to: port.acceptor.nextDeadline)
        #expect(port.takeClients() == [2])
        #expect(port.acceptor.nextDeadline == .distantFuture)
    }

    @Test func `a stop just after a hot restart leaves no idle connection behind`() throws {
        let port = try Port()
        port.acceptor.adopt(InheritedConnections([try port.kept()]), now: port.node.loop.now.instant)
        port.acceptor.close()
        #expect(port.takeClients() == [1])
    }

    @Test func `deferred connections come after the pause, and idle ones go on to the next restart`() throws {
        let port = try Port()
        let deferred = try [port.kept(), port.kept(sent: "mn\r\n")]
        port.acceptor.adopt(InheritedConnections { deferred }, now: port.node.loop.now.instant)
        #expect(port.takeClients() == [0])
        port.acceptor.advance(to: port.acceptor.nextDeadline)
        #expect(port.takeClients() == [1])
        port.acceptor.endForRestart()
        #expect(port.node.shared.unassigned.wait().map(\.descriptor) == [deferred[0].descriptor])
        Socket.close(deferred[0].descriptor)
    }

    @Test func `opening reports the error of the listener source`() throws {
        let node = TestNode(on: try EventLoop())
        let acceptor = ClientAcceptor(source: TakenPort(), group: node.group, shared: node.shared)
        #expect(throws: TakenPort.error) { try acceptor.open() }
    }
}
