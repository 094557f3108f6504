import ClusterCore
import Encryption
import PeerProtocol
import Reactor

/// A membership exchange that this node began.
final class ExchangeCall: EventHandler {
    static let bytesMax = 4 * 1024 * 1024

    private let descriptor: Int32
    private let endpoint: Endpoint
    private unowned let gossip: GossipIO
    private var registration: Registration?
    private var isConnecting = true
    private var output = TransmitBuffer()
    private var input = ByteBuffer(capacity: 4096)
    private let encryption: EncryptedConnection?

    init(to endpoint: Endpoint, gossip: GossipIO) throws(SystemError) {
        self.endpoint = endpoint
        self.gossip = gossip
        descriptor = try MemberSocket.connect(to: endpoint)
        encryption = gossip.shared.encryptor(.caller).map { EncryptedConnection($0) }
        super.init()
        do throws(SystemError) {
            registration = try gossip.loop.add(descriptor, interest: [.readable, .writable], handler: self)
        } catch {
            Socket.close(descriptor)
            throw error
        }
    }

    override func ready(_ events: Ready) {
        guard let registration else { return }
        if isConnecting {
            do throws(SystemError) {
                try Socket.connectResult(descriptor, to: endpoint)
                try MemberSocket.prepare(descriptor)
            } catch {
                end()
                return
            }
            isConnecting = false
            var hello = gossip.hello
            hello.lane = .exchange
            hello.append(to: &output.buffer)
            let request = gossip.owner.exchangeRequest()
            Frame.append(.exchange, to: &output.buffer) { $0.append(request) }
        }
        guard flush(registration) else { return }
        guard events.contains(.readable) || events.contains(.hangup) else { return }
        let received: Received
        do throws(LinkEncryptionError) {
            received =
                try encryption?.receive(descriptor, into: &input, max: 64 * 1024)
                ?? Socket.receive(descriptor, into: &input, max: 64 * 1024)
        } catch {
            gossip.shared.refused(error.cause, at: endpoint)
            end()
            return
        }
        // The request could not be encrypted before the handshake was done.
        guard flush(registration) else { return }
        if let found = try? Frame.next(in: input.bytes), found.kind == .exchangeReply {
            if var reader = try? ByteReader(behindFieldsOf: found.body), let answer = try? reader.rest() {
                _ = gossip.owner.exchange(answer)
            }
            end()
            return
        }
        switch received {
        case .bytes where input.count <= Self.bytesMax: break
        case .wouldBlock: break
        default: end()
        }
    }

    /// Sends what can be sent; returns whether the connection is still open.
    private func flush(_ registration: Registration) -> Bool {
        let sent = encryption?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output)
        if case .failed = sent {
            end()
            return false
        }
        var interest: Interest = .readable
        if case .wouldBlock = sent { interest = [.readable, .writable] }
        gossip.loop.change(registration, interest: interest)
        return true
    }

    private func end() {
        guard let registration else { return }
        self.registration = nil
        gossip.loop.remove(registration)
        Socket.close(descriptor)
        gossip.ended(self)
    }
}
