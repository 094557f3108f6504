import ClusterCore
package import Membership
import PeerProtocol

// The cluster's health, computed in one place for everything that displays it.
//
// It answers two questions: are all requests served, and would they be after the next failure? The second depends on
// replica placement, the voters and the partition policy, not only on the number of replicas. Planned changes, such as
// a drain, a restart or a cluster's start, must not raise an alert.

/// Health levels, in ascending severity.
package enum HealthLevel: String, CaseIterable, Comparable, Hashable, Sendable {
    /// Every slice is served and has all its replicas.
    case ok
    /// Planned movement only.
    case changing
    /// All is served, and the next loss would cost items or service.
    case atRisk = "at risk"
    /// Some requests wait or fail.
    case degraded
    /// This side serves nothing.
    case down

    package static func < (left: HealthLevel, right: HealthLevel) -> Bool { left.rank < right.rank }

    /// 0 for `ok`, rising.
    package var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
}

/// A health level with its summary, cause and recommended action.
package struct ClusterHealth: Hashable, Sendable {
    package var level: HealthLevel
    package var sentence: String
    /// Nil if the summary needs no explanation.
    package var reason: String?
    /// Nil if no action is needed.
    package var advice: String?
    /// Nil if the summary already includes it, or if some requests are not served.
    package var failureTolerance: String?
}

