package import ClusterCore
package import MemcacheProtocol

/// The watchers of a process, each with the lines that its worker has not taken yet. All workers share it.
///
/// No request waits for a watcher. Once a queue is full, lines are counted instead, until the worker has taken it.
package struct WatchQueues: ~Copyable {
    /// memcached's limits.
    package static let watchersMax = 20
    static let queueBytesMax = 256 * 1024
    /// An operator's subscription ends unless it is renewed within this time.
    static let subscriptionMilliseconds: UInt64 = 5000

    /// Counts since the start, as in memcached's `log_*` statistics.
    package struct Statistics: Hashable, Sendable {
        package fileprivate(set) var watchers: UInt64 = 0
        package fileprivate(set) var refusedWatchers: UInt64 = 0
        /// Events that workers have passed on, and those that exceeded `WatchRecorder.bytesMax`.
        fileprivate(set) var writtenEvents: UInt64 = 0
        fileprivate(set) var droppedEvents: UInt64 = 0
        /// Counted for each watcher. The skipped ones include dropped events.
        package fileprivate(set) var sentLines: UInt64 = 0
        package fileprivate(set) var skippedLines: UInt64 = 0
    }

    private struct Queue {
        let id: UInt64
        /// Nil for an operator's subscription, which is polled. Its lines begin with the client's host.
        let worker: UInt16?
        let tenant: UInt32
        let topics: WatchTopics
        var subscription: (id: UInt64, until: Instant)?
        var lines: [UInt8] = []
        var skippedCount: UInt64 = 0
        /// Each watcher has its own numbers, because common ones would show how busy other tenants are.
        var lastNumber: UInt64 = 0

        func wants(_ topic: WatchTopics, tenant: UInt32) -> Bool { self.tenant == tenant && topics.contains(topic) }
    }

    private var queues: [Queue] = []
    private var lastID: UInt64 = 0
    private var dueWorkers: [UInt16] = []
    private var line = ByteBuffer(capacity: 0)
    package private(set) var statistics = Statistics()

    package init() {}

    /// The topics that at least one watcher wants.
    package var topics: WatchTopics { queues.reduce(into: []) { $0.formUnion($1.topics) } }

    /// The workers to wake, because a queue of theirs is no longer empty.
    package mutating func takeDueWorkers() -> [UInt16] { exchange(&dueWorkers, with: []) }

    /// Returns the id of a new watcher; nil if there are too many.
    mutating func add(_ topics: WatchTopics, tenant: UInt32, worker: UInt16?) -> UInt64? {
        guard queues.count < Self.watchersMax else {
            statistics.refusedWatchers += 1
            return nil
        }
        lastID += 1
        queues.append(Queue(id: lastID, worker: worker, tenant: tenant, topics: topics))
        statistics.watchers = UInt64(queues.count)
        return lastID
    }

    mutating func remove(_ id: UInt64) {
        queues.removeAll { $0.id == id }
        statistics.watchers = UInt64(queues.count)
    }

    mutating func append(_ event: WatchEvent, key: UnsafeRawBufferPointer, now: Now) {
        statistics.writtenEvents += 1
        for index in queues.indices where queues[index].wants(event.topic, tenant: event.tenant) {
            let isSubscription = queues[index].worker == nil
            guard isSubscription || event.isInProtocol else { continue }
            guard queues[index].skippedCount == 0, queues[index].lines.count < Self.queueBytesMax else {
                skip(1, at: index)
                continue
            }
            advance(index, by: 1)
            line.removeAll()
            if isSubscription, let address = event.address { line.append("host=\(address) ") }
            line.append("ts=")
            line.appendDecimal(now.unixMilliseconds / 1000)
            line.append(UInt8(ascii: "."))
            for unit: UInt64 in [100, 10, 1] { line.appendDecimal(now.unixMilliseconds / unit % 10) }
            line.append("000 gid=")
            line.appendDecimal(queues[index].lastNumber)
            line.append(UInt8(ascii: " "))
            event.append(key: key, isDetailed: isSubscription, now: now, to: &line)
            let bytes = line.bytes
            queues[index].lines += bytes
            statistics.sentLines += 1
        }
    }

    /// Counts events that a worker had no room for.
    mutating func skip(_ count: UInt64, _ topic: WatchTopics, tenant: UInt32) {
        statistics.droppedEvents += count
        for index in queues.indices where queues[index].wants(topic, tenant: tenant) { skip(count, at: index) }
    }

    private mutating func skip(_ count: UInt64, at index: Int) {
        advance(index, by: count)
        queues[index].skippedCount += count
        statistics.skippedLines += count
    }

    private mutating func advance(_ index: Int, by count: UInt64) {
        if queues[index].lines.isEmpty, queues[index].skippedCount == 0, let worker = queues[index].worker {
            dueWorkers.append(worker)
        }
        queues[index].lastNumber += count
    }

    /// Empties a watcher's queue. The last line says how many were skipped, if any.
    mutating func take(_ id: UInt64) -> [UInt8] {
        guard let index = queues.firstIndex(where: { $0.id == id }) else { return [] }
        var lines = exchange(&queues[index].lines, with: [])
        let skippedCount = exchange(&queues[index].skippedCount, with: 0)
        if skippedCount > 0 { lines += "skipped=\(skippedCount)\n".utf8 }
        return lines
    }

    // MARK: - Operators' subscriptions

    /// The tenants that have one.
    package var subscribedTenants: [UInt32] { Set(queues.filter { $0.worker == nil }.map(\.tenant)).sorted() }

    /// Begins or renews a subscription to all requests of a tenant; false if there are too many watchers.
    @discardableResult
    package mutating func subscribe(_ id: UInt64, to tenant: UInt32, now: Instant) -> Bool {
        var index = queues.firstIndex { $0.subscription?.id == id && $0.tenant == tenant }
        if index == nil, add([.fetchers, .mutations, .deletions], tenant: tenant, worker: nil) != nil {
            index = queues.count - 1
        }
        guard let index else { return false }
        queues[index].subscription = (id, now.advanced(byMilliseconds: Self.subscriptionMilliseconds))
        return true
    }

    package func isSubscribed(_ id: UInt64, to tenant: UInt32) -> Bool {
        queues.contains { $0.subscription?.id == id && $0.tenant == tenant }
    }

    /// Empties a subscription's queue, as `take` does.
    package mutating func take(subscription id: UInt64, to tenant: UInt32) -> [UInt8] {
        queues.first { $0.subscription?.id == id && $0.tenant == tenant }.map { take($0.id) } ?? []
    }

    package mutating func expireSubscriptions(now: Instant) {
        for queue in queues where queue.subscription.map({ $0.until <= now }) == true { remove(queue.id) }
    }

    /// Passes a gateway's lines on to the tenant's subscriptions.
    package mutating func forward(_ lines: [UInt8], tenant: UInt32, host: String) {
        let (lines, start) = (lines.split(separator: UInt8(ascii: "\n")), Array("host=\(host) ".utf8))
        for index in queues.indices where queues[index].worker == nil && queues[index].tenant == tenant {
            for line in lines {
                guard queues[index].lines.count < Self.queueBytesMax else {
                    skip(1, at: index)
                    continue
                }
                queues[index].lines += start + line + [UInt8(ascii: "\n")]
            }
        }
    }
}

/// The shell's lock around the `WatchQueues` of a process.
package protocol WatchExchange: AnyObject, Sendable {
    /// Afterwards the shell wakes the due workers. Each worker must get the new `topics` before it executes another request.
    func withQueues(_ body: (inout WatchQueues) -> Void)
}
