import ClusterCore
import PeerProtocol

/// One key of a batch of requests.
///
/// Flat and trivial: a batch is an array in raw memory that is written over and over.
struct RoutedRequest<Details> {
    /// How many keys are in a batch, at most. More hides more of the memory's latency and pushes more out of the
    /// nearest cache; beyond a few dozen the processor has no more lines under way.
    static var countMax: Int { 48 }

    /// The request as the shard takes it; key and value lie in the bytes that were received.
    var frame: RequestFrame
    let hash: UInt64
    let slice: Int32
    /// The shard that is to answer here; -1 where another node is to. Set by `Router.prepare`.
    var shard: Int32 = -1
    /// The next key of the batch in the same shard; -1 at the end. Only `BatchPrefetcher` uses it.
    var next: Int32 = -1
    /// Whether it is a read that changes nothing and is answered from the item alone.
    let isPlainRead: Bool
    let details: Details

    @inline(__always)
    init(_ frame: RequestFrame, isPlainRead: Bool, _ details: Details) {
        let hash = KeyHash.hash(frame.key)
        self.frame = frame
        self.hash = hash
        slice = Int32(truncatingIfNeeded: Slice.index(of: hash))
        self.isPlainRead = isPlainRead
        self.details = details
    }
}
