import ClusterCore
import ClusterLog
import Raft
import SliceTable

/// What nodes say to each other about a slice of one item, on a connection.
enum SliceWord {
    case offer(stream: UInt64, epoch: UInt32, watermark: StreamWatermark)
    /// The sender lacks something before the stream.
    case request(stream: UInt64)
    /// What was there at a watermark.
    case content(stream: UInt64, watermark: StreamWatermark, write: Int)
    case write(stream: UInt64, Int)
    case acknowledgement(stream: UInt64, position: UInt64)
    case refusal(stream: UInt64)
    /// The log dropped the replica with an entry.
    case dismissal(index: UInt64)
    /// `writtenAt`: the last entry that the primary knew when it answered a write.
    case yours(epoch: UInt32, writtenAt: UInt64)
}

/// One slice at a node: the rules, and a store of a single item.
struct ModelSlice {
    var keeper = SliceKeeper()
    /// The write that it has, by number; 0 where it has nothing.
    var write = 0
    /// The position of a write that is not answered yet.
    var unanswered: UInt64?
    /// The last entry that the node knew when it answered a write, or an earlier primary was; 0: it never did.
    var writtenAt: UInt64 = 0
    /// Since when an answer, or the beginning, waits for replicas.
    var waitingSince: Instant?
}

/// A node: the log's production code and its slices.
final class LogNode {
    let id: NodeID
    let index: Int
    /// Nil while the process is down.
    var log: ClusterLog?
    var slices: [ModelSlice]
    var proposals: ProposalBook
    var disk: StoredLog
    var write: LogWrite?
    var writeNumber = 0
    /// How often it began with a log.
    var beginnings = 0
    /// When each node gave a sign of life last.
    var heard: [NodeID: Instant] = [:]
    /// Counts starts: what was meant for an earlier one is void.
    var run = 0
    var generation: UInt64 = 0
    /// Until when the process pauses.
    var pausedUntil = Instant(nanoseconds: 0)
    /// Since when it does not run, or cannot be reached by most others; nil while all is well.
    var awaySince: Instant?

    init(index: Int, disk: StoredLog, _ configuration: ClusterLogConfiguration) {
        self.index = index
        self.disk = disk
        id = NodeID(high: 0, low: UInt64(index + 1))
        slices = Array(repeating: ModelSlice(), count: configuration.sliceCount)
        proposals = ProposalBook(configuration)
    }

    var nodeGeneration: NodeGeneration { NodeGeneration(node: id, generation: generation) }
}
