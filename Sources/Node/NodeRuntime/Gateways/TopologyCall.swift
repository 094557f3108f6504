import CacheNode
import ClusterCore
import Encryption
import Membership
import PeerProtocol
import Reactor

/// A gateway's connection to the node whose topology it follows.
final class TopologyCall: EventHandler {
    enum Event {
        case connected(NodeID)
        case update(TopologyUpdate)
        case news(GatewayNews)
        /// With the cause, for the log.
        case failed(String)
    }

    private static let readBytesMax = 64 * 1024

    private let descriptor: Int32
    private let endpoint: Endpoint
    private let loop: EventLoop
    private let shared: SharedState
    private let report: (Event) -> Void
    private let encryption: EncryptedConnection?
    private var registration: Registration?
    private var isConnecting = true
    private var isGreeted = false
    /// Whether the node is known to belong to the gateway's cluster.
    private(set) var takesNews = false
    private var input = ByteBuffer()
    private var output = TransmitBuffer()

    /// - Parameter report: is not called after `close`.
    init(
        to endpoint: Endpoint,
        on loop: EventLoop,
        shared: SharedState,
        report: @escaping (Event) -> Void
    ) throws(SystemError) {
        (self.endpoint, self.loop, self.shared, self.report) = (endpoint, loop, shared, report)
        descriptor = try MemberSocket.connect(to: endpoint)
        encryption = shared.encryptor(.caller).map { EncryptedConnection($0) }
        super.init()
        let own = shared.configuration.own
        var hello = Hello(
            clusterName: shared.configuration.clusterName,
            node: own.id,
            generation: own.generation,
            lane: .gateway,
            worker: GatewayLink.topologyWorker
        )
        hello.accessLevel = shared.configuration.firstAccessLevel
        hello.append(to: &output.buffer)
        do throws(SystemError) {
            registration = try loop.add(descriptor, interest: [.readable, .writable], handler: self)
        } catch {
            Socket.close(descriptor)
            throw error
        }
    }

    /// - Parameter sendNews: runs before a request that has a report.
    func send(_ request: TopologyRequest, after sendNews: () -> Void) {
        var request = request
        // The first request may go to a node of another cluster.
        takesNews = request.knownVersion != 0
        if takesNews {
            sendNews()
            request.report = shared.takeGatewayReport()
        }
        request.append(to: &output.buffer)
        flush()
    }

    func send(_ news: [GatewayNews]) {
        if news.isEmpty { return }
        for one in news { one.append(to: &output.buffer) }
        flush()
    }

    func close() {
        takesNews = false
        guard let registration = registration.take() else { return }
        loop.remove(registration)
        Socket.close(descriptor)
    }

    override func ready(_ events: Ready) {
        guard registration != nil else { return }
        do {
            if exchange(&isConnecting, with: false) {
                try Socket.connectResult(descriptor, to: endpoint)
                try MemberSocket.prepare(descriptor)
            }
            if events != .writable { try read() }
            flush()
        } catch {
            fail(error is SystemError ? "\(error)" : "\(endpoint) is no cluster port of this cluster")
        }
    }

    private func read() throws {
        let received =
            try encryption?.receive(descriptor, into: &input, max: Self.readBytesMax)
            ?? Socket.receive(descriptor, into: &input, max: Self.readBytesMax)
        switch received {
        case .wouldBlock: return
        case .bytes: break
        case .closed, .failed:
            let advice = "check --gateway-key-file, --cluster-name, and that the cluster still has this key"
            return fail("\(endpoint) closed the connection" + (isGreeted ? "" : ": \(advice)"))
        }
        while registration != nil, let (kind, body, count) = try Frame.next(in: input.bytes) {
            if kind == .gatewayNews, isGreeted {
                let news = try GatewayNews(body)
                input.removeFirst(count)
                report(.news(news))
                continue
            }
            guard kind == (isGreeted ? .topology : .hello) else { throw MalformedBytes() }
            let event: Event = isGreeted ? .update(try TopologyUpdate(body)) : .connected(try Hello(body).node)
            isGreeted = true
            input.removeFirst(count)
            report(event)
        }
    }

    private func flush() {
        guard let registration else { return }
        switch encryption?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output) {
        case .all: loop.change(registration, interest: .readable)
        case .wouldBlock: loop.change(registration, interest: [.readable, .writable])
        case .failed: fail("the connection to \(endpoint) failed")
        }
    }

    private func fail(_ cause: String) {
        guard registration != nil else { return }
        close()
        report(.failed(cause))
    }
}
