import ClusterCore

/// The clients' `flush_prefix` commands that wait for their turn, by tenant.
///
/// All commands of a tenant go to the primary of one slice. The worker that finds no queue there carries out one flush after
/// another, each for all prefixes that have arrived meanwhile, until none waits. So a tenant has one flush under way in the
/// whole cluster. The queues are not replicated: a command whose primary changes is sent again.
struct FlushQueues {
    struct QueuedFlush {
        let prefix: [UInt8]
        /// Gets a completion when the flush has ended.
        let origin: Origin
        /// Nobody waits for the flush after this time.
        let deadline: Instant
    }

    /// Of the flushes in which this node takes part, wherever the tenant's queue is.
    var rates = FlushRates()
    /// A tenant has an entry while a worker is in charge of its queue. Oldest first.
    private var queues: [UInt32: [QueuedFlush]] = [:]

    /// The slice whose primary has the tenant's queue.
    static func slice(of tenant: UInt32) -> Int { Int(tenant) % Slice.count }

    /// Returns true if the caller is in charge of the queue now, and has to call `takeNext` until that returns nil.
    mutating func add(_ waiter: QueuedFlush, tenant: UInt32) -> Bool {
        let isFirst = queues[tenant] == nil
        queues[tenant, default: []].append(waiter)
        return isFirst
    }

    /// Takes the oldest waiter, and all others that can share its filter.
    ///
    /// A filter spares sessions for all its prefixes or for none, so the prefixes that lie within sessions form their own.
    mutating func takeNext(
        of tenant: UInt32,
        sessions all: SessionPrefixes,
        now: Instant
    ) -> (filter: FlushFilter, waiters: [QueuedFlush])? {
        let waiting = (queues.removeValue(forKey: tenant) ?? []).filter { now < $0.deadline }
        guard let first = waiting.first else { return nil }
        let sessions = all.adding(all.tenants.filter { $0.number == tenant })
        let flushesSessions = sessions.contains(prefix: first.prefix, tenant: tenant)
        var prefixes: Set<[UInt8]> = []
        var (taken, left, bytes) = ([QueuedFlush](), [QueuedFlush](), 0)
        for waiter in waiting {
            if prefixes.count < FlushFilter.prefixesMax, bytes + waiter.prefix.count <= FlushFilter.totalBytesMax,
                sessions.contains(prefix: waiter.prefix, tenant: tenant) == flushesSessions,
                prefixes.insert(waiter.prefix).inserted
            {
                bytes += waiter.prefix.count
            }
            if prefixes.contains(waiter.prefix) { taken.append(waiter) } else { left.append(waiter) }
        }
        queues[tenant] = left
        let spared: SessionPrefixes = flushesSessions ? .empty : sessions
        return (FlushFilter(prefixes: Array(prefixes), except: [[UInt8]](), sparing: spared, tenant: tenant), taken)
    }
}
