import CacheStore
import ClusterCore
import PeerProtocol

/// What a lookup needs of a request whose `isRead` is true.
struct KeyRead {
    let hash: UInt64
    let slice: Int
    let key: UnsafeRawBufferPointer
    let verb: RequestFrame.Verb
    let options: OperationParameters.Options
    /// Whether an earlier attempt may have been executed.
    let isRetry: Bool

    @inline(__always)
    init(_ frame: RequestFrame, hash: UInt64, slice: Int) {
        self.hash = hash
        self.slice = slice
        key = frame.key
        verb = frame.verb
        options = frame.parameters.options
        isRetry = frame.ageMilliseconds > 0
    }

    /// Whether the read counts for eviction.
    @inline(__always)
    var isAccess: Bool { verb != .inspect && !options.contains(.leavesNoTrace) }

    /// Whether a client is to be told to recompute the value, or may have been told.
    @inline(__always)
    func needsPrimaryWrite(_ item: ItemView) -> Bool {
        verb == .metaGet && (item.awaitsWinner || (isRetry && item.metaFlags.contains(.won)))
    }
}

/// What entitles a node to answer a read. Each case also needs the node's lease.
enum ReadAuthority {
    /// The node serves the slice, and the replicas have all of its writes. The reply may leave at once.
    case settledPrimary
    /// The node serves the slice. The caller holds the reply back if it shows a write that a replica may lack.
    case primary
    /// The node is an in-sync replica, and a quorum of voters has confirmed its log; see `FailoverReader`.
    case failover(isConfirmed: Bool)
}

/// The result of `ShardPlane.lookUp`.
enum Lookup<Hit> {
    case hit(Hit)
    case miss
    /// This node may not answer, or the read has to name who recomputes the value, which is a write, or the item is
    /// lost here, or it is missing while a holder may still have it.
    case elsewhere
    /// The read has to wait for the item's disk record, and then be executed again from the start.
    case awaitsItem
}
