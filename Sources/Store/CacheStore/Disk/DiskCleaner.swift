public import ClusterCore

/// Keeps regions of the file free, one after another.
///
/// It compacts a sparse or nearly empty region if there is one. Otherwise it empties the oldest, and keeps only the items that
/// were read, or skips it if those are most. The region's summary says which stubs to look at, so records are read only to
/// be copied.
public struct DiskCleaner {
    public typealias ShardVisitor = (Int, (inout Shard) -> Void) -> Void

    /// When `advance` should be called again, unless the disk or a shard has news before.
    public enum Urgency: Comparable, Sendable {
        case idle
        case soon
        case now
    }

    private enum Step {
        case readingSummary(DiskBatch)
        /// The region is being surveyed. The slice holds the entries that have not been counted yet.
        case surveying(RegionSurvey, ArraySlice<Stub.Fields>)
        case reviewing
        /// The items that are still to be copied, the next one last.
        case copying(DiskBatch, [DiskItem])
    }

    private struct Work {
        let victim: DiskLog.Victim
        var step: Step
        /// The entries of the summary that are still to be reviewed.
        var stubs: ArraySlice<Stub.Fields> = []
        var treatment = RegionTreatment.keepAll
        /// The bytes that may still be copied.
        var copyBytes = Int.max
    }

    /// The entries that one step reviews, and the stubs that one step of a search for lost regions looks at.
    private static let stepEntries = 1024
    private static let stepStubs = 16_384
    private static let measureMilliseconds: UInt64 = 10

    private let log: DiskLog
    private let shardCount: Int
    private let indexBytesMax: Int
    private var work: Work?
    private var measuredAt = Instant(nanoseconds: 0)

    /// Nil for a store without a disk.
    public init?(_ pool: SegmentPool) {
        guard let log = pool.disk else { return nil }
        (self.log, shardCount) = (log, pool.layout.shardCount)
        indexBytesMax = pool.diskIndexBytesMax
    }

    /// Takes one step.
    ///
    /// - Parameter withShard: runs a step on the shard of a number, under its lock.
    public mutating func advance(_ reads: inout DiskBatchQueue, now: Now, withShard: ShardVisitor) -> Urgency {
        var urgency = Urgency.idle
        if let milliseconds = log.configuration.demotesAfterMilliseconds {
            for shard in 0..<shardCount { withShard(shard) { $0.demoteItems(olderThan: milliseconds, now: now) } }
            // Each flush pads a block, which would use up the regions as fast as compactions free them.
            if log.pressure(now: now.instant) == .none { log.flush() }
            urgency = .soon
        }
        if !log.lostRegions.isEmpty {
            for shard in 0..<shardCount { withShard(shard) { $0.sweepStubs(limit: Self.stepStubs, now: now) } }
            urgency = .soon
        }
        if work == nil {
            let isIndexFull = measureIndex(now, withShard)
            if isIndexFull, dropUnconfirmedSlices(withShard) { return .now }
            begin(&reads, isIndexFull: isIndexFull, now)
        }
        guard var current = work.take() else { return urgency }
        guard log.isInUse(current.victim) else { return end(current) }
        switch current.step {
        case .readingSummary(let batch):
            guard batch.isComplete else { return wait(current) }
            if batch.isAbandoned { return .soon }
            guard let stubs = stubs(of: current.victim, in: batch) else { return end(current) }
            current.stubs = stubs[...]
            current.step = current.victim.keepsAll ? .reviewing : .surveying(RegionSurvey(), current.stubs)
        case .surveying(let counted, let stubs): survey(stubs, after: counted, &current, now, withShard)
        case .reviewing:
            if current.stubs.isEmpty { return end(current) }
            review(&current, &reads, now, withShard)
        case .copying(let batch, var items):
            guard batch.isComplete else { return wait(current) }
            if batch.isAbandoned { return .soon }
            copy(&items, from: batch, isAged: current.treatment == .keepRead, now, withShard)
            current.step = items.isEmpty ? .reviewing : .copying(batch, items)
            if !items.isEmpty { return wait(current) }
        }
        work = current
        return .now
    }

    private mutating func wait(_ current: Work) -> Urgency {
        work = current
        return .soon
    }

    private mutating func end(_ current: Work) -> Urgency {
        if current.treatment == .skip { log.skip(current.victim) } else { log.finish(current.victim) }
        measuredAt = Instant(nanoseconds: 0)
        return .now
    }

