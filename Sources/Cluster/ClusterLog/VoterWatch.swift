import ClusterCore
import Raft
import SliceTable

// Decides which members can vote, for `VoterChoice`.
//
// A vote is cheap to move, so it follows a failure within seconds, whatever the re-replication delay. The evidence is the
// log's own: a voter whose generation is fenced, and that registers no other, does not take part in the log. That covers
// a crash, a pause and a broken network path alike.
//
// Every node keeps a watch, so that a new leader does not start over. Nothing here affects safety: `Raft` makes one
// change at a time, and only to voters that have caught up.
struct VoterWatch: Sendable {
    /// What a node knows at one moment.
    struct View {
        /// Sorted by id.
        var members: [LogMember]
        var table: SliceTable
        var voters: VoterLists
        var leader: NodeID?
        var now: Instant

        fileprivate func member(_ node: NodeID) -> LogMember? {
            let index = members.partitionPoint { $0.nodeGeneration.node < node }
            return index < members.count && members[index].nodeGeneration.node == node ? members[index] : nil
        }

        /// A member that has not joined this branch of the log cannot vote in it.
        fileprivate func isRegistered(_ member: LogMember) -> Bool { table.slot(of: member.nodeGeneration) != nil }
    }

    /// The recent troubles of a voter or a former voter.
    private struct History: Sendable {
        var node: NodeID
        /// Since when it has had no active generation; nil while it has one.
        var absentSince: Instant?
        /// When it was last unable to vote.
        var troubledAt: Instant
        /// How often it has failed as a voter.
        var failures = 0
        /// Whether `failures` includes the present trouble.
        var isCounted = false
    }

    /// A node that lacks committed entries, as the leader sees it.
    private struct Lag: Sendable {
        var node: NodeID
        var storedIndex: UInt64
        /// When `storedIndex` last rose.
        var since: Instant
    }

    /// A voter without an active generation has failed after this time, or as soon as gossip marks it down.
    static let absenceMilliseconds: UInt64 = 2000
    /// The same in a large cluster while gossip does not suspect the voter. A busy node can take seconds to register again.
    static let largeAbsenceMilliseconds: UInt64 = 10_000
    /// After its second failure, a member must be well for this long to get a vote that is not needed. Each further
    /// failure doubles the time.
    static let probationMilliseconds: UInt64 = 10_000
    static let probationMillisecondsMax: UInt64 = 60_000
    /// Failures are forgotten after this time without trouble.
    static let memoryMilliseconds: UInt64 = 300_000
    /// The leader prefers other members to a future voter that has stored nothing for this long.
    static let learnerLagMilliseconds: UInt64 = 1000
    /// The same for a voter, unless the voters become fewer.
    static let voterLagMilliseconds: UInt64 = 10_000
    /// For how long stops that leave one member wait before it becomes the only voter. If it stops too, the voters stay, so
    /// that any quorum can start the cluster again.
    static let lastVoterMilliseconds: UInt64 = 3000

    private let rules: RaftRules
    /// Since when a voter has been stopping while only one member stays.
    private var oneStaysSince: Instant?
    private var histories: [History] = []
    /// Empty unless this node leads.
    private var lags: [Lag] = []
    /// The nodes that have left or were forgotten. Looked up only.
    private var departed: Set<NodeID> = []

    init(rules: RaftRules) { self.rules = rules }

    // MARK: Events

    mutating func note(departed: [NodeID]) { self.departed = Set(departed) }

