public import ClusterCore

// The disk tier: items that leave memory go to a file on an SSD.
//
// Problem. A node should hold tens of times its memory, and still answer deletes, overwrites and resyncs without the disk.
// Nothing that a slow, full or corrupt disk does may yield a wrong value.
//
// The idea used. Where the `Cleaner` would evict an item, it *demotes* it: the item is appended to a log, and a `Stub` with
// its hash, version and expiry takes its place in the index. Memory alone says what exists; the file only supplies bytes,
// which are verified (`DiskRecord`). All shards append to the same *region* of the file, so disk space follows the slices.
// A region ends with a summary of its stubs, from which `DiskCleaner` frees it and a crashed node recovers its items.
//
// CacheLib's BlockCache and memcached's extstore have the same shape. docs/internals/disk-tier.md has the rules.

/// A node's file of records. It does no I/O: the shell asks it what to write.
///
/// Sendable because its mutable state is used under the host's lock only.
public final class DiskLog: @unchecked Sendable {
    /// How far the disk is behind.
    public enum Pressure: Comparable, Sendable {
        case none
        /// Primaries should refuse large writes.
        case high
        /// Replicas should wait too.
        case severe
    }

    enum Cause {
        case write
        case resync
        /// The cleaner moves a record. It may use the last free region.
        case copy
    }

    enum Refusal: Error {
        /// The buffer is full, and will not be for long.
        case busy
        /// The disk has not kept up, or has failed.
        case behind
        case other
    }

    /// A full region, for the cleaner.
    struct Victim {
        let region: Int
        let position: UInt64
        let summary: Range<Int>
        /// Whether all of the region's items must be copied. Otherwise a `RegionSurvey` decides.
        let keepsAll: Bool
    }

    /// Without progress for this long, throttling ends and items are evicted.
    public static let stallMilliseconds: UInt64 = 1000

    public let configuration: DiskConfiguration
    let rules: ReplicationRules
    let owner: NodeID
    let host: any DiskHost
    /// The cleaner keeps so many regions free.
    private let spareRegions: Int
    private let zeros: UnsafeMutableRawBufferPointer

    private var random: Xoshiro256
    private var fileID: UInt64 = 0
    private var sequence: UInt64 = 0
    private(set) var regions = RegionTable([])
    private var queue: WriteQueue
    /// The region that records are appended to, and the entries of its summary.
    private var open: Int?
    private var entries = ByteBuffer()
    /// The region whose summary the shell is wiping.
    private var wiping: Int?
    private var label: DiskLabel?
    private var budget: WriteBudget
    private var credit: CopyCredit
    private var admissions = AdmissionQueue()
    /// True from `begin` until `freeze`.
    private var isRunning = false
    private var isFailing = false
    /// When a write last completed, or the log was last seen to keep up.
    private var progressAt = Instant.distantFuture
    private var unixMilliseconds: UInt64 = 0
    /// Only the event counters and `isWriting` of this value are maintained.
    private var counters = DiskStatistics()

    /// - Parameter seed: must differ between all processes that ever use the file.
    package init(
        _ configuration: DiskConfiguration,
        owner: NodeID,
        seed: UInt64,
        host: any DiskHost,
        rules: ReplicationRules = .all
    ) {
        (self.configuration, self.owner, self.host, self.rules) = (configuration, owner, host, rules)
        spareRegions = min(max(4, configuration.regionCount / 64), 32)
        random = Xoshiro256(seed: seed)
        queue = WriteQueue(bytes: configuration.bufferBytes)
        budget = WriteBudget(bytesPerDay: configuration.writeBudgetBytes)
        credit = CopyCredit(configuration)
        zeros = .allocate(byteCount: DiskConfiguration.blockBytes, alignment: DiskConfiguration.blockBytes)
        zeros.initializeMemory(as: UInt8.self, repeating: 0)
    }

    deinit { zeros.deallocate() }

    /// Runs `body` under the lock, and wakes the writer if that has given it work.
    private func locked<Result>(_ body: () -> Result) -> Result {
        host.lock()
        defer { host.unlock() }
        let hadWrites = hasWrites
        let result = body()
        if !hadWrites, hasWrites { host.wakeWriter() }
        return result
    }

    private var hasWrites: Bool { isRunning && !(queue.isEmpty && regions.dead.isEmpty) }

    // MARK: Beginning and end

