public import ClusterCore

/// Records that are read together for background work, and their memory.
public final class DiskBatch {
    /// One read. It covers neighbouring records, with the gaps between them.
    fileprivate struct Span {
        var range: Range<Int>
        var items: [DiskItem] = []
    }

    private static let gapBytesMax = 4096
    private static let spanBytesMax = 1 << 20

    /// The reads that have not been submitted, the next one last.
    fileprivate var spans: [Span] = []
    private var waitingCount = 0
    private var memory: [UnsafeMutableRawBufferPointer] = []
    private var records: [UInt64: DiskRecord] = [:]
    /// The total size of the batch's reads.
    public let byteCount: Int
    /// Items whose bytes could not be read, or were not theirs.
    public private(set) var unreadable: [DiskItem] = []
    /// The disk has not answered, so it is complete although records are missing.
    public fileprivate(set) var isAbandoned = false

    public init(_ items: [DiskItem], of log: DiskLog) {
        var buffered: [(DiskItem, [UInt8])] = []
        for item in items.sorted(by: { $0.range.lowerBound > $1.range.lowerBound }) {
            if let bytes = log.copyBuffered(item) {
                buffered.append((item, bytes))
            } else if let last = spans.last?.range, item.range.upperBound + Self.gapBytesMax >= last.lowerBound,
                item.range.upperBound <= last.upperBound, last.count < Self.spanBytesMax
            {
                spans[spans.count - 1].range = item.range.lowerBound..<last.upperBound
                spans[spans.count - 1].items.append(item)
            } else {
                spans.append(Span(range: item.range, items: [item]))
            }
        }
        byteCount = spans.reduce(0) { $0 + $1.range.count } + buffered.reduce(0) { $0 + $1.1.count }
        waitingCount = spans.count + buffered.count
        for (item, bytes) in buffered {
            bytes.withUnsafeBytes { take($0, for: Span(range: item.range, items: [item])) }
        }
    }

    /// Reads a range that holds no records; see `bytes`.
    init(_ range: Range<Int>) { (spans, waitingCount, byteCount) = ([Span(range: range)], 1, range.count) }

    deinit { for bytes in memory { bytes.deallocate() } }

    public var isComplete: Bool { waitingCount == 0 || isAbandoned }

    /// Valid as long as the batch.
    public subscript(hash: UInt64) -> DiskRecord? { records[hash] }

    /// The result of a batch of one range.
    var bytes: UnsafeRawBufferPointer? { memory.first.map { UnsafeRawBufferPointer($0) } }

    fileprivate func take(_ bytes: UnsafeRawBufferPointer?, for span: Span) {
        guard !isAbandoned else { return }
        waitingCount -= 1
        guard let bytes else {
            unreadable += span.items
            return
        }
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 8)
        copy.copyMemory(from: bytes)
        memory.append(copy)
        for item in span.items {
            let own = copy[(item.range.lowerBound - span.range.lowerBound)...].prefix(item.range.count)
            records[item.hash] = DiskRecord(item, verifying: UnsafeRawBufferPointer(rebasing: own))
            if records[item.hash] == nil { unreadable.append(item) }
        }
    }
}

/// The replication thread's reads. The owner of a batch polls it until it is complete.
public struct DiskBatchQueue {
    /// A read that takes longer abandons its batch, so that a hung disk stops no resync for ever.
    public static let timeoutMilliseconds: UInt64 = 5000
    /// The limit on the bytes of reads in flight. Another read starts as long as the total is below it.
    private static let bytesMax = 4 << 20
    /// A longer time between two calls of `advance` is a pause of the process, for which the disk is not to blame.
    private static let stepMillisecondsMax: UInt64 = 250

    private struct Flight {
        let batch: DiskBatch
        let span: DiskBatch.Span
        let since: Instant
    }

    private var waiting: [DiskBatch] = []
    private var flights: [UInt64: Flight] = [:]
    private var flightBytes = 0
    private var lastID: UInt64 = 0
    /// Runs like the monotonic clock, without its pauses.
    private var clock = Instant(nanoseconds: 0)
    private var advancedAt = Instant(nanoseconds: 0)

    public init() {}

    private var hasRoom: Bool { flights.count < DiskRead.countMax && flightBytes < Self.bytesMax }

    /// - Parameter isUrgent: writers may be waiting for it.
    public mutating func add(_ batch: DiskBatch, isUrgent: Bool = false) {
        if !batch.spans.isEmpty { waiting.insert(batch, at: isUrgent ? 0 : waiting.count) }
    }

    public mutating func takeRead() -> DiskRead? {
        guard hasRoom, let batch = waiting.first, let span = batch.spans.popLast() else { return nil }
        if batch.spans.isEmpty { waiting.removeFirst() }
        (lastID, flightBytes) = (lastID + 1, flightBytes + span.range.count)
        flights[lastID] = Flight(batch: batch, span: span, since: clock)
        return DiskRead(id: lastID, offset: span.range.lowerBound, byteCount: span.range.count)
    }

    /// - Parameter bytes: nil if the read has failed.
    public mutating func finishRead(_ id: UInt64, _ bytes: UnsafeRawBufferPointer?) {
        guard let flight = flights.removeValue(forKey: id) else { return }
        flightBytes -= flight.span.range.count
        flight.batch.take(bytes, for: flight.span)
    }

    /// Abandons the batches that wait for a hung read, or for the room that hung reads take.
    public mutating func advance(to now: Instant) {
        clock = clock.advanced(
            byNanoseconds: min(now.nanoseconds(since: advancedAt), Self.stepMillisecondsMax * 1_000_000)
        )
        advancedAt = now
        var hungCount = 0
        for flight in flights.values where clock.milliseconds(since: flight.since) >= Self.timeoutMilliseconds {
            flight.batch.isAbandoned = true
            hungCount += 1
        }
        guard hungCount > 0 else { return }
        if hungCount == flights.count, !hasRoom { for batch in waiting { batch.isAbandoned = true } }
        waiting.removeAll { $0.isAbandoned }
    }
}