    /// Follows the voters and the former voters. Without a quorum no node can register, so that time does not count.
    mutating func observe(_ view: View, hasQuorum: Bool) {
        guard hasQuorum, !view.members.isEmpty else {
            for index in histories.indices { histories[index].absentSince = nil }
            oneStaysSince = nil
            return
        }
        let isVoterStopping = view.voters.current.contains {
            view.member($0).map { $0.isStopping && !$0.isDown } ?? false
        }
        oneStaysSince = isVoterStopping && staysOnlyOne(view) ? oneStaysSince ?? view.now : nil
        for node in view.voters.all where isTroubled(node, view) && history(node) == nil {
            histories.append(History(node: node, troubledAt: view.now))
        }
        histories = histories.compactMap { history in
            var history = history
            let member = view.member(history.node)
            let isVoter = view.voters.contains(history.node)
            history.absentSince = member.map(view.isRegistered) == true ? nil : history.absentSince ?? view.now
            guard isTroubled(history.node, view) else {
                history.isCounted = false
                return view.now.milliseconds(since: history.troubledAt) < Self.memoryMilliseconds ? history : nil
            }
            guard let member else { return isVoter ? history : nil }
            // A planned stop is no failure.
            if member.isStopping || member.isDraining { return history }
            history.troubledAt = view.now
            if isVoter, !history.isCounted, [.failed, .unfit].contains(standing(of: member, view)) {
                history.failures += 1
                history.isCounted = true
            }
            return history
        }
    }

    /// The leader's part: follows the progress of the voters, and of the members that are to become voters.
    ///
    /// - Parameter storedIndex: how much of the log a follower has stored.
    /// - Returns: the desired voters, and the further nodes that need the log because they may yet be chosen.
    mutating func lead(
        _ view: View,
        commitIndex: UInt64,
        storedIndex: (NodeID) -> UInt64?
    ) -> (voters: [NodeID], learners: [NodeID]) {
        let wanted = desired(view)
        guard rules.passesOverLaggingMembers else { return (wanted, []) }
        let ideal = lags.isEmpty ? wanted : choose(among: candidates(view), view)
        // Earlier choices are remembered while a vote is vacant, or two lagging members would be tried in turn.
        let earlier = wanted == view.voters.current ? [] : lags.suffix(2 * VoterChoice.votersMax).map(\.node)
        let followed = VoterLists(view.voters.all + ideal + wanted + earlier).current
        let behind = followed.compactMap { node -> Lag? in
            let stored = storedIndex(node) ?? 0
            guard stored < commitIndex else { return nil }
            return lags.first { $0.node == node && $0.storedIndex == stored }
                ?? Lag(node: node, storedIndex: stored, since: view.now)
        }
        lags = behind.sorted { ($0.since, $0.node) < ($1.since, $1.node) }
        return (wanted, VoterLists(ideal + lags.map(\.node)).current)
    }

    mutating func stopLeading() { if !lags.isEmpty { lags = [] } }

    // MARK: Queries

    func desired(_ view: View) -> [NodeID] {
        func choice(voterLagMilliseconds: UInt64) -> [NodeID] {
            var candidates = candidates(view)
            for lag in lags {
                let limit = view.voters.contains(lag.node) ? voterLagMilliseconds : Self.learnerLagMilliseconds
                guard view.now.milliseconds(since: lag.since) >= limit,
                    let index = candidates.firstIndex(where: { $0.id == lag.node })
                else { continue }
                candidates[index].isLagging = true
            }
            return choose(among: candidates, view)
        }
        let wanted = choice(voterLagMilliseconds: Self.voterLagMilliseconds)
        // If some voters have to go anyway, those that lag go first.
        let shrinks = wanted.count < view.voters.current.count
        return shrinks ? choice(voterLagMilliseconds: Self.learnerLagMilliseconds) : wanted
    }

    /// The voters that a founder is about to add, before the members have registered.
    func expected(_ view: View) -> [NodeID] {
        choose(among: view.members.map { $0.candidate($0.standing) }, view)
    }

    /// Whether the voters are the desired ones, and would be even if those in doubt had failed.
    func isAtRest(_ view: View) -> Bool {
        var candidates = candidates(view)
        guard !view.voters.isJoint, choose(among: candidates, view) == view.voters.current else { return false }
        guard rules.readinessAwaitsVotes else { return true }
        for index in candidates.indices where candidates[index].standing == .doubtful {
            if view.voters.contains(candidates[index].id) { candidates[index].standing = .failed }
        }
        return choose(among: candidates, view) == view.voters.current
    }

