import ClusterCore
import Leases
import Raft
import SliceTable

/// What a leader knows in its term, beside the log.
struct LeaderState: Sendable {
    private struct Report: Sendable {
        var voter: NodeID
        var received: Instant
        var silences: [SilenceReport.Silence]
    }

    let term: UInt64
    private let configuration: ClusterLogConfiguration
    var watch: EndWatch
    /// The latest report of each voter.
    private var reports: [Report] = []
    /// Nodes that consider themselves voters, and when they last reported it. They need the log, if only to learn of
    /// their removal.
    private var believers: [(node: NodeID, heard: Instant)] = []
    /// The index of the leader's last own proposal. It makes no further decisions until that is applied.
    var awaitedIndex: UInt64 = 0

    init(term: UInt64, _ configuration: ClusterLogConfiguration) {
        self.term = term
        self.configuration = configuration
        watch = EndWatch(configuration.leases)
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

    /// Whether a quorum has not reached a generation for `milliseconds`.
    func isSilent(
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

// The leader's own proposals: fencing generations, recording the expiry of their leases, and assigning slices that have
// no replica.

extension ClusterLog {
    /// Creates or drops `leaderState` when this node gains or loses leadership.
    mutating func refreshLeaderState(_ now: Instant) {
        guard raft.isLeader else {
            leaderState = nil
            return
        }
        guard leaderState?.term != raft.term else { return }
        var leaderState = LeaderState(term: raft.term, configuration)
        // When an earlier leader saw these committed is not known here.
        for nodeGeneration in table.unfinishedEnds { leaderState.watch.noteCommitted(nodeGeneration, now: now) }
        self.leaderState = leaderState
        retryOwnGeneration(now)
    }

    /// Proposes the entries that are due.
    mutating func lead(_ now: Instant, _ effects: inout [ClusterLogEffect]) {
        guard let leaderState, raft.isSettledLeader, !members.isEmpty, branching.inquiry == nil else { return }
        guard appliedIndex >= leaderState.awaitedIndex, !mayOverlapEarlierLeases(now) else { return }
        // Each is a command of its own, since together they could be longer than a message. They are committed together,
        // which matters on slow disks.
        var entries: [TableEntry] = []
        for nodeGeneration in table.unfinishedEnds {
            if let over = leaderState.watch.isOver(nodeGeneration, raft.newestVoters), over <= now {
                entries.append(.over(nodeGeneration))
            }
        }
        // A slice waits for the copy that was removed last. A silent node may still have its items, so it ends last.
        let active = table.activeGenerations
        let ordered = active.filter { isSuperseded($0) } + active.filter { !isSuperseded($0) }
        for nodeGeneration in ordered where entries.count < Self.endsMax {
            if isSuperseded(nodeGeneration) {
                // A node announces a new generation only after the previous one has stopped serving.
                entries.append(.end(nodeGeneration, isOver: true, reassignments: reassignments(of: nodeGeneration)))
            } else if leaderState.isSilent(
                nodeGeneration,
                for: fenceDelayMilliseconds(of: nodeGeneration.node),
                raft.newestVoters,
                now: now
            ) {
                entries.append(.end(nodeGeneration, isOver: false, reassignments: reassignments(of: nodeGeneration)))
            }
        }
        if entries.isEmpty, mayHaveLostSlices, !awaitsOwners(now) {
            let assignments = emptyStarts()
            mayHaveLostSlices = !assignments.isEmpty
            entries = stride(from: 0, to: assignments.count, by: configuration.assignmentsMax).map { start in
                .startEmpty(Array(assignments[start...].prefix(configuration.assignmentsMax)), knownIndex: appliedIndex)
            }
        }
        for entry in entries {
            if let index = record([entry], now, &effects) { self.leaderState?.awaitedIndex = index }
        }
    }

    private func isSuperseded(_ nodeGeneration: NodeGeneration) -> Bool {
        member(nodeGeneration.node).map { $0.nodeGeneration.generation > nodeGeneration.generation } ?? false
    }

    /// The longest silence after which a node is fenced, given the cluster's setting.
    package func longestFenceDelay(forMilliseconds delay: UInt64) -> UInt64 {
        pace.isLarge ? delay * OverloadWatch.overloadFactor : delay
    }

    private func fenceDelayMilliseconds(of node: NodeID) -> UInt64 {
        // At cluster version 1 the log has no value, and the leader uses its own.
        let delay = newestProfile?.settings.fenceDelayMilliseconds ?? configuration.leases.fenceDelayMilliseconds
        guard pace.isLarge, configuration.clusterRules.stretchesFenceDelay, member(node)?.isDown == false else {
            return delay
        }
        return delay * overload.factor(for: node)
    }

    /// Commands that start slices empty at a time. Every member works on each, and a member that is too busy to ping is
    /// fenced, so a large cluster gets what fits one message. Slow disks need them together.
    private var emptyStartsMax: Int {
        max(pace.isLarge ? 4 : 24 / max(1, members.count), Int(clamping: syncMilliseconds / 10))
    }

    /// For how long a new log waits until the owners of the slices have it.
    private static let ownerMillisecondsMax: UInt64 = 10_000

    /// Whether a large cluster has not assigned any slice yet, and some owner still lacks the log. That node would count as
    /// silent, and be dropped as a replica.
    private func awaitsOwners(_ now: Instant) -> Bool {
        pace.isLarge && isBegunHere && table.unassignedCount == table.sliceCount
            && now.milliseconds(since: started) < Self.ownerMillisecondsMax
            && desired.owners.contains { table.slot(of: $0) == nil && member($0.node)?.isDown == false }
    }

    /// Generations that the leader ends at a time.
    private static let endsMax = 16

    /// Whether this process is so new that a lease from before its start may still last. If its directory was restored,
    /// its table does not know which slices that lease covers.
    private func mayOverlapEarlierLeases(_ now: Instant) -> Bool {
        now.milliseconds(since: started) < configuration.leases.expiryMilliseconds && !isBegunHere
            && (members.count > 1 || raft.newestVoters.all != [id])
            && configuration.clusterRules.detectsForks
    }

    // MARK: Slices

    /// Merges adjacent slices with the same owners into at most `countMax` runs.
    private func assignments(max countMax: Int, _ owners: (Int) -> [NodeGeneration]) -> [SliceAssignment] {
        var assignments: [SliceAssignment] = []
        for slice in 0..<table.sliceCount {
            let owners = owners(slice)
            if owners.isEmpty { continue }
            if let last = assignments.last, last.slices.upperBound == slice, last.owners == owners {
                assignments[assignments.count - 1].slices = last.slices.lowerBound..<(slice + 1)
            } else if assignments.count == countMax {
                break
            } else {
                assignments.append(SliceAssignment(slice..<(slice + 1), to: owners))
            }
        }
        return assignments
    }

    /// The new primaries of a generation's slices, by the ring. A slice with one replica left needs no choice.
    func reassignments(of nodeGeneration: NodeGeneration) -> [SliceAssignment] {
        guard let slot = table.slot(of: nodeGeneration) else { return [] }
        return assignments(max: configuration.assignmentsMax) { slice in
            let row = table[slice]
            guard row.primary == slot, row.inSync.count > 2 else { return [] }
            let nextPrimary = desired.owners(of: slice).first { owner in
                table.slot(of: owner).map { $0 != slot && row.inSync.contains($0) } ?? false
            }
            return nextPrimary.map { [$0] } ?? []
        }
    }

    /// Chooses owners for the slices that must start empty: unassigned ones, and those whose last replica is lost.
    private func emptyStarts() -> [SliceAssignment] {
        if desired.width == 0 || table.unassignedCount == 0 { return [] }
        var live = desired.owners.filter { owner in
            !table.hasEnded(owner)
                && member(owner.node).map { $0.nodeGeneration == owner && $0.isStaying } == true
        }
        for sick in table.quarantinedNodes where live.count > 1 { live.removeAll { $0.node == sick } }
        let isLive = Set(live)
        return assignments(max: configuration.assignmentsMax * emptyStartsMax) { slice in
            let row = table[slice]
            guard row.inSync.isEmpty, row.primary.map({ isLost($0) }) ?? true else { return [] }
            // While all nodes stop, an empty start would serve nobody, and void what the last primary has saved.
            if live.isEmpty, row.primary != nil { return [] }
            let owners = desired.owners(of: slice)
            if live.isEmpty || !configuration.clusterRules.substitutesOwners {
                return owners.filter { !table.hasEnded($0) }
            }
            let present = owners.filter(isLive.contains)
            // The re-replication delay keeps absent owners in the ring. It postpones copying, never serving.
            return present.isEmpty
                ? (0..<min(desired.width, live.count)).map { live[(slice + $0) % live.count] } : present
        }
    }

    /// Whether that node's items count as lost: it is down or no longer a member, and no saved store is awaited.
    private func isLost(_ slot: NodeSlot) -> Bool {
        let nodeGeneration = table.nodeGeneration(in: slot)
        if savedSlices.awaits(nodeGeneration.node) { return false }
        return member(nodeGeneration.node)?.isDown ?? true
    }
}