    /// Continues from an image if the file matches it, and returns whether it does. Otherwise the file counts as empty.
    func begin(from image: DiskImage?) -> Bool {
        let kept = image.map { $0.resized(to: configuration) }.flatMap { matchesFile($0) ? $0 : nil }
        return locked {
            isRunning = true
            guard let kept else {
                regions = RegionTable(Array(repeating: Region(), count: configuration.regionCount))
                counters.start = image == nil ? .blank : .discarded
                drawFileID()
                return false
            }
            (fileID, sequence, regions) = (kept.fileID, kept.sequence, RegionTable(kept.regions))
            budget = kept.budget
            budget.bytesPerDay = configuration.writeBudgetBytes
            for write in kept.writes {
                write.bytes.withUnsafeBytes { queue.add($0, at: write.offset, summaryOf: write.summaryOf) }
            }
            if image?.regions.count != configuration.regionCount { writeHeader() }
            counters.start = kept.isRecovered ? .recovered : .continued
            return true
        }
    }

    private func matchesFile(_ image: DiskImage) -> Bool {
        guard image.regionBytes == configuration.regionBytes,
            image.writes.contains(where: { $0.offset == 0 })
                || DiskHeader.read(configuration, owner: owner, from: host)?.fileID == image.fileID
        else { return false }
        // An old copy of the file has the same header.
        guard let newest = RegionTable(image.regions).newest else { return true }
        return RegionSummary.read(ofRegion: newest, configuration, from: host)?.position
            == image.regions[newest].position
    }

    /// Ends its use by this process. The shards' images must have been taken.
    func freeze() -> DiskImage {
        locked {
            closeRegion()
            isRunning = false
            return DiskImage(
                regionBytes: configuration.regionBytes,
                fileID: fileID,
                sequence: sequence,
                regions: regions.rows,
                writes: queue.saved,
                budget: budget
            )
        }
    }

    /// Sets the branch that all items of the store belong to; nil while that is unknown. Nothing is cleaned meanwhile.
    package func setLabel(_ label: DiskLabel?) {
        locked {
            if label?.branch != self.label?.branch { closeRegion() }
            self.label = label
        }
    }

    /// The store's items are being discarded, so no recovery may find them.
    package func disown() {
        locked {
            guard isRunning, rules.recoversOwnBranchOnly else { return }
            closeRegion()
            label = nil
            drawFileID()
        }
    }

    private func drawFileID() {
        fileID = random.next()
        writeHeader()
    }

    private func writeHeader() {
        DiskHeader(configuration, owner: owner, fileID: fileID).block.withUnsafeBytes { queue.add($0, at: 0) }
    }

    // MARK: Records

    /// Appends an item's record, which lives until `release`. Returns its stub.
    func append(_ item: ItemView, _ cause: Cause, now: Now) -> Result<Stub.Fields, Refusal> {
        let bytes = DiskRecord.byteCount(of: item)
        return locked {
            guard isRunning else { return .failure(.other) }
            guard bytes <= configuration.recordBytesMax else { return refuse(\.sizeRefusals) }
            guard cause != .write || budget.admits(item) else { return refuse(\.budgetRefusals) }
            if backlog == .none { progressAt = now.instant }
            guard let region = region(withRoomFor: bytes, cause, now) else {
                return cause == .copy && !regions.dead.isEmpty && !hasStopped(now.instant)
                    ? .failure(.busy) : refuse(\.fullRefusals)
            }
            guard let (offset, memory) = queue.reserve(bytes) else {
                return cause == .copy && !hasStopped(now.instant) ? .failure(.busy) : refuse(\.fullRefusals)
            }
            DiskRecord.write(item, position: regions.rows[region].position &+ UInt64(offset), to: memory)
            let stub = Stub.Fields(item, range: offset..<(offset + bytes))
            RegionSummary.append(stub, start: configuration.offset(ofRegion: region), to: &entries)
            regions.addRecord(bytes: bytes, to: region)
            if cause != .resync { budget.spend(bytes) }
            if cause == .copy { credit.spend(bytes) } else { credit.earn(bytes) }
            switch cause {
            case .write: counters.demotedBytes += UInt64(bytes)
            case .resync: counters.resyncBytes += UInt64(bytes)
            case .copy: counters.copiedBytes += UInt64(bytes)
            }
            return .success(stub)
        }
    }

    private func refuse(_ counter: WritableKeyPath<DiskStatistics, UInt64>) -> Result<Stub.Fields, Refusal> {
        counters[keyPath: counter] += 1
        return .failure(counter == \DiskStatistics.fullRefusals ? .behind : .other)
    }

