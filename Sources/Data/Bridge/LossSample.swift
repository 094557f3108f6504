import ClusterCore

/// Notices that Henge evicts the items that have moved there, by testing the presence of a few.
///
/// A gateway does not know the cluster's evictions, and those would include other applications' items.
final class LossSample {
    private final class Item {
        let key: [UInt8]
        let hash: UInt64
        /// It does not expire before this.
        let until: Instant
        var isLost = false

        init(_ key: [UInt8], until: Instant) { (self.key, hash, self.until) = (key, KeyHash.hash(key), until) }
    }

    private static let itemsMax = 32
    /// Allows for the time of the move and for rounding.
    private static let marginSeconds = 10

    /// One in `stride` of the moved items that no client has changed since.
    private var items: [Item] = []
    private var stride = 1
    private var movedCount = 0
    private var pendingCount = 0
    private let context: BridgeContext

    init(_ context: BridgeContext) { self.context = context }

    /// The share of the moved items that are gone, in percent; 0 if none is known to be.
    var lostPercent: Int { Readable.percent(items.count(where: \.isLost), of: max(1, items.count)) }

    /// - Parameter seconds: the item's remaining lifetime; -1 if it never expires.
    func noteMoved(_ key: [UInt8], seconds: Int) {
        guard seconds < 0 || seconds > Self.marginSeconds else { return }
        movedCount += 1
        guard movedCount % stride == 0 else { return }
        if items.count == Self.itemsMax {
            items = items.indices.filter { $0 % 2 == 0 }.map { items[$0] }
            stride *= 2
        }
        let milliseconds = UInt64(clamping: seconds - Self.marginSeconds) * 1000
        items.append(
            Item(key, until: seconds < 0 ? .distantFuture : context.now.instant.advanced(byMilliseconds: milliseconds))
        )
    }

    /// A client is about to change the key, and may delete it.
    func noteWrite(_ key: [UInt8]) {
        let hash = KeyHash.hash(key)
        items.removeAll { $0.hash == hash && !$0.isLost }
    }

    func noteFlush() { items = [] }

    func test(at henge: Upstream) {
        guard pendingCount == 0 else { return }
        items.removeAll { !$0.isLost && $0.until <= context.now.instant }
        for item in items where !item.isLost {
            pendingCount += 1
            henge.send(.testPresence(item.key)) { [self] reply in
                pendingCount -= 1
                if case .absent = reply, context.now.instant < item.until { item.isLost = true }
            }
        }
    }
}
