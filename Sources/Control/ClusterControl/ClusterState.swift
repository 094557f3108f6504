import CacheNode
import CacheStore
import ClusterCore
import ClusterLog
import HashRing
import Leases
import Membership
import PeerProtocol
import Raft
import SliceTable

/// What this node knows of the cluster: its members, its log, the desired placement, the time and the node's own lease.
///
/// Only `ControlPlane` changes it. The other parts borrow it as their read-only view, which copies nothing.
package struct ClusterState: ~Copyable {
    private let inPlace = InPlace()
    private(set) var configuration: ControlConfiguration
    /// What this node is configured with at the present cluster version, which may differ from the cluster's settings.
    private(set) var ownSettings: ClusterSettings
    var membership: Membership
    var peers: PeerTable
    var localLog: LocalLog
    var ring: DesiredRing
    var profiles: ProfileTracker
    var clock = ClusterClock()
    var lease = PublishedLease()
    var applications: ApplicationTracker
    var flusher = ConfirmationRound()

    init(
        configuration: ControlConfiguration,
        membership: MembershipConfiguration,
        own: MemberRecord,
        seeds: [HostAndPort],
        remembered: [Endpoint],
        stored: StoredLog,
        memory: ClusterMemory,
        storedVersion: ClusterVersion,
        now: Instant,
        randomSeed: UInt64
    ) {
        var configuration = configuration
        configuration.log.branchMilliseconds = configuration.branchMilliseconds
        configuration.log.newestVersion = configuration.newestVersion
        configuration.log.clusterRules = configuration.rules
        configuration.log.leases.leaseMilliseconds = configuration.replication.leaseMilliseconds
        configuration.log.leases.fenceDelayMilliseconds = configuration.replication.fenceDelayMilliseconds
        self.configuration = configuration
        applications = ApplicationTracker(stored: configuration.storedApplications)
        ring = DesiredRing(
            rebalancePauseMilliseconds: configuration.rebalancePauseMilliseconds,
            rules: membership.rules,
            now: now
        )
        let nodeGeneration = NodeGeneration(node: own.id, generation: own.generation)
        var local = LocalLog(
            nodeGeneration: nodeGeneration,
            stored: stored,
            configuration: configuration.log,
            now: now,
            randomSeed: randomSeed
        )
        if memory.hasUnreportedWrites { local.log.report(written: [0..<Slice.count]) }
        let (profile, voters) = (local.log.newestProfile, local.log.raft.newestVoters.all)
        let clusterID = local.log.table.clusterID ?? memory.clusterID
        localLog = consume local
        let version = max(storedVersion, .oldest)
        let configured = configuration.ownSettings
        ownSettings = configured
        let settings = profile?.settings ?? configured
        profiles = ProfileTracker(storedVersion: storedVersion, settings: settings)
        var own = own
        own.protocolVersion = version.peerProtocol
        var membership = membership
        membership.supportedVersion = configuration.newestVersion
        membership.clusterRules = configuration.rules
        membership.listenMilliseconds = configuration.listenMilliseconds
        membership.wasMember = memory.members != nil || stored.snapshot.index > 0
        membership.clusterID = clusterID
        membership.rememberedIDs = Set((memory.members ?? []).compactMap(\.id))
        membership.hasQuorumAlone = voters == [own.id]
        self.membership = Membership(
            configuration: membership,
            own: own,
            seeds: seeds,
            remembered: remembered,
            now: now,
            randomSeed: randomSeed
        )
        peers = PeerTable(own: own, workers: configuration.workers, now: now)
        applyPartitionPolicy()
        applyAbsenceLimits()
        if configuration.changeable.savesOnStop, configuration.rules.awaitsSavedSlices, memory.members != nil {
            let until = now.advanced(byMilliseconds: configuration.changeable.rereplicationDelayMilliseconds)
            localLog.log.savedSlices = SavedSliceWait(until: until)
        }
    }

    mutating func adopt(_ settings: ChangeableSettings) {
        configuration.changeable = settings
        ownSettings = configuration.ownSettings
        applyAbsenceLimits()
    }

    private mutating func applyAbsenceLimits() {
        let (delay, roomWait) = (configuration.changeable.rereplicationDelayMilliseconds, roomWaitMilliseconds)
        membership.waitForAbsent(milliseconds: delay, forRoom: roomWait)
    }

    /// Takes the cluster's settings. Returns whether they have changed.
    mutating func adopt(_ settings: ClusterSettings, now: Instant) -> Bool {
        guard profiles.adopt(settings, now: now) else { return false }
        applyPartitionPolicy()
        applyAbsenceLimits()
        return true
    }

    mutating func setVersion(_ version: ClusterVersion, _ call: inout ControlCall) {
        profiles.setVersion(version)
        applyAbsenceLimits()
        call.effects.append(.storeVersion(version))
    }

    /// Sends changed reservations to the shards, once the settings are the log's.
    mutating func advanceReservations(_ call: inout ControlCall) {
        if log.table.profile != nil {
            profiles.advanceReservations(applications.list, peers, configuration.rules, &call)
        }
    }

    /// This node's next generation keeps its number, under which the ring names it to the log.
    mutating func beginGeneration(_ generation: UInt64) {
        peers.beginOwnGeneration(generation)
        ring.invalidateDesiredOwners()
    }

    // MARK: - The log

    /// Starts the log that replaces the present one.
    mutating func finishReplacement(randomSeed: UInt64, now: Instant) {
        localLog.finishReplacement(nodeGeneration: peers.own.nodeGeneration, now: now, randomSeed: randomSeed)
        applyPartitionPolicy()
    }

    /// Lets the log fork without a quorum, unless the partition policy forbids that.
    private mutating func applyPartitionPolicy() { localLog.log.mayBranch = !isSafe }

    /// Passes the members and the desired placement to the log. Returns whether they have changed.
    mutating func updateLogMembers(isDeparting: Bool, now: Instant) -> Bool {
        guard membership.isJoined else { return false }
        let members = membership.members.map {
            peers.logMember($0, isDeparting: isDeparting, hasDiskFailed: log.hasStorageFailed)
        }
        let desired = ring.currentDesiredOwners { peers[$0].nodeGeneration }
        localLog.log.note(departed: membership.tombstones.map(\.id))
        guard members != log.members || desired != log.desired else { return false }
        localLog.log.update(members: members, desired: desired, now: now)
        return true
    }

    /// Queues a shard's proposal for the log.
    mutating func note(_ proposal: ServingState.Proposal, of slice: Int, now: Instant) {
        if mayDefer(proposal, of: slice) {
            let pace = log.pace
            localLog.deferred.add(proposal, of: slice, pace, now: now)
        } else {
            localLog.note(proposal, of: slice, now: now)
        }
    }

    /// Whether the proposal adds a replica, or removes a surplus one that works and that the ring no longer wants.
    private func mayDefer(_ proposal: ServingState.Proposal, of slice: Int) -> Bool {
        guard proposal.kind == .drop else { return proposal.kind == .add }
        let (inSync, owners) = (log.table[slice].inSync, ring.owners(of: slice))
        guard !localLog.isBeingReplaced, inSync.contains(proposal.replica), inSync.count > owners.count,
            let number = peers.number(of: log.table.nodeGeneration(in: proposal.replica))
        else { return false }
        return peers.isReachable(Int(number.value)) && !owners.contains(number)
    }

    /// Records a change of the control connection to a member.
    mutating func setControlLane(_ index: Int, isUp: Bool, now: Instant) {
        peers.setControlLane(index, isUp: isUp, now: now)
        if !isUp, isDirect(index) { localLog.log.noteDisconnection(of: peers[index].nodeGeneration.node, now: now) }
    }

    // MARK: - The ring

    /// Advances the rebalance pause, and then updates the ring. Returns an event if the pause has begun or ended.
    mutating func refreshRing(
        _ selection: RingSelection,
        _ memory: ClusterMemory
    ) -> (pauseEvent: MembershipEvent?, change: DesiredRing.Change) {
        let (found, isRemovalDue) = selection.failures(self)
        let event = ring.rebalancePause.advance(
            found: found,
            ringSize: ring.members.count,
            isUnwell: membership.isUnwell,
            isRemovalDue: isRemovalDue,
            windowMilliseconds: 2 * membership.suspicionMilliseconds,
            now: selection.now
        )
        let overdue = roomWaitMilliseconds > 0 ? overdueMembers(now: selection.now).map(\.id) : []
        ring.pairNewcomers(membership, peers, localLog.log.table, memory, overdue: overdue)
        let (members, numbers) = selection.members(self)
        return (event, ring.follow(members, numbers, replicas: replicas, now: selection.now))
    }

    // MARK: - The clock

    /// Takes the time that another node sent with a ping or pong. Returns nil unless that node is a voter.
    mutating func hearTime(_ stamp: ClockStamp, from node: NodeID) -> ClusterClock.Action? {
        let own = peers.own.nodeGeneration.node
        guard log.appliedVoters.contains(node), node != own else { return nil }
        let all = log.appliedVoters.all
        let voters = ClusterClock.Voters(count: all.count, includesSelf: all.contains(own))
        return clock.hear(stamp, from: node, voters: voters, leaseUntil: leaseUntil)
    }
}
