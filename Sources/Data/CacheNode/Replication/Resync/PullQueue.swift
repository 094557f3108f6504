import ClusterCore

/// The slices of a shard that wait to ask for their next part, and the requests that have no reply yet.
struct PullQueue {
    /// One resync: a slice, and the stream that it follows.
    struct Resync: Hashable {
        var slice: Int
        var stream: UInt64
    }

    /// What has arrived since the last `takeArrivals`.
    struct Arrivals {
        var bytes = 0
        /// Whether a primary has reported slow clients.
        var isCongested = false
    }

    private struct Request {
        var resync: Resync
        var bytes: Int
        var sentAt: Instant
    }

    /// No comparison starts while a shard has so many requests without a reply.
    private static let requestsMax = 128

    /// Each slice is in at most one of these, once.
    private var waiting: [Resync] = []
    private var urgent: [Resync] = []
    private var requests: [Request] = []
    /// The comparisons that have not started. After a failover that is thousands of slices at once. The set spans
    /// all slices of the cluster, so its offsets are slice numbers.
    private var comparisons = SliceSet(slices: Slice.count)
    private var comparisonCount = 0
    private var arrivals = Arrivals()
    /// How often requests have timed out since the queue was last idle.
    private var timeoutCount = 0

    var isIdle: Bool { waitingCount == 0 && requests.isEmpty }
    var waitingCount: Int { resyncCount + comparisonCount }
    /// How many `takeNext` can return.
    var resyncCount: Int { waiting.count + urgent.count }
    var requestedBytes: Int { requests.reduce(0) { $0 + $1.bytes } }

    /// Queues a resync behind the others, in place of any earlier one of its slice.
    mutating func append(_ resync: Resync) {
        remove(resync.slice)
        waiting.append(resync)
    }

    /// Queues a resync that has begun. It goes first, so that slices are finished one after the other.
    ///
    /// - Parameter isUrgent: writes wait for this replica, so it does not wait for the window.
    mutating func resume(_ resync: Resync, isUrgent: Bool) {
        remove(resync.slice)
        if isUrgent { urgent.append(resync) } else { waiting.insert(resync, at: 0) }
    }

    mutating func appendComparison(_ slice: Int) {
        remove(slice)
        comparisons[LocalSlice(slice, first: 0)] = true
        comparisonCount += 1
    }

    func nextComparison(from slice: Int) -> Int? {
        comparisonCount > 0 && requests.count < Self.requestsMax ? comparisons.first(from: slice)?.offset : nil
    }

    mutating func remove(_ slice: Int) {
        guard !isIdle else { return }
        if exchange(&comparisons[LocalSlice(slice, first: 0)], with: false) { comparisonCount -= 1 }
        waiting.removeAll { $0.slice == slice }
        urgent.removeAll { $0.slice == slice }
        requests.removeAll { $0.resync.slice == slice }
    }

    mutating func takeNext(hasRoom: Bool) -> Resync? {
        if !urgent.isEmpty { return urgent.removeFirst() }
        return hasRoom && !waiting.isEmpty ? waiting.removeFirst() : nil
    }

    mutating func noteRequest(_ resync: Resync, bytes: Int, now: Instant) {
        requests.append(Request(resync: resync, bytes: bytes, sentAt: now))
    }

    /// Queues again the resyncs whose requests have timed out, or whose primary is `isLost`.
    ///
    /// - Parameter milliseconds: the first timeout.
    mutating func expire(after milliseconds: UInt64, now: Instant, isLost: (Resync) -> Bool) {
        guard !isIdle else {
            timeoutCount = 0
            return
        }
        let timeout = Backoff.milliseconds(milliseconds, repetitions: timeoutCount)
        func isLate(_ request: Request) -> Bool { now.milliseconds(since: request.sentAt) >= timeout }
        func isOver(_ request: Request) -> Bool { isLate(request) || isLost(request.resync) }
        if requests.contains(where: isLate) { timeoutCount += 1 }
        waiting += requests.filter(isOver).map(\.resync)
        requests.removeAll(where: isOver)
    }

    mutating func noteArrival(bytes: Int, isCongested: Bool) {
        arrivals.bytes += bytes
        arrivals.isCongested = arrivals.isCongested || isCongested
    }

    mutating func takeArrivals() -> Arrivals { exchange(&arrivals, with: Arrivals()) }
}
