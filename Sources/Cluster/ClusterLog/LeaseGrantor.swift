import ClusterCore
import Leases
import Raft
import SliceTable

/// A voter's side of the lease exchange: it decides which pings get an answer, and which silences the leader must know.
struct LeaseGrantor: Sendable {
    /// What a voter knows at one moment.
    struct View {
        var table: SliceTable
        /// The newest voter lists in this node's Raft log.
        var voters: VoterLists
        var leader: NodeID?
        /// See `Raft.acknowledgedIndex`.
        var acknowledgedIndex: UInt64
        /// Whether this node has joined the gossip. No node can connect to it before that.
        var hasMembers: Bool
    }

    private let own: NodeID
    private let configuration: LeaseConfiguration
    private var voter: LeaseVoter
    private var silenceWatch: SilenceWatch
    private(set) var overload = OverloadWatch()
    /// Until then, a founder that is the sole voter grants no lease that depends on its vote alone.
    private var foundingUntil: Instant?

    /// - Parameter isNewLog: whether the log begins with this process, so that no earlier one has granted a lease.
    init(own: NodeID, stored: StoredLog, isNewLog: Bool, _ configuration: ClusterLogConfiguration, now: Instant) {
        self.own = own
        self.configuration = configuration.leases
        voter = LeaseVoter(started: now, isNew: isNewLog)
        voter.note(stored.segment)
        silenceWatch = SilenceWatch(own: own, configuration.leases, rules: configuration.clusterRules, now: now)
        if isNewLog, stored.snapshot.voters.current == [own] {
            // Waiting longer than such a lease would last gains nothing.
            foundingUntil = now.advanced(byMilliseconds: configuration.leases.expiryMilliseconds)
        }
    }

    // MARK: The log

    /// Notes entries that are about to be stored. The generations that they fence get no answer from here on.
    mutating func noteStored(_ segment: LogSegment) { voter.note(segment) }

    mutating func noteApplied(through index: UInt64) { voter.forgetEnds(through: index) }

    /// Whether the log has a fence that is not applied yet.
    var isFencing: Bool { voter.isEndingAny }

    /// When a change of voters may take its second step; see `LeaseVoter.changeEnd`.
    func changeEnd(_ voters: VoterLists, committed: Instant) -> Instant {
        voter.changeEnd(voters, of: own, committed: committed, configuration)
    }

    // MARK: Pings

    mutating func hear(voter: NodeID, now: Instant) { silenceWatch.hear(voter, now: now) }

    mutating func notePing(of node: NodeID, now: Instant) { overload.notePing(of: node, now: now) }

    mutating func noteDisconnection(of node: NodeID, now: Instant) { overload.noteDisconnection(of: node, now: now) }

    /// Whether the answers must name `foundingVoters`.
    var isFounding: Bool { foundingUntil != nil }

    /// The voter lists that the founder of a log names. They already include the voters that it is about to add, so that no
    /// lease depends on the founder alone and has to expire before they can vote.
    mutating func foundingVoters(known: VoterLists, expected: [NodeID], now: Instant) -> VoterLists {
        if let foundingUntil, !known.isJoint, expected != known.current, now < foundingUntil {
            return VoterLists(known.current, next: expected)
        }
        foundingUntil = nil
        return known
    }

    /// Returns whether a ping gets an answer that names these voters, and records that answer.
    ///
    /// - Parameter isStranded: whether the sender's lease has expired. It may be unable to hear the answers, so its ping
    ///   does not end its silence.
    mutating func grant(
        to sender: NodeGeneration,
        isStranded: Bool,
        naming voters: VoterLists,
        _ view: View,
        now: Instant
    ) -> Bool {
        guard voter.answer(sender, view.table, naming: voters, now: now) else { return false }
        if !isStranded {
            silenceWatch.advance(to: now, voters: view.voters, leader: view.leader)
            silenceWatch.noteReached(sender)
        }
        return true
    }

    // MARK: Silences

    /// Returns the overdue generations, and the time since this voter last answered those that are being fenced. Call it
    /// regularly.
    ///
    /// - Returns: nil if this node is no voter, or knows no leader to report to.
    mutating func measureSilences(_ view: View, now: Instant) -> [SilenceReport.Silence]? {
        silenceWatch.advance(to: now, voters: view.voters, leader: view.leader)
        guard view.voters.contains(own), view.leader != nil else { return nil }
        var silences: [SilenceReport.Silence] = []
        // Only fences that the leader's log certainly has count. Others may be truncated, and pings answered again.
        let ending = voter.endings(through: view.acknowledgedIndex) + view.table.unfinishedEnds
        for nodeGeneration in ending {
            let silence = voter.silenceMilliseconds(of: nodeGeneration, now: now)
            silences.append(
                .init(nodeGeneration: nodeGeneration, milliseconds: UInt32(clamping: silence), isEnding: true)
            )
        }
        for nodeGeneration in view.table.activeGenerations where view.hasMembers && !ending.contains(nodeGeneration) {
            silenceWatch.meet(nodeGeneration)
            let silence = silenceWatch.silenceMilliseconds(of: nodeGeneration)
            guard silence >= configuration.overdueMilliseconds else { continue }
            silences.append(
                .init(nodeGeneration: nodeGeneration, milliseconds: UInt32(clamping: silence), isEnding: false)
            )
        }
        overload.advance(late: silences.filter { !$0.isEnding }.map(\.nodeGeneration.node), now: now)
        return silences
    }
}
