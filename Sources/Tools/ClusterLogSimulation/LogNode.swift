import ClusterCore
import ClusterLog
import Raft
import SliceTable

/// A replication message about a one-item slice, sent over a connection.
enum SliceWord {
    case offer(stream: UInt64, epoch: UInt32, watermark: StreamWatermark)
    /// The sender lacks writes from before the stream, and asks for a resync.
    case request(stream: UInt64)
    /// The slice's content at a watermark.
    case content(stream: UInt64, watermark: StreamWatermark, write: Int)
    case write(stream: UInt64, Int)
    case acknowledgement(stream: UInt64, position: UInt64)
    case refusal(stream: UInt64)
    /// The log entry at that index has removed the replica.
    case dismissal(index: UInt64)
    /// A handoff. `writtenAt` is the last log entry that the primary knew when it acknowledged a write.
    case yours(epoch: UInt32, writtenAt: UInt64)
}

/// One slice at a node: the rules, and a store of a single item.
struct ModelSlice {
    var keeper = SliceKeeper()
    /// The write that it has, by number; 0 where it has nothing.
    var write = 0
    /// The position of a write that is not answered yet.
    var unanswered: UInt64?
    /// The last log entry known when this node, or an earlier primary, acknowledged a write; 0 if none has.
    var writtenAt: UInt64 = 0
    /// Since when a reply, or the start of serving, has waited for replicas.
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
    /// How often it has started or replaced its log.
    var beginnings = 0
    /// When each node was last heard from.
    var heard: [NodeID: Instant] = [:]
    /// Counts starts, so that events for an earlier process are ignored.
    var run = 0
    var generation: UInt64 = 0
    /// Until when the process pauses.
    var pausedUntil = Instant(nanoseconds: 0)
    /// Since when it has been down or unreachable for most others; nil while it is healthy.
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
