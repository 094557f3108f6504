import ClusterCore
import Leases
import Raft
import SliceTable

/// What a leader knows in its term beside the log. It decides which generations to fence, and when their leases are over.
struct LeaderState: Sendable {
    /// What the leader's node knows at one moment.
    struct View {
        var planner: SlicePlanner
        /// The newest voter lists in the leader's log.
        var voters: VoterLists
        /// The fence delay that the log records; nil if it records none.
        var fenceDelayMilliseconds: UInt64?
        var overload: OverloadWatch
    }

    private struct Report: Sendable {
        var voter: NodeID
        var received: Instant
        var silences: [SilenceReport.Silence]
    }

    /// The most generations that the leader ends at a time.
    private static let endsMax = 16

    let term: UInt64
    private let configuration: ClusterLogConfiguration
    private var watch: EndWatch
    /// The latest report of each voter.
    private var reports: [Report] = []
    /// Nodes that consider themselves voters, and when they last reported it. They need the log, if only to learn of
    /// their removal.
    private var believers: [(node: NodeID, heard: Instant)] = []
    /// The index of the leader's last own proposal. It makes no further decisions until that is applied.
    private(set) var awaitedIndex: UInt64 = 0

    init(term: UInt64, _ table: SliceTable, _ configuration: ClusterLogConfiguration, now: Instant) {
        self.term = term
        self.configuration = configuration
        watch = EndWatch(configuration.leases)
        // This leader does not know when an earlier one saw these committed.
        for nodeGeneration in table.unfinishedEnds { watch.noteCommitted(nodeGeneration, now: now) }
    }

    mutating func noteProposal(at index: UInt64) { awaitedIndex = index }

    mutating func noteApplied(_ entries: [TableEntry], now: Instant) {
        for entry in entries {
            switch entry {
            case .end(let nodeGeneration, isOver: false, _): watch.noteCommitted(nodeGeneration, now: now)
            case .over(let nodeGeneration): watch.forget(nodeGeneration)
            default: break
            }
        }
    }

    mutating func note(_ node: NodeID, isVoting: Bool, now: Instant) {
        believers.removeAll { $0.node == node || now.milliseconds(since: $0.heard) >= 1000 }
        if isVoting { believers.append((node, now)) }
    }

    /// The nodes that get the log through Raft, unordered.
    var followers: [NodeID] { believers.map(\.node) }

    mutating func receive(_ report: SilenceReport, from voter: NodeID, now: Instant) {
        reports.removeAll { $0.voter == voter }
        reports.append(Report(voter: voter, received: now, silences: report.silences))
        for silence in report.silences where silence.isEnding {
            watch.note(silence.nodeGeneration, silenceMilliseconds: UInt64(silence.milliseconds), at: voter, now: now)
        }
    }

    /// The entries that are due to record expired leases, and to end superseded or silent generations.
    func dueEnds(_ view: View, now: Instant) -> [TableEntry] {
        let planner = view.planner
        var entries: [TableEntry] = []
        for nodeGeneration in planner.table.unfinishedEnds {
            if let over = watch.isOver(nodeGeneration, view.voters), over <= now {
                entries.append(.over(nodeGeneration))
            }
        }
        func isSuperseded(_ nodeGeneration: NodeGeneration) -> Bool {
            planner.members[nodeGeneration.node].map { $0.nodeGeneration.generation > nodeGeneration.generation }
                ?? false
        }
        // A slice waits for the replica that was removed last. A silent node may still have its items, so it ends last.
        let active = planner.table.activeGenerations
        let ordered = active.filter(isSuperseded) + active.filter { !isSuperseded($0) }
        for nodeGeneration in ordered where entries.count < Self.endsMax {
            // A node announces a new generation only after the previous one has stopped serving.
            let isOver = isSuperseded(nodeGeneration)
            let delay = fenceDelayMilliseconds(of: nodeGeneration.node, view)
            guard isOver || isSilent(nodeGeneration, for: delay, view.voters, now: now) else { continue }
            entries.append(
                .end(nodeGeneration, isOver: isOver, reassignments: planner.reassignments(of: nodeGeneration))
            )
        }
        return entries
    }

    private func fenceDelayMilliseconds(of node: NodeID, _ view: View) -> UInt64 {
        // At cluster version 1 the log has no value, and the leader uses its own.
        let delay = view.fenceDelayMilliseconds ?? configuration.leases.fenceDelayMilliseconds
        let members = view.planner.members
        guard members.pace.isLarge, configuration.clusterRules.stretchesFenceDelay, members[node]?.isDown == false
        else {
            return delay
        }
        return delay * view.overload.factor(for: node)
    }

    /// Whether a quorum has not reached a generation for `milliseconds`.
    private func isSilent(
        _ nodeGeneration: NodeGeneration,
        for milliseconds: UInt64,
        _ voters: VoterLists,
        now: Instant
    ) -> Bool {
        voters.isQuorum { voter in
            guard let report = reports.first(where: { $0.voter == voter }),
                now.milliseconds(since: report.received) <= configuration.lookMilliseconds * 4,
                let silence = report.silences.first(where: { $0.nodeGeneration == nodeGeneration })
            else { return false }
            return UInt64(silence.milliseconds) >= milliseconds
        }
    }
}