    private func region(withRoomFor bytes: Int, _ cause: Cause, _ now: Now) -> Int? {
        if let open {
            let count = Int(regions.rows[open].recordCount) + 1
            let end = RegionSummary.range(ofRegion: open, recordCount: count, configuration).lowerBound
            if DiskConfiguration.wholeBlocks(queue.cursor) + bytes <= end { return open }
            closeRegion()
        }
        guard regions.spareCount > 1 || cause == .copy,
            let region = regions.open(position: random.next(), sequence: sequence + 1, at: now.unixMilliseconds)
        else { return nil }
        (open, sequence) = (region, sequence + 1)
        queue.seek(to: configuration.offset(ofRegion: region))
        if regions.spareCount < spareRegions { host.wakeReplication() }
        return region
    }

    private func closeRegion() {
        guard let region = open.take() else { return }
        RegionSummary(of: regions.rows[region], fileID: fileID, label: label).finish(&entries)
        queue.add(entries.bytes, at: configuration.offset(ofRegion: region + 1) - entries.count, summaryOf: region)
        entries.removeAll()
    }

    /// A record has lost its stub.
    func release(_ range: Range<Int>) {
        if range.isEmpty { return }
        locked { regions.removeRecord(bytes: range.count, from: configuration.region(at: range.lowerBound)) }
    }

    func item(_ stub: Stub.Fields) -> DiskItem {
        locked {
            let region = regions.rows[configuration.region(at: stub.range.lowerBound)]
            return DiskItem(
                hash: stub.hash,
                version: stub.version,
                range: stub.range,
                isBuffered: region.state == .writing && queue.find(stub.range) != nil,
                isAltered: stub.alteration != nil,
                position: rules.checksRecordPositions ? region.position &+ UInt64(stub.range.lowerBound) : nil
            )
        }
    }

    /// The bytes of a record that has not reached the file yet. Nil if it has to be read from there.
    public func copyBuffered(_ item: DiskItem) -> [UInt8]? {
        item.isBuffered ? locked { queue.find(item.range).map(Array.init) } : nil
    }

    // MARK: Throttling

    /// `none` while the disk is stalled or failing, so that it does not stop the node.
    public func pressure(now: Instant) -> Pressure {
        locked { backlog == .none || !isRunning || hasStopped(now) ? .none : backlog }
    }

    /// Whether a primary may execute a write that brings so many bytes into memory. Refused writes get their turn in order.
    public func admitsWrite(of hash: UInt64, bytes: Int, now: Instant) -> Bool {
        locked {
            guard isRunning, !hasStopped(now) else { return true }
            let room = backlog == .none ? configuration.bufferBytes / 2 - queue.pendingBytes : 0
            return admissions.admits(hash, bytes: bytes, roomBytes: room, now: now)
        }
    }

    /// Whether the log works and is not behind.
    public var keepsUp: Bool { locked { isRunning && !isFailing && backlog == .none } }

    private var backlog: Pressure {
        if queue.pendingBytes >= configuration.bufferBytes / 4 * 3 || regions.freeCount < 2 { return .severe }
        return queue.pendingBytes >= configuration.bufferBytes / 2 || regions.freeCount < 3 ? .high : .none
    }

    private func hasStopped(_ now: Instant) -> Bool {
        isFailing || (backlog != .none && now.milliseconds(since: progressAt) >= Self.stallMilliseconds)
    }

    /// Queues the buffered records for writing, however few they are.
    func flush() { locked { queue.seal() } }

    // MARK: The writer

    /// Returns the next write. `finishWrite` must follow before the next call.
    public func takeWrite() -> DiskWrite? {
        locked {
            guard isRunning else { return nil }
            wiping = queue.isEmpty || regions.freeCount < spareRegions ? regions.dead.last : nil
            guard let wiping else {
                let write = queue.take()
                counters.isWriting = write != nil
                return write
            }
            counters.isWriting = true
            let offset = RegionSummary.range(ofRegion: wiping, recordCount: 0, configuration).lowerBound
            return DiskWrite(offset: offset, bytes: UnsafeRawBufferPointer(zeros), syncsFirst: false)
        }
    }

    /// A write that has failed is repeated, so the shell should wait before it asks again.
    ///
    /// - Parameter nanoseconds: how long the device took.
    public func finishWrite(isDone: Bool, nanoseconds: UInt64 = 0, now: Instant) {
        locked {
            counters.writeNanoseconds += nanoseconds
            counters.isWriting = false
            isFailing = !isDone
            guard isDone else {
                counters.writeErrors += 1
                return
            }
            if backlog != .none || regions.spareCount < spareRegions { host.wakeReplication() }
            progressAt = now
            if let region = wiping.take() {
                counters.writtenBytes += UInt64(zeros.count)
                return regions.noteWiped(region)
            }
            let (bytes, region) = queue.finish()
            counters.writtenBytes += UInt64(bytes)
            if let region { regions.noteSummaryWritten(region) }
        }
    }

