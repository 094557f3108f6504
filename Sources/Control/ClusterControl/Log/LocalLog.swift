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
    private struct Replacement {
        var stored: StoredLog
        var arrival: Arrival?
        /// Whether the arrival still lacks the slices that this node wrote.
        var awaitsWritten: Bool
        var isStored = false
    }

    private let inPlace = InPlace()
    var log: ClusterLog
    /// Counts the logs that this node has had, so that writes of an earlier one can be ignored.
    private(set) var number = 0
    /// The number of `log`, which is behind `number` during a replacement.
    private(set) var runningNumber = 0
    /// The log that replaces the current one once it is on disk.
    private var replacement: Replacement?
    /// The applied index of `log` at the last `takeChange`; nil before the first.
    private var seenIndex: UInt64?
    private var proposals: ProposalBook
    private var nextBatch = Instant(nanoseconds: 0)
    var deferred = DeferredProposals()
    var syncs = SyncMeter()
    private let configuration: ClusterLogConfiguration

    init(
        nodeGeneration: NodeGeneration,
        stored: StoredLog,
        configuration: ClusterLogConfiguration,
        now: Instant,
        randomSeed: UInt64
    ) {
        self.configuration = configuration
        log = Self.log(nodeGeneration, stored, nil, configuration, now, randomSeed)
        proposals = ProposalBook(configuration)
    }

    /// Begins with a log. The shell has checked with `ClusterLog.checkFormat` that a stored one is readable.
    private static func log(
        _ nodeGeneration: NodeGeneration,
        _ stored: StoredLog,
        _ arrival: Arrival?,
        _ configuration: ClusterLogConfiguration,
        _ now: Instant,
        _ randomSeed: UInt64
    ) -> ClusterLog {
        do throws(MalformedBytes) {
            return try ClusterLog(
                nodeGeneration: nodeGeneration,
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
    var nextDeadline: Instant { isBeingReplaced ? .distantFuture : min(log.nextDeadline, proposalsDue) }
    private var proposalsDue: Instant { min(max(proposals.nextDeadline, nextBatch), deferred.nextDeadline) }

    func mayAdvance(to now: Instant) -> Bool { !isBeingReplaced && log.mayAdvance(to: now) }

    /// Whether the log may have applied or received an entry, in a call that had these effects. Most calls are heartbeats
    /// and pings.
    mutating func takeChange(after effects: [ClusterLogEffect]) -> Bool {
        let index = log.appliedIndex
        return exchange(&seenIndex, with: index) != index
            || effects.contains { if case .send = $0 { false } else { true } }
    }

    // MARK: - Proposals

    /// Records a shard's proposal for a slice. The shard may be behind the log.
    mutating func note(_ proposal: ServingState.Proposal, of slice: Int, now: Instant) {
        guard log.table.slot(of: log.nodeGeneration) != nil, log.table[slice].revision <= proposal.knownIndex else {
            return
        }
        proposals.note(proposal, of: slice, now: now)
        if proposal.kind == .drop { nextBatch = now }
    }

    /// Forgets the proposals that the log has decided, by the same rule as `ServingState.apply`.
    mutating func removeDecidedProposals(among slices: [Int], now: Instant) {
        let hasEnded = log.table.slot(of: log.nodeGeneration) == nil
        for slice in slices {
            guard let open = proposals.proposal(of: slice), hasEnded || log.table[slice].revision > open.knownIndex
            else { continue }
            proposals.note(nil, of: slice, now: now)
        }
    }

    /// The entries that are to be proposed now.
    mutating func takeDueProposals(of nodeGeneration: NodeGeneration, now: Instant) -> [TableEntry] {
        guard !isBeingReplaced, proposalsDue <= now else { return [] }
        for (proposal, slice) in deferred.takeDue(now: now) { note(proposal, of: slice, now: now) }
        nextBatch = now.advanced(byMilliseconds: log.pace.batchMilliseconds)
        return proposals.due(nodeGeneration, log.table, now: now)
    }

    // MARK: - Replacement

    /// The caller has `stored` written to disk, and calls `finishReplacement` once it may.
    mutating func beginReplacement(by stored: StoredLog, arrival: Arrival?, awaitsWritten: Bool = false) {
        replacement = Replacement(stored: stored, arrival: arrival, awaitsWritten: awaitsWritten)
        number += 1
    }

    mutating func noteStored() { replacement?.isStored = true }

    /// Takes the slices that the other side of a split must empty.
    mutating func noteWritten(_ slices: [Range<Int>]) {
        replacement?.arrival?.emptied = slices
        replacement?.awaitsWritten = false
    }

    var mayFinishReplacement: Bool { replacement.map { $0.isStored && !$0.awaitsWritten } ?? false }

    /// Starts the new log. Proposals for the old one are dropped.
    mutating func finishReplacement(nodeGeneration: NodeGeneration, now: Instant, randomSeed: UInt64) {
        guard let new = replacement.take() else { preconditionFailure("log \(number) is not being replaced") }
        let (silentVoters, unfinished) = (log.silentVoters, log.arrival)
        log = Self.log(nodeGeneration, new.stored, new.arrival, configuration, now, randomSeed)
        (runningNumber, seenIndex) = (number, nil)
        log.skipInquiry(of: silentVoters)
        // The report also ends this generation, which must not write in the fork: the other side may still apply the first
        // report, and accepts only one for each generation.
        if new.arrival == nil, let unfinished, let written = unfinished.emptied,
            configuration.clusterRules.forksKeepReports
        {
            log.report(written: written, lost: unfinished.lost)
        }
        proposals = ProposalBook(configuration)
        deferred = DeferredProposals()
    }
}
