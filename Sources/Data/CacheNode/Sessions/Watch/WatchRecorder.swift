import ClusterCore
import MemcacheProtocol

/// Collects a worker's events for watchers during one turn. A request may end under a shard's lock, where the lock of
/// `WatchQueues` must not be taken.
struct WatchRecorder: ~Copyable {
    /// The most memory for the events of a turn. Further ones are only counted.
    static let bytesMax = 256 * 1024

    private struct Audience: Hashable {
        let tenant: UInt32
        let topic: WatchTopics
    }

    private struct Batch: ~Copyable {
        var events: [(event: WatchEvent, key: Range<Int>)] = []
        var keys = ByteBuffer(capacity: 0)
        var dropped: [Audience: UInt64] = [:]
    }

    /// Whether the process has a watcher. Without one, a request reads only this property.
    private(set) var isOn = false
    private var topics: WatchTopics = []
    /// The events have memory of their own, because `Responder` records in methods that do not mutate it.
    private let batch = UnsafeMutablePointer<Batch>.allocate(capacity: 1)

    init() { batch.initialize(to: Batch()) }

    deinit {
        batch.deinitialize(count: 1)
        batch.deallocate()
    }

    var isEmpty: Bool { batch.pointee.events.isEmpty }

    /// Sets what any watcher of the process wants.
    mutating func follow(_ topics: WatchTopics) {
        (self.topics, isOn) = (topics, !topics.isEmpty)
        if !isOn { batch.pointee = Batch() }
    }

    /// - Parameter key: in its stored form (`StoredKey`).
    func record(_ event: WatchEvent?, key: UnsafeRawBufferPointer) {
        guard let event, topics.contains(event.topic) else { return }
        let start = batch.pointee.keys.count
        guard start + batch.pointee.events.count * MemoryLayout<(WatchEvent, Range<Int>)>.stride < Self.bytesMax else {
            batch.pointee.dropped[Audience(tenant: event.tenant, topic: event.topic), default: 0] += 1
            return
        }
        batch.pointee.keys.append(StoredKey.shown(key))
        let end = batch.pointee.keys.count
        batch.pointee.events.append((event, start..<end))
    }

    /// Moves the events to the watchers' queues, without the ids of sessions.
    func publish(to queues: inout WatchQueues, mask: SessionMask, now: Now) {
        let keys = batch.pointee.keys.bytes
        for (event, range) in batch.pointee.events {
            let key = UnsafeRawBufferPointer(rebasing: keys[range])
            if let start = mask.hasOnlySessions(tenant: event.tenant) ? 0 : mask.idStart(in: key) {
                (Array(key[..<start]) + SessionMask.mark).withUnsafeBytes { queues.append(event, key: $0, now: now) }
            } else {
                queues.append(event, key: key, now: now)
            }
        }
        for (audience, count) in batch.pointee.dropped { queues.skip(count, audience.topic, tenant: audience.tenant) }
        batch.pointee.events.removeAll(keepingCapacity: true)
        batch.pointee.keys.removeAll()
        batch.pointee.dropped = [:]
    }
}