    /// Returns whether the stubs take too much memory. False between two measurements.
    private mutating func measureIndex(_ now: Now, _ withShard: ShardVisitor) -> Bool {
        guard now.instant.milliseconds(since: measuredAt) >= Self.measureMilliseconds else { return false }
        measuredAt = now.instant
        var bytes = 0
        for shard in 0..<shardCount { withShard(shard) { bytes += $0.items.stubs.indexBytes } }
        log.noteIndex(bytes: bytes, limit: indexBytesMax)
        return bytes > indexBytesMax
    }

    /// Drops one unconfirmed slice of each shard. Returns false if there are none.
    private mutating func dropUnconfirmedSlices(_ withShard: ShardVisitor) -> Bool {
        var hasDropped = false
        for shard in 0..<shardCount { withShard(shard) { if $0.dropUnconfirmedSlice() { hasDropped = true } } }
        if hasDropped { measuredAt = Instant(nanoseconds: 0) }
        return hasDropped
    }

    private mutating func begin(_ reads: inout DiskBatchQueue, isIndexFull: Bool, _ now: Now) {
        guard let victim = log.chooseVictim(isIndexFull: isIndexFull, now: now) else { return }
        let batch = DiskBatch(victim.summary)
        reads.add(batch, isUrgent: true)
        work = Work(victim: victim, step: .readingSummary(batch))
    }

    /// Counts the next entries, and chooses the treatment after the last.
    private func survey(
        _ stubs: ArraySlice<Stub.Fields>,
        after counted: RegionSurvey,
        _ work: inout Work,
        _ now: Now,
        _ withShard: ShardVisitor
    ) {
        var survey = counted
        for stub in stubs.prefix(Self.stepEntries) {
            withShard(shard(of: stub.hash)) { $0.count(stub, in: &survey, now: now) }
        }
        guard stubs.count <= Self.stepEntries else {
            work.step = .surveying(survey, stubs.dropFirst(Self.stepEntries))
            return
        }
        work.step = .reviewing
        (work.treatment, work.copyBytes) = survey.treatment(
            regionBytes: log.configuration.regionBytes,
            mayCopy: log.mayCopy,
            mustFree: log.isAboutToStall(now: now.instant)
        )
    }

    private func stubs(of victim: DiskLog.Victim, in batch: DiskBatch) -> [Stub.Fields]? {
        guard let bytes = batch.bytes, let summary = RegionSummary(bytes), summary.position == victim.position else {
            return nil
        }
        return summary.stubs(in: bytes, start: log.configuration.offset(ofRegion: victim.region))
    }

    private func shard(of hash: UInt64) -> Int { Slice.index(of: hash) * shardCount / Slice.count }

    /// Evicts the next items of the summary, or asks for their records.
    private func review(_ work: inout Work, _ reads: inout DiskBatchQueue, _ now: Now, _ withShard: ShardVisitor) {
        var (items, bytes) = ([DiskItem](), 0)
        for _ in 0..<Self.stepEntries where bytes < min(log.configuration.bufferBytes / 4, 2 << 20) {
            guard let stub = work.stubs.popFirst() else { break }
            let treatment = stub.range.count <= work.copyBytes - bytes ? work.treatment : .keepNone
            withShard(shard(of: stub.hash)) { shard in
                guard let item = shard.review(stub, treatment, now: now) else { return }
                items.append(item)
                bytes += item.range.count
            }
        }
        guard !items.isEmpty else { return }
        let batch = DiskBatch(items, of: log)
        reads.add(batch, isUrgent: true)
        (work.step, work.copyBytes) = (.copying(batch, items.reversed()), work.copyBytes - bytes)
    }

    /// Stops where the write buffer is full.
    private func copy(
        _ items: inout [DiskItem],
        from batch: DiskBatch,
        isAged: Bool,
        _ now: Now,
        _ withShard: ShardVisitor
    ) {
        while let item = items.last {
            var isDone = true
            withShard(shard(of: item.hash)) { shard in
                guard let record = batch[item.hash], record.item == item else {
                    return shard.discard(unreadable: item, isMissing: true, now: now)
                }
                isDone = shard.rewrite(record, isAged: isAged, now: now)
            }
            guard isDone else { return }
            items.removeLast()
        }
    }
}

extension SegmentPool {
    /// Stubs and their slots may take half of the memory.
    var diskIndexBytesMax: Int { (capacity + yieldedCount) * layout.segmentBytes / 2 }
}
