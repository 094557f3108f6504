import ClusterCore
import PeerProtocol

/// One key of a batch of requests.
///
/// Flat and trivial: a batch is an array in raw memory that is written over and over.
struct RoutedRequest<Details> {
    /// The most keys in a batch. More keys hide more memory latency but displace more of the L1 cache, and a CPU has
    /// only a few dozen cache misses in flight.
    static var countMax: Int { 48 }

    /// The request as the shard takes it; key and value lie in the bytes that were received.
    var frame: RequestFrame
    let hash: UInt64
    let slice: Int32
    /// The local shard that executes it; -1 if it is forwarded. Set by `Router.prepare`.
    var shard: Int32 = -1
    /// The next key of the batch in the same shard; -1 at the end. Only `BatchPrefetcher` uses it.
    var next: Int32 = -1
    /// Whether it is a read that changes nothing and is answered from the item alone.
    let isPlainRead: Bool
    /// Whether it is a plain read that a replica or a holder may answer: it does not concern the primary's record of accesses.
    let mayReadCopy: Bool
    let details: Details

    @inline(__always)
    init(_ frame: RequestFrame, isPlainRead: Bool, concernsAccesses: Bool = false, _ details: Details) {
        let hash = KeyHash.hash(frame.key)
        self.frame = frame
        self.hash = hash
        slice = Int32(truncatingIfNeeded: Slice.index(of: hash))
        (self.isPlainRead, mayReadCopy) = (isPlainRead, isPlainRead && !concernsAccesses)
        self.details = details
    }
}
