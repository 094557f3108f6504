import ClusterCore

/// Tracks which part of the log is on disk, which is being written, and which waits for the next write.
struct DiskProgress: Sendable {
    private struct Write: Sendable {
        var started: Instant
        var ballot: Ballot
        /// The log up to here is on disk after the write, unless that was cut off meanwhile.
        var lastIndex: UInt64
    }

    /// Under way, or after a failure waiting to be repeated.
    private var write: Write?
    /// The newest ballot that is on disk.
    private(set) var ballot: Ballot
    /// The log up to here is on disk.
    private(set) var storedIndex: UInt64
    /// The log up to here is on disk or on its way.
    private var sentIndex: UInt64
    private var isSnapshotNew = false
    private(set) var hasFailed = false
    /// How long the last completed write took; 0 before the first.
    private(set) var lastSyncMilliseconds: UInt64 = 0

    init(ballot: Ballot, storedIndex: UInt64) {
        self.ballot = ballot
        self.storedIndex = storedIndex
        self.sentIndex = storedIndex
    }

    /// The start time of the write in progress; nil if there is none.
    var writingSince: Instant? { hasFailed ? nil : write?.started }

    /// How long the last write took, or the age of the write in flight if that is longer.
    func syncMilliseconds(now: Instant) -> UInt64 {
        max(lastSyncMilliseconds, writingSince.map { now.milliseconds(since: $0) } ?? 0)
    }

    /// Entries after an index are cut off; others may come in their place.
    mutating func noteTruncation(after index: UInt64) {
        storedIndex = min(storedIndex, index)
        sentIndex = min(sentIndex, index)
        if let last = write?.lastIndex { write?.lastIndex = min(last, index) }
    }

    mutating func noteSnapshot() { isSnapshotNew = true }

    /// The next write; nil if there is nothing to write or a write is in flight.
    mutating func nextWrite(ballot: Ballot, log: ReplicatedLog, now: Instant) -> LogWrite? {
        guard write == nil, !hasFailed else { return nil }
        var next = LogWrite()
        if ballot != self.ballot { next.ballot = ballot }
        if isSnapshotNew { next.snapshot = log.snapshot }
        if sentIndex < log.lastIndex {
            // Entries that the snapshot covers need not be written any more.
            let start = max(sentIndex, isSnapshotNew ? log.snapshot.index : 0)
            next.segment = log.entries(after: start, countMax: .max, bytesMax: .max)
        }
        guard next != LogWrite() else { return nil }
        isSnapshotNew = false
        sentIndex = log.lastIndex
        write = Write(started: now, ballot: ballot, lastIndex: log.lastIndex)
        return next
    }

    mutating func finishWrite(now: Instant) {
        guard let write else { return }
        lastSyncMilliseconds = now.milliseconds(since: write.started)
        ballot = write.ballot
        storedIndex = max(storedIndex, write.lastIndex)
        self.write = nil
    }

    mutating func fail() { hasFailed = true }

    /// The time of the failure does not count as that of a sync.
    mutating func recover(now: Instant) {
        hasFailed = false
        write?.started = now
    }
}
