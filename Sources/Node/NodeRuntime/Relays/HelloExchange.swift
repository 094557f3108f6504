import ClusterCore
import Encryption
import Membership
import PeerProtocol
import Reactor

/// A caller's end of the relay lane or the probe lane: the handshake, the two hellos, and a probe's payload.
final class HelloExchange {
    enum Progress {
        case waiting
        /// Nothing is left to read. A relay now passes on whatever follows.
        case done
        case failed
    }

    private static let bytesMax = 32 * 1024

    private let encryption: EncryptedConnection?
    private let payloadBytes: Int
    private var input = ByteBuffer(capacity: 512)
    private var output = TransmitBuffer()
    /// Whether the other side's hello has come.
    private(set) var isGreeted = false

    init(on lane: Hello.Lane, to target: NodeID, payloadBytes: Int = 0, _ shared: SharedState) {
        self.payloadBytes = payloadBytes
        encryption = shared.encryptor(.caller).map { EncryptedConnection($0) }
        var hello = shared.hello(on: lane)
        hello.addressee = target
        hello.append(to: &output.buffer)
    }

    /// Call it once the socket is connected, and whenever it is readable. A fresh socket takes all that is sent here.
    func advance(_ descriptor: Int32) -> Progress {
        do {
            let received =
                try encryption?.receive(descriptor, into: &input, max: Self.bytesMax)
                ?? Socket.receive(descriptor, into: &input, max: Self.bytesMax)
            switch received {
            case .bytes, .wouldBlock: break
            case .closed, .failed: return .failed
            }
            if !isGreeted, let (kind, _, count) = try Frame.next(in: input.bytes) {
                guard kind == .hello else { return .failed }
                isGreeted = true
                input.removeFirst(count)
                output.buffer.append([UInt8](repeating: 0, count: payloadBytes))
            }
        } catch {
            return .failed
        }
        if isGreeted, input.count == payloadBytes { return .done }
        let sent = MemberSocket.send(descriptor, &output, encryption)
        return sent == .all && input.count <= Self.bytesMax ? .waiting : .failed
    }
}

extension SharedState {
    /// For the lanes on which neither the thread nor the generation matters.
    func hello(on lane: Hello.Lane) -> Hello {
        let own = configuration.own
        return Hello(
            clusterName: configuration.clusterName,
            node: own.id,
            generation: own.generation,
            lane: lane,
            worker: 0
        )
    }
}
