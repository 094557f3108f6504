import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// How far a replica has pulled a slice, and what it asks for next.
struct PullProgress {
    /// What a part adds to each item and to the whole, roughly.
    private static let itemOverheadBytes = 16
    private static let partOverheadBytes = 256

    /// The replica's watermark before the offer, as long as the primary may know the keys that have changed since.
    private var base: StreamWatermark?
    private var cursor: UInt64 = 0
    private let size: SliceSize
    /// How many items the next part is expected to have at most.
    private var expectedItems: UInt64

    /// - Parameter own: the replica's watermark; nil if it has no items to build on.
    init(own: StreamWatermark?, offered: StreamWatermark, size: SliceSize) {
        self.size = size
        expectedItems = UInt64(size.items)
        if let own, own.position < offered.position {
            base = own
            expectedItems = min(expectedItems, offered.position - own.position)
        }
    }

    var isDone: Bool { cursor == PullRequest.end }
    var usesChangedKeys: Bool { base != nil }

    /// The bytes to ask for. They count against the node's window, so a small slice asks for little.
    func bytesWanted(atMost bytesMax: Int) -> Int {
        let itemBytes = Int(min(size.bytes / UInt64(max(1, size.items)), 1 << 27)) + Self.itemOverheadBytes
        return max(min(itemBytes * Int(expectedItems) + Self.partOverheadBytes, bytesMax), itemBytes)
    }

    func request(of slice: Int, in store: borrowing Shard, bytesMax: Int, inventoryMax: Int, now: Now) -> PullRequest {
        var request = PullRequest(bytesMax: UInt32(clamping: bytesMax), base: base, cursors: cursor..<PullRequest.end)
        if base == nil { request.takeInventory(of: slice, in: store, countMax: inventoryMax, now: now) }
        return request
    }

    /// Advances the cursor past a part. The reply to a repeated request may be for a method that is no longer in use.
    mutating func advance(_ method: ResyncPart.Method, to next: UInt64) {
        // The slice may have grown since the offer.
        expectedItems = min(max(UInt64(size.items), 2 * expectedItems, 1), 1 << 20)
        switch method {
        case .inventory: if base == nil { cursor = max(cursor, next) }
        case .changedKeys: if base != nil { cursor = max(cursor, next) }
        case .unavailable: if base != nil { (base, cursor) = (nil, 0) }
        }
    }
}