    /// Whether exactly one member is left that can both vote and serve, so that it would get the only vote.
    func staysOnlyOne(_ view: View, without leaving: NodeID? = nil) -> Bool {
        guard rules.stopsLeaveOneVoter, view.voters.current.count >= 3 else { return false }
        let able = view.members.filter {
            $0.nodeGeneration.node != leaving && [.ready, .joining, .relapsing].contains(standing(of: $0, view))
        }
        return able.count == 1 && !able[0].isWitness
    }

    /// Whether every voter can vote.
    func areAllWell(_ view: View) -> Bool { !view.voters.all.contains { isTroubled($0, view) } }

    /// The voters that limit the failure tolerance. During a change, that is the list with fewer votes to spare.
    func weakestList(_ view: View) -> [NodeID] {
        func spare(_ list: [NodeID]) -> Int { list.count { !isTroubled($0, view) } - list.count / 2 }
        guard let next = view.voters.next, spare(next) < spare(view.voters.current) else { return view.voters.current }
        return next
    }

    private func choose(among candidates: [VoterCandidate], _ view: View) -> [NodeID] {
        VoterChoice.next(after: view.voters.current, among: candidates, leader: view.leader, rules: rules)
    }

    private func candidates(_ view: View) -> [VoterCandidate] {
        // After a restart of all nodes, gossip does not know the members that have not returned.
        let unknown = view.voters.current.filter { view.member($0) == nil && !departed.contains($0) }
        return view.members.map { $0.candidate(standing(of: $0, view)) }
            + unknown.map { VoterCandidate(id: $0, standing: isLongAbsent($0, view) ? .failed : .doubtful) }
    }

    private func standing(of member: LogMember, _ view: View) -> VoterCandidate.Standing {
        let (node, standing) = (member.nodeGeneration.node, member.standing)
        let isRegistered = view.isRegistered(member)
        switch standing {
        case .failed:
            // Gossip alone is not trusted with a vote: an overloaded node marks healthy members down.
            let isProven = !isRegistered && rules.movesVotesOfFailedMembers
            let isPlanned = member.isStopping || member.isDraining
            return isProven || isPlanned || !view.voters.contains(node) ? .failed : .doubtful
        case .ready, .joining:
            guard isRegistered else { return isLongAbsent(node, view) ? .failed : .doubtful }
            return isOnProbation(node, view) ? .relapsing : standing
        case .unfit where member.isStopping && isLastVoterDue(view): return .draining
        case .unfit where !member.isStopping && !rules.movesVotesOfImpairedMembers: return .ready
        default: return standing
        }
    }

    private func isLastVoterDue(_ view: View) -> Bool {
        oneStaysSince.map {
            view.now.milliseconds(since: $0) >= Self.lastVoterMilliseconds || !rules.lastVoterMayStopToo
        } ?? false
    }

    private func history(_ node: NodeID) -> History? { histories.first { $0.node == node } }

    private func isTroubled(_ node: NodeID, _ view: View) -> Bool {
        guard let member = view.member(node), view.isRegistered(member) else { return true }
        return member.standing != .ready && member.standing != .joining
    }

    private func isLongAbsent(_ node: NodeID, _ view: View) -> Bool {
        guard rules.movesVotesOfFailedMembers, let since = history(node)?.absentSince else { return false }
        let isLarge = ClusterPace(members: view.members.count).isLarge && view.member(node)?.isSuspect != true
        return view.now.milliseconds(since: since)
            >= (isLarge ? Self.largeAbsenceMilliseconds : Self.absenceMilliseconds)
    }

    private func isOnProbation(_ node: NodeID, _ view: View) -> Bool {
        guard rules.holdsBackRelapsingVoters, let history = history(node), history.failures >= 2 else { return false }
        let length = min(Self.probationMilliseconds << min(history.failures - 2, 8), Self.probationMillisecondsMax)
        return view.now.milliseconds(since: history.troubledAt) < length
    }
}
