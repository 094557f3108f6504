import CacheStore
import ClusterCore

/// The replication thread's part in the disk tier: it runs the `DiskCleaner`, reads the records for the shards' `DiskJob`s, and
/// resumes the streams that were held back.
struct DiskWork {
    /// The limit on the record bytes of running jobs. Another job starts as long as the total is below it.
    private static let runningBytesMax = 4 << 20

    private let log: DiskLog
    private var cleaner: DiskCleaner
    private var reads = DiskBatchQueue()
    private var running: [(shard: Int, job: DiskJob, batch: DiskBatch)] = []
    /// The shard that is served first next time.
    private var firstShard = 0
    private(set) var nextDeadline = Instant(nanoseconds: 0)

    init(_ log: DiskLog, cleaner: DiskCleaner) { (self.log, self.cleaner) = (log, cleaner) }

    mutating func takeRead() -> DiskRead? { reads.takeRead() }

    mutating func finishRead(_ id: UInt64, _ bytes: UnsafeRawBufferPointer?) {
        reads.finishRead(id, bytes)
        nextDeadline = Instant(nanoseconds: 0)
    }

    mutating func advance(_ shards: ShardTable, _ turn: inout Turn) {
        reads.advance(to: turn.now.instant)
        var urgency = DiskCleaner.Urgency.soon
        // The cleaner also removes what has expired by its time.
        if !(0..<shards.count).contains(where: { shards.withShard($0) { $0.awaitsClusterTime } }) {
            urgency = cleaner.advance(&reads, now: turn.now) { index, body in
                shards.withShard(index) { body(&$0.store) }
            }
        }
        for (index, job, batch) in running where batch.isComplete {
            shards.step(index) { $0.finish(job, batch, &turn) }
        }
        running.removeAll { $0.batch.isComplete }
        var bytes = running.reduce(0) { $0 + $1.batch.byteCount }
        for index in (firstShard..<(firstShard + shards.count)).lazy.map({ $0 % shards.count }) {
            var isIdle = shards.step(index) { $0.resumeHeldStreams(&turn) }
            while !isIdle, bytes < Self.runningBytesMax {
                guard let job = shards.withShard(index, { $0.features.takeDiskJob() }) else { break }
                let batch = DiskBatch(job.items, of: log)
                reads.add(batch)
                running.append((index, job, batch))
                bytes += batch.byteCount
                if batch.isComplete { urgency = .now }
                isIdle = shards.withShard(index) { $0.features.isDiskIdle }
            }
            if !isIdle || !running.isEmpty { urgency = max(urgency, .soon) }
        }
        firstShard = (firstShard + 1) % shards.count
        let soon = log.configuration.demotesAfterMilliseconds.map { max(1, $0 / 2) } ?? .max
        nextDeadline =
            switch urgency {
            case .now: turn.now.instant
            case .soon: turn.now.instant.advanced(byMilliseconds: min(soon, ReplicationPlane.busyMilliseconds))
            case .idle: .distantFuture
            }
    }
}