/// The inputs of the health report, as one node sees them.
package struct ClusterCondition: Hashable, Sendable {
    package struct Member: Hashable, Sendable {
        package var name: String
        package var zone = ""
        package var lifecycle = Lifecycle.up
        package var isLiving = true
        /// This node cannot reach it, but others can.
        package var isCutOff = false
        /// The member is absent, but gossip has not marked it down, so that it cannot be forgotten.
        var isNotYetDown = false
        package var isWitness = false
        /// The member is a voter with a working disk.
        package var isVoter = true
        package var hasDiskFailed = false
        /// After an announced stop: for how much longer its return is awaited.
        package var expectedMilliseconds: UInt64?
        /// The member has announced a stop.
        package var isStopping = false
        /// How far its drain is, in words.
        package var drain: String?
        /// How long its recent syncs of the cluster log took.
        package var syncMilliseconds = 0
        /// The member has been joining for too long without receiving a slice.
        package var isStuckJoining = false
        /// This node has a control connection to it.
        package var isConnected = true
        /// A gateway has recently reported timeouts to it.
        package var hasGatewayTimeouts = false
        var problems: RequestProblems = []
        /// See `NodeDiagnostics.clockLeadSign`.
        var clockLeadSign: Int8 = 0
        /// The member's limit on open files is below what its clients and the members may need.
        package var isShortOfDescriptors = false
        /// The files and settings in which the member differs from this node.
        var differingGroups: [CommonSettings.Group] = []
        var diskTier: DiskTierReport?
        var capacity = Capacity()
    }

    /// After a stop of all nodes: the absent ones whose saved stores are waited for, and for how much longer.
    struct AwaitedSlices: Hashable, Sendable {
        var names: [String]
        var seconds: Int
    }

    /// A primary with slices that cannot take writes, and the replica that most of them wait for.
    struct BlockedPrimary: Hashable, Sendable {
        var name: String
        var slices: Int
        var replica: String
    }

    package var members: [Member]
    /// The distinct sets of live in-sync replicas of all slices, as indices into `members`.
    package var placements: [Set<Int>] = []
    /// Votes of which a majority is needed.
    package var votes: Int
    /// Slices without a live primary, and for how long.
    package var withoutPrimary = 0
    package var unheldMilliseconds: UInt64 = 0
    /// Slices that are rebalancing or under-replicated.
    package var unsettled = 0
    package var replicas = 1
    package var hasLease = true
    /// This node has recently failed a client's request.
    package var failsRequests = false
    /// The partition policy allows serving without a quorum.
    package var mayGoOnAlone = false
    /// What this node waits for before it can join a cluster; nil once it has joined.
    package var seeking: String?
    /// The cluster, or this node, has started a moment ago.
    package var isYoung = false
    /// This node has handed off its slices and released its lease.
    package var isEnding = false
    /// Why this node has no lease, if known.
    package var quorumTrouble: QuorumTrouble?
    /// Nil while this node has a lease.
    var unlistedVoters: UnlistedVoters?
    /// This node keeps its client port closed for longer than usual, until its replicas and the voters are in place.
    package var awaitsReplicas = false
    /// A sentence for each member whose own `replicas` or `partition` differs from the cluster's.
    package var settingsWarnings: [String] = []
    /// Nodes of other clusters that this node has recently met.
    var strangers: [Stranger] = []
    /// New cluster-wide settings that all members have, and that have not taken effect everywhere yet.
    var settingsBeingAdopted: String?
    var awaitedSlices: AwaitedSlices?
    var blockedPrimaries: [BlockedPrimary] = []
    /// This node's deployment has asked for a zone, whether or not it got one.
    package var isZoneExpected = false
    /// Whether `store.reserve` is set, even if reservations are suspended.
    var hasReserveSetting = false
    /// The applications that have a reservation of their own, even if it is suspended.
    var reservingApplications: [String] = []
    /// This node was installed from a bundle of `henge init`.
    var isFromInit = false
    /// Sick members first, then broken links.
    package var impairments: [Impairment] = []
    var slowMembers: SlowMembers?
    /// This node's own recent pauses in words, if there were several.
    var starvation: String?
    /// See `ClusterClock.wallLeadMilliseconds`.
    var clockLeadMilliseconds: Int64 = 0
    /// See `RereplicationOutlook.warning`.
    var evictionWarning: String?
    /// `henge form` would be accepted.
    var mayForceBootstrap = true

    package init(members: [Member], votes: Int) {
        self.members = members
        self.votes = votes
    }

    var living: [Int] { members.indices.filter { members[$0].isLiving } }
    var absent: [Member] { members.filter { !$0.isLiving } }

    /// The number of slices that are unavailable to this node's clients.
    package var unserved: Int { hasLease || isEnding ? withoutPrimary : Slice.count }

    /// Whether the failure tolerance may count on a member's vote.
    private func isReliableVoter(_ member: Member) -> Bool {
        member.isLiving && member.isVoter && !impairments.contains { $0.interruptsVoting && $0.member == member.name }
    }

    /// The placements without quarantined members, which are about to lose their copies.
    private var reliablePlacements: [Set<Int>] {
        let names = impairments.filter { $0.state == .quarantined }.map(\.member)
        if names.isEmpty { return placements }
        let quarantined = members.indices.filter { names.contains(members[$0].name) }
        // A last copy stays until it has been transferred.
        return placements.map { $0.allSatisfy(quarantined.contains) ? $0 : $0.subtracting(quarantined) }
    }

    /// Whether all is served, with all items, once these members are lost at the same time.
    func survives(loss lost: Set<Int>) -> Bool {
        let left = living.filter { !lost.contains($0) }
        guard left.contains(where: { !members[$0].isWitness }) else { return false }
        guard mayGoOnAlone || left.count(where: { isReliableVoter(members[$0]) }) * 2 > votes else { return false }
        return !reliablePlacements.contains { $0.isSubset(of: lost) }
    }

    /// The failure tolerance: how many arbitrary members may fail at the same time.
    package var survivableLosses: Int {
        guard hasLease, withoutPrimary == 0 else { return 0 }
        let servers = living.count { !members[$0].isWitness } - 1
        let spareReplicas = (reliablePlacements.map(\.count).min() ?? 1) - 1
        let votesLeft = mayGoOnAlone ? .max : members.count(where: isReliableVoter) - votes / 2 - 1
        return max(0, min(servers, spareReplicas, votesLeft))
    }

    /// The failure domains, where each living member names one and there are several.
    private var zones: [Set<Int>] {
        let named = Dictionary(grouping: living) { members[$0].zone }
        return named[""] != nil || named.count < 2 ? [] : named.values.map { Set($0) }
    }

    package var health: ClusterHealth {
        if isEnding {
            return ClusterHealth(level: .changing, sentence: "this node has handed off its slices and is exiting")
        }
        if let outage { return outage }
        let isTight = survivableLosses == 0
        // A planned change must not hide an unplanned failure.
        if let plan, missing.isEmpty || !isTight { return changing(plan) }
        if isTight { return atRisk }
        if unsettled > 0 {
            return changing(quarantineSummary ?? "\(Readable.count(unsettled)) slices are rebalancing or resyncing")
        }
        let sentence =
            (absent.isEmpty && impairments.isEmpty && trouble == nil ? "healthy; " : "fully replicated; ")
            + failureTolerance
        return ClusterHealth(level: .ok, sentence: sentence, reason: trouble, advice: recall)
    }

    /// The members that are absent unexpectedly.
    private var missing: [Member] { absent.filter { $0.expectedMilliseconds == nil } }

    /// A sick member, unless a failure is more urgent. It may look cut off or be fenced, which is then only a symptom.
    private var sickness: Impairment? {
        let sick = impairments.filter { $0.state != .relayed }
        let isExplained = missing.allSatisfy { member in
            (member.isCutOff || member.isNotYetDown) && sick.contains { $0.member == member.name }
        }
        return isExplained ? sick.first : nil
    }

    /// What has gone wrong with members.
    var trouble: String? {
        if let sickness { return sickness.sentence }
        return Self.silence(of: missing) ?? diskFailure ?? severeDelay?.sentence
    }

    /// An absent member's last report may be outdated.
    var diskFailure: String? {
        let failed = members.filter { $0.isLiving && $0.hasDiskFailed }
        return failed.isEmpty ? nil : "the disk on \(Self.list(failed)) has failed"
    }

    private var severeDelay: SlowMembers? { slowMembers?.isSevere == true ? slowMembers : nil }

    /// The members whose failure alone would lose items or interrupt service.
    private var critical: [Member] { living.filter { !survives(loss: [$0]) }.map { members[$0] } }

    /// The failure tolerance as text.
    private var failureTolerance: String {
        let (losses, zones) = (survivableLosses, zones)
        if losses == 0 {
            let critical = critical
            return critical.count == living.count
                ? "no node may fail" : "any 1 node except \(Self.list(critical)) may fail"
        }
        return !zones.isEmpty && zones.allSatisfy { survives(loss: $0) }
            ? "any 1 of \(zones.count) zones may fail" : "any \(losses) of \(living.count) nodes may fail"
    }

    /// Describes a planned change in progress.
    private var plan: String? {
        let there = members.filter(\.isLiving)
        if let member = there.first(where: { $0.lifecycle == .draining }) {
            return "\(member.name) is draining" + (member.drain.map { ": " + $0 } ?? "")
        }
        if let least = absent.compactMap(\.expectedMilliseconds).min() {
            let names = Self.list(absent.filter { $0.expectedMilliseconds != nil })
            return "\(names) stopped, restart expected; re-replication starts in \(least / 1000) s"
        }
        if let member = there.first(where: \.isStopping) {
            return "\(member.name) is stopping and handing off its slices"
        }
        if let member = there.first(where: { $0.lifecycle == .joining }) {
            return "\(member.name) is joining and resyncing its slices"
        }
        if let settingsBeingAdopted { return "the cluster is adopting \(settingsBeingAdopted)" }
        return isYoung ? "the cluster is starting" : nil
    }

    /// The recommended action for `trouble`.
    var recall: String? {
        if let sickness { return sickness.remedy }
        if missing.contains(where: \.isCutOff) {
            let names = Self.list(missing.filter(\.isCutOff))
            return Self.connectionRemedy(names)
        }
        if missing.isEmpty { return diskFailure == nil ? severeDelay?.remedy : diskRemedy }
        let names = Self.list(missing)
        guard hasLease, let down = missing.first(where: { !$0.isNotYetDown }) else {
            return "check that henge runs on \(names), and that the cluster port is open"
        }
        return "restart \(names), or run 'henge forget \(down.name)' if it will not return"
    }

    private func changing(_ sentence: String) -> ClusterHealth {
        ClusterHealth(
            level: .changing,
            sentence: sentence,
            reason: trouble,
            advice: recall,
            failureTolerance: failureTolerance
        )
    }

    private var atRisk: ClusterHealth {
        func risk(_ sentence: String, _ advice: String) -> ClusterHealth {
            ClusterHealth(
                level: .atRisk,
                sentence: sentence,
                reason: trouble,
                advice: recall ?? advice,
                failureTolerance: failureTolerance
            )
        }
        if members.count(where: { !$0.isWitness }) == 1 {
            let advice =
                isFromInit
                ? "run 'sudo henge setup node.bundle' on another machine, after 'henge init HOST' if it is a new one"
                : "run 'henge serve --seeds ADDRESS' on another machine"
            return risk("no replicas: start a second node", advice)
        }
        if replicas == 0 {
            return risk("no replicas: any node failure loses items", "set cluster.replicas to 1 on all nodes")
        }
        let voters = members.filter(isReliableVoter)
        let lacksVotes = !mayGoOnAlone && (voters.count - 1) * 2 <= votes
        let loss =
            lacksVotes && voters.count < living.count ? "a failure of \(Self.list(voters, "or"))" : "one more failure"
        let left =
            absent.isEmpty ? "" : "\(living.count) of \(members.count) nodes left: "
        guard lacksVotes else {
            return risk(
                left + loss + " would lose items",
                "run 'henge status --wait' to wait until all replicas are in sync"
            )
        }
        return risk(
            left + loss + " would lose quorum and stop the cluster",
            living.count < 3
                ? "add a node or a witness (--witness), or accept a split brain with cluster.partition = \"available\""
                : diskRemedy ?? "stop no node until the cluster has added voters, which it does by itself"
        )
    }

    /// A missing connection does not show whether the process or the network is at fault.
    static func connectionRemedy(_ names: String) -> String {
        "check that henge runs on \(names); if so, open the cluster port (TCP, both directions) between this node and \(names)"
    }

    static func silence(of members: [Member]) -> String? {
        members.isEmpty ? nil : "\(list(members)) \(members.count == 1 ? "is" : "are") unreachable"
    }

    /// `n1, n2 and n3`. A long list is truncated.
    static func list(_ members: [Member], _ word: String = "and") -> String { list(names: members.map(\.name), word) }

    static func list(names: [String], _ word: String = "and") -> String {
        var names = names.sorted()
        if names.count > 5 { names = names.prefix(4) + ["\(names.count - 4) more"] }
        guard let last = names.last, names.count > 1 else { return names.first ?? "no node" }
        return names.dropLast().joined(separator: ", ") + " \(word) \(last)"
    }
}

extension ClusterCondition.Member {
    init(_ record: MemberRecord, isVoter: Bool) {
        self.init(
            name: record.name,
            zone: record.zone,
            lifecycle: record.lifecycle,
            isLiving: record.isLiving,
            isWitness: record.isWitness,
            isVoter: isVoter
        )
    }
}
