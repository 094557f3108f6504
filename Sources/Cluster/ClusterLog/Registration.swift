import ClusterCore
import SliceTable

/// Gets this node's generation into the table, and notices when the table has ended it.
///
/// A node that comes from another branch first reports the slices that were written there. That entry ends its generation,
/// and the next one registers as usual.
struct Registration: Sendable {
    private let retryMilliseconds: UInt64
    private let started: Instant
    private(set) var nodeGeneration: NodeGeneration
    /// The previous generation of this process, whose items it still has.
    private var earlierGeneration: UInt64?
    /// The last generation of the previous process, if this one has its items.
    var predecessor: NodeGeneration?
    /// This is set while this node is joining the log.
    private(set) var arrival: Arrival?
    private var nextProposal: Instant
    private var isEndReported = false

    init(_ nodeGeneration: NodeGeneration, arrival: Arrival?, retryMilliseconds: UInt64, now: Instant) {
        self.nodeGeneration = nodeGeneration
        self.arrival = arrival
        self.retryMilliseconds = retryMilliseconds
        started = now
        nextProposal = now
    }

    mutating func report(written: [Range<Int>], lost: BranchLosses) {
        arrival = Arrival(contact: nil, branch: 0, emptied: written)
        arrival?.lost = lost
    }

    /// Skips the wait for a retry, because the last proposal is probably lost.
    mutating func retry(now: Instant) { nextProposal = now }

    mutating func beginNextGeneration(_ generation: UInt64, _ table: SliceTable, now: Instant) {
        precondition(
            generation > nodeGeneration.generation,
            "generation \(generation) after \(nodeGeneration.generation)"
        )
        // Items from another branch must not be resumed.
        earlierGeneration = table.branches.hasReturned(nodeGeneration) ? nil : nodeGeneration.generation
        nodeGeneration.generation = generation
        predecessor = nil
        isEndReported = false
        nextProposal = now
    }

    /// Returns the command to propose now; nil if none is due. Call it only once this node has a log.
    ///
    /// - Parameter mayBegin: whether a new generation could get a lease.
    mutating func dueCommand(_ table: SliceTable, mayBegin: Bool, now: Instant) -> [TableEntry]? {
        guard nextProposal <= now else { return nil }
        if let arrival, let emptied = arrival.emptied, !table.branches.hasReturned(nodeGeneration) {
            let waited = now.milliseconds(since: started)
            // At an older version, the report would not empty the slices that wait for a node.
            guard table.version >= .oldest, let lost = arrival.lost.report(to: table, waitedMilliseconds: waited)
            else { return nil }
            nextProposal = now.advanced(byMilliseconds: retryMilliseconds)
            return [.comeBack(nodeGeneration, emptied: emptied, lost: lost)]
        }
        guard table.slot(of: nodeGeneration) == nil, !table.hasEnded(nodeGeneration), mayBegin else { return nil }
        nextProposal = now.advanced(byMilliseconds: retryMilliseconds)
        // `begin` has no effect if `resume` succeeds.
        let begin = TableEntry.begin(nodeGeneration)
        if let predecessor, !table.branches.hasReturned(predecessor) {
            // These are one command, so that no empty start comes between the end and the resume.
            return [
                .end(predecessor, isOver: true, reassignments: []),
                .resume(nodeGeneration, after: predecessor.generation), begin,
            ]
        }
        return earlierGeneration.map { [.resume(nodeGeneration, after: $0), begin] } ?? [begin]
    }

    /// Completes the join once the table allows it. Call it only once this node has a log.
    ///
    /// - Returns: true once for each generation, when the table has ended it.
    mutating func observe(_ table: SliceTable) -> Bool {
        if arrival?.emptied != nil, !table.branches.hasReturned(nodeGeneration) { return false }
        arrival = nil
        guard !isEndReported, table.hasEnded(nodeGeneration) else { return false }
        isEndReported = true
        return true
    }
}
