import CacheStore
import ClusterCore

/// The lost items that a shard is fetching from other nodes.
struct ItemRepairs {
    struct Repair {
        let item: LostItem
        /// Whether a request, a resync or a listing has waited for the item.
        fileprivate(set) var isNeeded: Bool
        /// When the next request may be sent.
        fileprivate(set) var dueAt = Instant(nanoseconds: 0)
        fileprivate(set) var attempts = 0
        /// The requests that were sent on each stream. Looked up only.
        fileprivate(set) var requests: [UInt64: Int] = [:]
        /// The nodes that do not have it.
        fileprivate(set) var lacking: [PeerNumber] = []
    }

    /// Further requests for lost items wait for a place.
    static let countMax = 1024
    /// A request without a response is repeated after this time.
    static let retryMilliseconds: UInt64 = 100
    /// A client may be waiting, so that time grows only after so many requests on one stream.
    static let promptRequestsMax = 10
    /// Repairs that no client waits for begin only below these limits.
    private static let backgroundCountMax = 128
    private static let backgroundBytesMax = 256 << 10

    private var repairs: [UInt64: Repair] = [:]
    private var bytes = 0

    var isEmpty: Bool { repairs.isEmpty }
    var hasRoomForBackground: Bool { repairs.count < Self.backgroundCountMax && bytes < Self.backgroundBytesMax }

    subscript(item: LostItem) -> Repair? { repairs[item.hash].flatMap { $0.item.version == item.version ? $0 : nil } }

    /// Adds a repair, unless it is under way or there is no room.
    mutating func begin(_ item: LostItem, isNeeded: Bool) {
        if isNeeded, self[item] != nil { repairs[item.hash]?.isNeeded = true }
        guard self[item] == nil, repairs.count < Self.countMax else { return }
        end(item.hash)
        repairs[item.hash] = Repair(item: item, isNeeded: isNeeded)
        bytes += item.bytes
    }

    mutating func end(_ hash: UInt64) { bytes -= repairs.removeValue(forKey: hash)?.item.bytes ?? 0 }

    mutating func noteRequest(_ hash: UInt64, on stream: UInt64?, now: Instant) {
        if let stream { repairs[hash]?.requests[stream, default: 0] += 1 }
        repairs[hash]?.attempts += 1
        let requestCount = stream.flatMap { repairs[hash]?.requests[$0] } ?? 0
        let delay = Backoff.milliseconds(
            Self.retryMilliseconds,
            repetitions: max(0, requestCount - Self.promptRequestsMax)
        )
        repairs[hash]?.dueAt = now.advanced(byMilliseconds: delay)
    }

    mutating func noteLacking(_ item: LostItem, at peer: PeerNumber) {
        guard self[item]?.lacking.contains(peer) == false else { return }
        repairs[item.hash]?.lacking.append(peer)
        repairs[item.hash]?.dueAt = Instant(nanoseconds: 0)
    }

    func dueHashes(now: Instant) -> [UInt64] { repairs.compactMap { $1.dueAt <= now ? $0 : nil }.sorted() }
}
