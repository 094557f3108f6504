import ClusterCore

/// Compares what the old server holds with what the bridge and Henge can take, from the statistics of both sides.
///
/// A number is nil if its side does not report it, as with a proxy.
final class LimitWatch {
    /// A key that nobody stores.
    private static let testKey = Array("henge-bridge.probe".utf8)
    /// An item's key and header count against the limit of its size.
    private static let overheadBytesMax = 1024
    private static let hengeItemBytesCeiling = 128 << 20

    /// The size of the old server's items.
    private(set) var oldBytes: Int?
    /// What the cluster can hold, after replicas.
    private(set) var hengeBytes: Int?
    private(set) var lacksQuorum = false
    private var oldItemBytesMax: Int?
    /// That of the node or gateway at `--henge`. Other nodes may have a lower one.
    private var hengeItemBytesMax: Int?
    private var nextOldSurvey = Instant(nanoseconds: 0)
    private var isSurveyingHenge = false
    private let old: Upstream
    private let henge: Upstream
    private let context: BridgeContext

    init(old: Upstream, henge: Upstream, context: BridgeContext) {
        self.old = old
        self.henge = henge
        self.context = context
    }

    /// Why clients' large items fail at the bridge itself.
    var bridgeShortfall: String? {
        guard let limit = oldItemBytesMax, context.configuration.itemBytesMax < min(limit, Self.hengeItemBytesCeiling)
        else { return nil }
        return """
            the old server takes items of \(Readable.bytes(limit)), but the bridge refuses those above \
            \(Readable.bytes(context.configuration.itemBytesMax)); raise its --max-item-size
            """
    }

    /// Why a switch would lose items.
    var hengeShortfall: String? {
        if let limit = oldItemBytesMax, let hengeItemBytesMax, hengeItemBytesMax < limit {
            return Self.itemShortfall(limit, "Henge only \(Readable.bytes(hengeItemBytesMax))")
        }
        guard let oldBytes, let hengeBytes, hengeBytes < oldBytes else { return nil }
        return """
            the old server has \(Readable.bytes(oldBytes)) of items, but Henge holds about \
            \(Readable.bytes(hengeBytes)) after replicas; add memory
            """
    }

    /// To be called with each probe.
    func surveyIfDue() {
        if nextOldSurvey <= context.now.instant { surveyOld {} }
        if !isSurveyingHenge { surveyHenge {} }
    }

    /// Finds the present `hengeShortfall`, and tests an item of the largest size, which the smallest node decides.
    func check(then completion: @escaping (_ shortfall: String?) -> Void) {
        surveyOld { [self] in
            surveyHenge { [self] in
                guard hengeShortfall == nil, let limit = oldItemBytesMax, limit <= Self.hengeItemBytesCeiling else {
                    return completion(hengeShortfall)
                }
                henge.send(.testSize(Self.testKey, bytes: max(0, limit - Self.overheadBytesMax))) { reply in
                    switch reply {
                    case .absent, .exists: completion(nil)
                    case .tooLarge: completion(Self.itemShortfall(limit, "a node of Henge does not"))
                    default: completion(Self.itemShortfall(limit, "Henge has failed to (\(reply.problem))"))
                    }
                }
            }
        }
    }

    private static func itemShortfall(_ limit: Int, _ finding: String) -> String {
        "the old server takes items of \(Readable.bytes(limit)), but \(finding); "
            + "raise --max-item-size on all nodes and gateways"
    }

    private func surveyOld(then completion: @escaping () -> Void) {
        nextOldSurvey = .distantFuture
        old.readStatistics("") { [self] result in
            oldBytes = Self.number("bytes", result).map { $0 + (Self.number("extstore_bytes_used", result) ?? 0) }
        }
        old.readStatistics("settings") { [self] result in
            oldItemBytesMax = Self.number("item_size_max", result)
            nextOldSurvey = context.now.instant.advanced(byMilliseconds: Limits.watch)
            completion()
        }
    }

    private func surveyHenge(then completion: @escaping () -> Void) {
        isSurveyingHenge = true
        henge.readStatistics("cluster") { [self] result in
            lacksQuorum = Self.number("has_quorum", result) == 0
            hengeBytes = Self.number("capacity_bytes", result).flatMap { $0 > 0 ? $0 : nil }
        }
        henge.readStatistics("settings") { [self] result in
            (hengeItemBytesMax, isSurveyingHenge) = (Self.number("item_size_max", result), false)
            completion()
        }
    }

    /// The upper bound keeps sums from overflowing.
    private static func number(_ name: String, _ result: Result<[String: String], BridgeError>) -> Int? {
        (try? result.get())?[name].flatMap { Int($0) }.flatMap { (0...1 << 56).contains($0) ? $0 : nil }
    }
}
