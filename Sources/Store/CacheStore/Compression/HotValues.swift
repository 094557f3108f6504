import ClusterCore

/// Finds the large values that are used so often that they should stay plain.
///
/// Reads and overwrites raise a counter that the key's hash selects. All counters are halved whenever the counted uses add
/// up to twice the shard's memory, and at least once a minute. So a value is hot only if it is used more often than an even
/// load over a full shard would use it, and several times a minute. A collision can only keep a value plain.
struct HotValues: ~Copyable {
    /// A hit on a shorter value costs mostly its system calls. A power of two.
    static let valueBytesMin = 8192
    /// A plain value stays plain from the first count on, and a compressed one is expanded at the second. The distance
    /// keeps a value from changing its form again and again.
    private static let keptCount: UInt8 = 4
    private static let expandedCount: UInt8 = 8
    /// Uses beyond this do not count, so that the hottest values do not shorten the period for the others.
    private static let countMax: UInt8 = 15
    private static let periodShards = 2
    private static let periodMilliseconds: UInt64 = 60_000
    /// Four counters for each large value that fits into the shard.
    private static let bytesPerCounter = valueBytesMin / 4
    /// A further value is queued by one of its later reads.
    private static let dueMax = 64

    private let periodBytes: Int
    private let counterCount: Int
    /// Empty until `start`.
    private var counters: [UInt8] = []
    private var countedBytes = 0
    private var halvedAt = Instant(nanoseconds: 0)
    /// The hashes of compressed values that have become hot, oldest first.
    private var due: [UInt64] = []

    init(shardBytes: Int) {
        periodBytes = Self.periodShards * shardBytes
        counterCount = max(64, shardBytes / Self.bytesPerCounter)
    }

    /// Begins to count, once large values may be compressed. Until then nothing is allocated, and a read never allocates.
    mutating func start() {
        guard counters.isEmpty else { return }
        counters = Array(repeating: 0, count: counterCount)
        due.reserveCapacity(Self.dueMax)
    }

    func isHot(_ hash: UInt64) -> Bool { !counters.isEmpty && counters[index(hash)] >= Self.keptCount }

    /// Counts a read or an overwrite of a value of any size.
    ///
    /// - Parameter needsExpansion: the value is compressed, and will stay so unless it is expanded.
    mutating func noteUse(_ hash: UInt64, valueBytes: Int, needsExpansion: Bool) {
        guard valueBytes >= Self.valueBytesMin, !counters.isEmpty else { return }
        if countedBytes >= periodBytes { halve() }
        let index = index(hash)
        if counters[index] < Self.countMax {
            counters[index] += 1
            countedBytes += valueBytes
        }
        if needsExpansion, counters[index] >= Self.expandedCount, due.count < Self.dueMax, !due.contains(hash) {
            due.append(hash)
        }
    }

    /// The hash of the next value to expand.
    mutating func takeDue() -> UInt64? { due.isEmpty ? nil : due.removeFirst() }

    mutating func advance(now: Instant) {
        guard now.milliseconds(since: min(halvedAt, now)) >= Self.periodMilliseconds else { return }
        halvedAt = now
        halve()
    }

    private mutating func halve() {
        countedBytes = 0
        counters.withUnsafeMutableBufferPointer { for index in $0.indices { $0[index] &>>= 1 } }
    }

    /// The hash's top bits name the slice, so they hardly vary in a shard.
    private func index(_ hash: UInt64) -> Int { Int(((hash & 0xffff_ffff) &* UInt64(counterCount)) &>> 32) }
}
