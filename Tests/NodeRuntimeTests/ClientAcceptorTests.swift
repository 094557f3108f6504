import ClusterCore
import Glibc
import Reactor
import Synchronization
import Testing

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
    }

    /// Returns when the acceptor has seen the connection.
    func connect() throws -> TestConnection {
        let before = node.shared.counters.connectionsTotal.load(ordering: .relaxed)
        let connection = try TestConnection(to: endpoint)
        try node.run { node.shared.counters.connectionsTotal.load(ordering: .relaxed) > before }
        return connection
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

    @Test func `opening reports the error of the listener source`() throws {
        let node = TestNode(on: try EventLoop())
        let acceptor = ClientAcceptor(source: TakenPort(), group: node.group, shared: node.shared)
        #expect(throws: TakenPort.error) { try acceptor.open() }
    }
}
