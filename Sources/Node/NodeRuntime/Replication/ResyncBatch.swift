import CacheNode
import ClusterCore
import Dispatch
import PeerProtocol

/// The resync frames of one iteration of the replication thread, which several threads then process.
///
/// All frames of a shard go to one thread, so each slice gets its frames in order. The replication thread waits for the batch
/// before it does anything else with the shards.
final class ResyncBatch {
    static let threadsMax = 8
    /// Less work than this is not worth waking a thread.
    private static let parallelBytesMin = 64 << 10
    /// A batch begins with a frame that brings or asks for this much.
    private static let frameBytesMin = 4096
    /// A batch is due at this size, which bounds the copies of its frames and replies.
    private static let bytesMax = 4 << 20

    /// Sendable because `run` gives each to one thread, and waits for it.
    private final class Share: @unchecked Sendable {
        var frames: [(kind: Frame.Kind, body: Range<Int>, peer: PeerNumber, link: UInt32)] = []
        var bytes = ByteBuffer(capacity: 0)
        var turn: Turn
        var malformedLinks: [UInt32] = []

        init(_ context: Context) { turn = Turn(context) }

        func run(_ shards: ShardTable) {
            for (kind, range, peer, link) in frames where !malformedLinks.contains(link) {
                let body = UnsafeRawBufferPointer(rebasing: bytes.bytes[range])
                let isTaken = try? shards.receive(kind, body, from: peer, link: link, isBackground: true, &turn)
                if isTaken != true { malformedLinks.append(link) }
            }
            frames.removeAll(keepingCapacity: true)
            bytes.removeAll(shrinkingTo: TransmitBuffer.idleBytesMax)
        }
    }

    private let shards: ShardTable
    private let shares: [Share]
    /// The bytes that its frames bring or ask for.
    private var workBytes = 0

    /// Nil for a node with so few workers that one thread is enough.
    init?(shards: ShardTable, workers: Int, _ context: Context) {
        let count = min(workers / 2, shards.count, Self.threadsMax)
        guard count > 1 else { return nil }
        self.shards = shards
        shares = (0..<count).map { _ in Share(context) }
    }

    var isEmpty: Bool { workBytes == 0 }
    var isFull: Bool { workBytes >= Self.bytesMax }

    /// Returns false if the caller has to run the batch and then process the frame itself.
    func add(
        _ kind: Frame.Kind,
        _ body: UnsafeRawBufferPointer,
        from peer: PeerNumber,
        link: UInt32
    ) throws(MalformedBytes) -> Bool {
        var bytes = body.count
        let slice: Int
        switch kind {
        case .entry: slice = try EntryFrame(body).slice
        case .acknowledgement: slice = try AcknowledgementFrame(body).slice
        case .offer, .pull, .comparison:
            guard let message = try SliceMessage(kind, body) else { return false }
            slice = message.slice
            if case .pull(_, _, let request) = message { bytes += Int(request.bytesMax) }
        default: return false
        }
        guard !isEmpty || bytes >= Self.frameBytesMin else { return false }
        let share = shares[shards.index(of: slice) % shares.count]
        share.frames.append((kind, share.bytes.count..<(share.bytes.count + body.count), peer, link))
        share.bytes.append(body)
        workBytes += bytes
        return true
    }

    /// Processes the frames with the context of `turn`, and returns the links that have sent a malformed one.
    ///
    /// - Parameter deliver: empties a turn.
    func run(like turn: borrowing Turn, deliver: (inout Turn) -> Void) -> [UInt32] {
        let (busy, shards) = (shares.filter { !$0.frames.isEmpty }, shards)
        for share in busy { (share.turn.context, share.turn.backlog) = (turn.context, turn.backlog) }
        if exchange(&workBytes, with: 0) < Self.parallelBytesMin {
            for share in busy { share.run(shards) }
        } else {
            DispatchQueue.concurrentPerform(iterations: busy.count) { busy[$0].run(shards) }
        }
        for share in busy { deliver(&share.turn) }
        return busy.flatMap { exchange(&$0.malformedLinks, with: []) }
    }
}
