import CacheStore
import ClusterCore
import DequeModule
import PeerProtocol

/// Background work of a shard that needs records from the disk. `DiskWork` reads them, and has the shard try again.
struct DiskJob {
    enum Purpose {
        /// A part of a resync.
        case pull(slice: Int, stream: UInt64, from: PeerNumber, PullRequest)
        /// An item that a replica lacks.
        case restore(at: PeerNumber)
        /// An item that another node's disk has lost.
        case repair(RepairFrame, from: PeerNumber)
        case listing
        /// The keys that the `FlushSweep` needs.
        case flushSweep
    }

    let purpose: Purpose
    let items: [DiskItem]
}

/// A shard's queue of `DiskJob`s.
struct DiskJobs {
    /// Further items that other nodes lack are not sent. Other jobs are limited by those who ask.
    private static let restoresMax = 256

    private var jobs: Deque<DiskJob> = []
    private var restores: Deque<DiskJob> = []

    var isEmpty: Bool { jobs.isEmpty && restores.isEmpty }

    /// Returns false if there is no room for it. A pull replaces an earlier one of its slice and replica.
    @discardableResult
    mutating func add(_ job: DiskJob) -> Bool {
        switch job.purpose {
        case .pull(let slice, _, let peer, _):
            jobs.removeAll { if case .pull(slice, _, peer, _) = $0.purpose { true } else { false } }
        case .restore, .repair:
            guard restores.count < Self.restoresMax else { return false }
            restores.append(job)
            return true
        case .listing, .flushSweep: break
        }
        jobs.append(job)
        return true
    }

    mutating func take() -> DiskJob? { restores.popFirst() ?? jobs.popFirst() }
}

/// What key listings are about to show of a shard's items on disk. Only the records have the keys.
struct ListedRecords {
    enum Entry {
        case requested
        /// A `ListedItem`; empty if the disk has not answered.
        case ready([UInt8])
    }

    static let countMax = 1024
    /// Entries that no listing has taken are forgotten after this time.
    private static let lifetimeMilliseconds: UInt64 = 2000

    private var entries: [UInt64: (version: UInt64, entry: Entry)] = [:]
    private var requestedCount = 0
    private var clearedAt = Instant(nanoseconds: 0)

    /// Returns whether the record has to be read.
    mutating func request(_ item: DiskItem) -> Bool {
        guard entries[item.hash]?.version != item.version, entries.count < Self.countMax else { return false }
        entries[item.hash] = (item.version, .requested)
        requestedCount += 1
        return true
    }

    /// - Parameter bytes: nil if the item has changed since.
    mutating func finish(_ item: DiskItem, _ bytes: [UInt8]?) {
        requestedCount -= 1
        guard entries[item.hash]?.version == item.version else { return }
        entries[item.hash] = bytes.map { (item.version, .ready($0)) }
    }

    /// Removes and returns what `finish` has got for an item.
    mutating func take(_ item: ItemView) -> [UInt8]? {
        guard let (version, entry) = entries[item.hash], version == item.version, case .ready(let bytes) = entry else {
            return nil
        }
        entries[item.hash] = nil
        return bytes
    }

    mutating func removeReady() {
        if !entries.isEmpty { entries = entries.filter { if case .requested = $1.entry { true } else { false } } }
    }

    mutating func expire(now: Instant) {
        guard requestedCount == 0, now.milliseconds(since: clearedAt) >= Self.lifetimeMilliseconds else { return }
        (entries, clearedAt) = ([:], now)
    }
}
