import ClusterCore
import PeerProtocol

/// A worker's requests that renew grants. They wait for the next frame to their node, so they wake nobody.
struct GrantRenewals: ~Copyable {
    /// So many bytes for one node are sent without waiting.
    private static var bytesMax: Int { 2048 }
    /// More than any request has.
    private static var frameBytesMax: Int { 512 }

    /// The encoded frames, by the number of the peer.
    private var queues: [[UInt8]] = []
    private var frame = ByteBuffer(capacity: Self.frameBytesMax)

    /// Reserves the queue of the next peer, so that local reads allocate nothing.
    mutating func addPeer() {
        queues.append([])
        queues[queues.count - 1].reserveCapacity(Self.bytesMax + Self.frameBytesMax)
    }

    mutating func add(_ request: GrantRequest, for peer: PeerNumber, _ turn: inout Turn) {
        frame.removeAll()
        request.append(to: &frame)
        queues[Int(peer.value)].append(contentsOf: frame.bytes)
        if queues[Int(peer.value)].count >= Self.bytesMax { send(to: peer, &turn) }
    }

    mutating func send(to peer: PeerNumber, _ turn: inout Turn) {
        guard Int(peer.value) < queues.count, !queues[Int(peer.value)].isEmpty else { return }
        turn.send(to: .peer(peer)) { $0.append(queues[Int(peer.value)]) }
        discard(for: peer)
    }

    mutating func discard(for peer: PeerNumber) { queues[Int(peer.value)].removeAll(keepingCapacity: true) }
}
