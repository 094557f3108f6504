import CacheStore
import ClusterCore
import ClusterLog
import Raft
import SliceTable

/// This node's instance of the cluster log, with what waits to be proposed to it and the log that is about to replace it.
///
/// A bootstrap, a recovery and a healed partition each replace the log. Until the replacement is on disk, the old log
/// takes no input and grants no lease.
struct LocalLog: ~Copyable {
    private let inPlace = InPlace()
    var log: ClusterLog
    /// Counts the logs that this node has had; what an earlier one wanted stored is void.
    private(set) var number = 0
    /// What is to take the place of the log, once it is on disk.
    private var replacement: (stored: StoredLog, arrival: Arrival?)?
    private var proposals: ProposalBook
    var writes = WriteHistory()
    private let configuration: ClusterLogConfiguration

    init(life: Life, stored: StoredLog, configuration: ClusterLogConfiguration, now: Instant, randomSeed: UInt64) {
        self.configuration = configuration
        log = Self.log(life, stored, nil, configuration, now, randomSeed)
        proposals = ProposalBook(configuration)
    }

    /// Begins with a log. The shell has checked with `ClusterLog.checkFormat` that a stored one is readable.
    private static func log(
        _ life: Life,
        _ stored: StoredLog,
        _ arrival: Arrival?,
        _ configuration: ClusterLogConfiguration,
        _ now: Instant,
        _ randomSeed: UInt64
    ) -> ClusterLog {
        do throws(MalformedBytes) {
            return try ClusterLog(
                life: life,
                stored: stored,
                arrival: arrival,
                configuration: configuration,
                now: now,
                randomSeed: randomSeed
            )
        } catch {
            preconditionFailure("the snapshot at entry \(stored.snapshot.index) of the cluster log is unreadable")
        }
    }

    var isBeingReplaced: Bool { replacement != nil }
    var leaseUntil: Instant { isBeingReplaced ? Instant(nanoseconds: 0) : log.leaseUntil }
    var nextDeadline: Instant { isBeingReplaced ? .distantFuture : min(log.nextDeadline, proposals.nextDeadline) }

    func mayAdvance(to now: Instant) -> Bool { !isBeingReplaced && log.mayAdvance(to: now) }

    // MARK: - Proposals

    /// Notes what a shard wants recorded for a slice.
    mutating func note(_ proposal: SliceTenure.Proposal?, of slice: Int, now: Instant) {
        proposals.note(proposal, of: slice, now: now)
    }

    /// The entries that are to be proposed now.
    mutating func takeDueProposals(of life: Life, now: Instant) -> [TableEntry] {
        guard !isBeingReplaced, proposals.nextDeadline <= now else { return [] }
        return proposals.due(life, log.table, now: now)
    }

    // MARK: - Replacement

    /// The caller has `stored` written to disk, and then calls `finishReplacement`.
    mutating func beginReplacement(by stored: StoredLog, arrival: Arrival?) {
        replacement = (stored, arrival)
        number += 1
    }

    /// Starts the new log. Proposals for the old one are dropped.
    mutating func finishReplacement(life: Life, now: Instant, randomSeed: UInt64) {
        guard let (stored, arrival) = replacement else { preconditionFailure("log \(number) is not being replaced") }
        replacement = nil
        log = Self.log(life, stored, arrival, configuration, now, randomSeed)
        proposals = ProposalBook(configuration)
    }
}
