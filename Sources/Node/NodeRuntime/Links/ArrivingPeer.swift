import ClusterCore
import Encryption
import PeerProtocol
import Reactor

/// Decides which peers are admitted, and takes the connections that stay on the control thread.
protocol PeerAdmission: AnyObject {
    /// The caller's number; `.none` refuses it.
    func admit(_ caller: Hello) -> PeerNumber
    /// Takes another node's membership state, and returns the reply.
    func exchange(_ bytes: UnsafeRawBufferPointer) -> [UInt8]
    /// Takes a connection of the control lane; `bytes` arrived after its `hello`.
    func acceptLink(
        _ descriptor: Int32,
        peer: PeerNumber,
        hello: Hello,
        bytes: [UInt8],
        encryption: EncryptedConnection.Handed?
    )
    /// Takes a connection of the gossip lane; `bytes` arrived after its `hello`.
    func acceptGossip(_ descriptor: Int32, bytes: [UInt8], encryption: EncryptedConnection?)
}

/// Another node's connection after its handshake, on its way from the accept thread to the control thread.
struct ArrivingPeer: Sendable {
    var descriptor: Int32
    var hello: Hello
    /// The bytes after the hello. On the exchange lane, the caller's membership state.
    var bytes: [UInt8]
    var encryption: EncryptedConnection.Handed?

    /// Passes the connection on by its lane, or closes it.
    func dispatch(by owner: some PeerAdmission, _ shared: SharedState) {
        if hello.lane == .exchange { return reply(bytes.withUnsafeBytes(owner.exchange)) }
        if hello.lane == .gossip {
            return owner.acceptGossip(descriptor, bytes: bytes, encryption: encryption.map { EncryptedConnection($0) })
        }
        let peer = owner.admit(hello)
        if peer == .none {
            Socket.close(descriptor)
        } else if hello.lane == .control {
            owner.acceptLink(descriptor, peer: peer, hello: hello, bytes: bytes, encryption: encryption)
        } else if hello.worker == Hello.replicationWorker {
            shared.replication.post(.link(descriptor, peer, hello, bytes, encryption))
        } else {
            let worker = shared.workers[Int(hello.worker) % shared.workers.count]
            worker.post(.link(descriptor, peer, hello, bytes, encryption))
        }
    }

    private func reply(_ state: [UInt8]) {
        var output = TransmitBuffer()
        Frame.append(.exchangeReply, to: &output.buffer) { $0.append(state) }
        let encryption = encryption.map { EncryptedConnection($0) }
        // A state is a few hundred kilobytes at most, which a fresh socket takes at once.
        _ = encryption?.send(descriptor, from: &output) ?? Socket.send(descriptor, from: &output)
        Socket.close(descriptor)
    }
}