    /// Replaces `finishWrite` if the sync before a write has failed. The kernel may have dropped the data written since
    /// the last sync, and a second sync would not report that. The region of those records is therefore abandoned.
    public func failSync() {
        locked {
            guard let region = queue.finish().summaryOf else { preconditionFailure("only a summary follows a sync") }
            isFailing = true
            counters.isWriting = false
            counters.writeErrors += 1
            counters.lostRegions += 1
            regions.lose(region)
            writeHeader()
            host.wakeReplication()
        }
    }

    // MARK: The cleaner

    /// The region to clean next, if too few are free.
    ///
    /// - Parameter isIndexFull: the stubs take too much, so items have to go even if the file has room.
    func chooseVictim(isIndexFull: Bool, now: Now) -> Victim? {
        locked {
            unixMilliseconds = now.unixMilliseconds
            budget.advance(to: now.unixMilliseconds)
            progressAt = backlog == .none ? now.instant : min(progressAt, now.instant)
            guard isRunning, label != nil, !isFailing, isIndexFull || regions.spareCount < spareRegions
            else { return nil }
            let sparse = isIndexFull || budget.isLow ? nil : regionToCompact
            guard let region = sparse ?? regions.oldest else { return nil }
            if isIndexFull { counters.fullIndexRegions += 1 }
            let row = regions.rows[region]
            let summary = RegionSummary.range(ofRegion: region, recordCount: Int(row.recordCount), configuration)
            return Victim(region: region, position: row.position, summary: summary, keepsAll: sparse != nil)
        }
    }

    private var regionToCompact: Int? {
        if let region = regions.sparsest, credit.allowsCompacting(liveBytes: Int(regions.rows[region].liveBytes)) {
            return region
        }
        return regions.nearlyEmpty(regionBytes: configuration.regionBytes)
    }

    func noteIndex(bytes: Int, limit: Int) { locked { (counters.indexBytes, counters.indexBytesMax) = (bytes, limit) } }

    var hasRoomInIndex: Bool { locked { counters.indexBytes <= counters.indexBytesMax } }

    /// Whether writers have waited for a free region for half the time after which their items would be evicted.
    func isAboutToStall(now: Instant) -> Bool {
        locked {
            queue.isEmpty && backlog != .none && now.milliseconds(since: progressAt) >= Self.stallMilliseconds / 2
        }
    }

    func skip(_ victim: Victim) {
        locked {
            counters.skippedRegions += 1
            if isFull(victim) { regions.requeue(victim.region, sequence: &sequence) }
        }
    }

    /// Whether the write budget allows any copies.
    var mayCopy: Bool { locked { budget.leftBytes != 0 } }

    /// Whether the victim still has live records.
    func isInUse(_ victim: Victim) -> Bool { locked { isFull(victim) } }

    private func isFull(_ victim: Victim) -> Bool {
        regions.rows[victim.region].state == .full && regions.rows[victim.region].position == victim.position
    }

    /// The cleaner has done what it could. Stubs that still point into the region are left to the `StubSweep`s.
    func finish(_ victim: Victim) {
        locked {
            guard isFull(victim) else {
                counters.cleanedRegions += 1
                return
            }
            counters.lostRegions += 1
            regions.lose(victim.region)
        }
    }

    var lostRegions: [Int] { locked { regions.lost } }

    /// A shard has asked for records.
    package func wakeReplication() { host.wakeReplication() }

    public func statistics(now: Instant) -> DiskStatistics {
        locked {
            var result = counters
            result.state =
                isFailing ? .failing : !isRunning ? .waiting : hasStopped(now) ? .stalled : .working
            result.sizeBytes = configuration.regionCount * configuration.regionBytes
            result.usedBytes = (regions.rows.count - regions.freeCount - regions.dead.count) * configuration.regionBytes
            (result.liveBytes, result.bufferedBytes) = (regions.liveBytes, queue.pendingBytes)
            result.budgetLeftBytes = budget.leftBytes
            let openedAt = (regions.oldest ?? open).map { regions.rows[$0].openedAt } ?? .max
            result.oldestMilliseconds = unixMilliseconds - min(unixMilliseconds, openedAt)
            return result
        }
    }
}
