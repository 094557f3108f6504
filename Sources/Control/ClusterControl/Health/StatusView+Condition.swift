import Accounts
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

extension StatusView {
    /// A cluster or node that is younger than this may still be starting up.
    private static let youthMilliseconds: UInt64 = 10_000
    /// A node that has started and does not serve is reported as starting for this long, and as an outage after that.
    private static let startMilliseconds: UInt64 = 5000
    /// A member that is joining and has no slice this long after the last change of membership is stuck.
    private static let joinMilliseconds: UInt64 = 10_000
    /// How long a failed request affects the health. If the fault persists, the client's next one fails by then.
    private static let failureMilliseconds: UInt64 = 5000

    /// Collects this node's inputs for the health report. Scans all slices.
    ///
    /// - Parameter gaveUpAt: when a worker last gave up a client's request.
    func condition(_ cluster: borrowing ClusterState, now: Now, gaveUpAt: Instant?) -> ClusterCondition {
        let voters = cluster.log.weakestVoters
        var condition = ClusterCondition(members: [], votes: voters.count)
        condition.hasLease = cluster.hasQuorum(now: now.instant)
        var places: [NodeSlot: Int] = [:]
        var isThere = [Bool](repeating: false, count: cluster.peers.count)
        var lostAt: Instant?
        for (index, record) in cluster.presentMembers {
            let peer = cluster.peers[index]
            var member = ClusterCondition.Member(
                record,
                isVoter: voters.contains(record.id) && !peer.report.hasDiskFailed
            )
            member.isLiving = answers(index, record, cluster, hasLease: condition.hasLease, now.instant)
            member.isStopping = index == PeerTable.ownIndex ? lifecycle.isStopping : peer.isStopping
            member.hasDiskFailed = peer.report.hasDiskFailed
            member.drain = drains.running(of: record.name)?.progress
            member.syncMilliseconds = Int(peer.report.syncMilliseconds)
            member.isConnected = index == PeerTable.ownIndex || peer.isControlConnected
            member.differingGroups = differingGroups(index, record, cluster)
            member.hasGatewayTimeouts = peer.report.diagnostics?.hasGatewayTimeouts ?? false
            member.problems = peer.report.diagnostics?.problems ?? []
            member.clockLeadSign = peer.report.diagnostics?.clockLeadSign ?? 0
            member.isShortOfDescriptors = peer.report.diagnostics?.isShortOfDescriptors ?? false
            member.diskTier = peer.report.diskTier
            member.capacity = ClusterCondition.Capacity(
                bytes: UInt64(record.memoryBytes) &+ UInt64(peer.report.diskTier?.sizeBytes ?? 0),
                usedBytes: peer.report.storedBytes,
                slices: peer.report.storedSlices
            )
            member.isStuckJoining =
                record.lifecycle == .joining && !member.isStopping && peer.report.storedSlices == 0
                && now.instant.milliseconds(since: cluster.peers.changedAt) >= Self.joinMilliseconds
            if member.isLiving {
                isThere[index] = true
                condition.unsettled += Int(peer.report.primaries) - Int(min(peer.report.primaries, peer.report.settled))
                if let slot = cluster.log.table.slot(of: peer.nodeGeneration) { places[slot] = condition.members.count }
                if let blocked = blockedPrimary(index, record, cluster) { condition.blockedPrimaries.append(blocked) }
            } else {
                // Gossip is about to report that the member has left.
                if peer.report.drain?.state == .done { continue }
                member.isCutOff = record.liveness == .alive && !cluster.log.table.hasEnded(peer.nodeGeneration)
                member.isNotYetDown = record.isLiving
                member.expectedMilliseconds = expectedMilliseconds(index, cluster, now.instant)
                if let since = peer.disconnectedSince ?? peer.downSince { lostAt = max(lostAt ?? since, since) }
            }
            condition.members.append(member)
        }
        var known: Set<SlotSet> = []
        // A small cluster has only a few placements, and comparing with those is much faster than hashing.
        var first: [SlotSet] = []
        let table = cluster.log.table
        for slice in 0..<Slice.count {
            let inSync = table[slice].inSync
            guard !first.contains(inSync), known.insert(inSync).inserted else { continue }
            if first.count < 6 { first.append(inSync) }
            condition.placements.append(Set(inSync.compactMap { places[$0] }))
        }
        condition.placements.removeAll(where: \.isEmpty)
        condition.withoutPrimary = publisher.sliceCount { !isThere[$0] }
        condition.unheldMilliseconds = now.instant.milliseconds(since: lostAt ?? now.instant)
        condition.failsRequests =
            gaveUpAt.map { now.instant.milliseconds(since: $0) < Self.failureMilliseconds } ?? false
        condition.replicas = cluster.replicas
        condition.clockLeadMilliseconds = cluster.clock.wallLeadMilliseconds
        condition.impairments = health.impairments(cluster, now: now.instant)
        condition.slowMembers = SlowMembers(cluster.membership, impairments: condition.impairments)
        condition.starvation = pauses.starvation(now: now.instant)
        condition.evictionWarning = events.forecast?.warning(cluster, now: now.instant)
        condition.settingsWarnings = cluster.settingsDifferences.map {
            """
            \($0.name) is configured with \($0.settings.text), but the cluster uses \(cluster.profiles.settings.text): set the \
            same values on all nodes, then run 'henge reload' on each changed node
            """
        }
        condition.strangers = cluster.membership.strangers(now: now.instant)
        condition.hasReserveSetting = !cluster.profiles.settings.reservations.list.isEmpty
        let reserving = cluster.applications.list.existing.filter { $0.options.permille > 0 }
        condition.reservingApplications = reserving.map { $0.name }
        condition.isFromInit = cluster.configuration.changeable.access.isFromInit
        condition.settingsBeingAdopted = settingsBeingAdopted(cluster, now: now.instant)?.text
        if condition.unserved > 0 { condition.awaitedSlices = awaitedSlices(cluster, now: now.instant) }
        condition.quorumTrouble = quorumTrouble(cluster, now: now.instant)
        if !condition.hasLease {
            condition.unlistedVoters = UnlistedVoters(cluster, memory: recovery.memory, now: now.instant)
        }
        condition.mayGoOnAlone = !cluster.isSafe
        if case .seeking(let seeking) = cluster.membership.phase { condition.seeking = seeking.text }
        condition.mayForceBootstrap = AdminChecks.outcomeOfForming(cluster, now: now) == .accepted
        if lifecycle.isInFarewell { condition.isEnding = true }
        let grace = condition.unserved > 0 ? Self.startMilliseconds : Self.youthMilliseconds
        condition.isYoung = !lifecycle.hadReplicas && now.instant.milliseconds(since: startedAt) < grace
        if !lifecycle.hadReplicas, !lifecycle.isStopping, !cluster.membership.ownRecord.isWitness,
            let since = lifecycle.replicasAwaitedSince
        {
            condition.awaitsReplicas = now.instant.milliseconds(since: since) >= Self.startMilliseconds
        }
        return condition
    }

    /// Whether a member is available to this node's clients. Gossip takes seconds to mark one down while clients
    /// already wait; the connection state and the cluster log show it sooner.
    private func answers(
        _ index: Int,
        _ record: MemberRecord,
        _ cluster: borrowing ClusterState,
        hasLease: Bool,
        _ now: Instant
    ) -> Bool {
        if index == PeerTable.ownIndex { return true }
        guard hasLease ? record.isLiving : record.liveness == .alive else { return false }
        // If other members have faults too, they may neither confirm the suspicion nor fence the member.
        if now.milliseconds(since: cluster.peers[index].suspectSince ?? now) >= cluster.membership.suspicionMilliseconds
        {
            return false
        }
        return record.lifecycle == .joining
            || (cluster.peers[index].isControlConnected
                && !cluster.log.table.hasEnded(cluster.peers[index].nodeGeneration))
    }

    /// Nil if all of the member's slices take writes, or if the log has ended the replica that they wait for.
    private func blockedPrimary(
        _ index: Int,
        _ record: MemberRecord,
        _ cluster: borrowing ClusterState
    ) -> ClusterCondition.BlockedPrimary? {
        guard let blocked = cluster.peers[index].report.diagnostics?.blockedWrites else { return nil }
        let table = cluster.log.table
        for (other, replica) in cluster.presentMembers
        where table.slot(of: cluster.peers[other].nodeGeneration) == blocked.replicaSlot {
            return ClusterCondition.BlockedPrimary(
                name: record.name,
                slices: Int(blocked.slices),
                replica: replica.name
            )
        }
        return nil
    }

    /// The time left to wait for a member that announced its stop; nil if it is not awaited.
    func expectedMilliseconds(_ index: Int, _ cluster: borrowing ClusterState, _ now: Instant) -> UInt64? {
        let waited = now.milliseconds(since: cluster.peers[index].downSince ?? now)
        let delay = cluster.configuration.changeable.rereplicationDelayMilliseconds
        return cluster.peers[index].isStopping && waited < delay ? delay - waited : nil
    }

    /// The groups in which a member's files and settings differ from this node's; none if it has not reported them.
    private func differingGroups(
        _ index: Int,
        _ record: MemberRecord,
        _ cluster: borrowing ClusterState
    ) -> [CommonSettings.Group] {
        guard index != PeerTable.ownIndex, let ours = reporter.commonDigests,
            let theirs = cluster.peers[index].report.diagnostics?.digests
        else { return [] }
        let hasWitness = record.isWitness || cluster.membership.ownRecord.isWitness
        return CommonSettings.Group.allCases.filter {
            ours[$0.rawValue] != theirs[$0.rawValue] && ($0.concernsWitnesses || !hasWitness)
        }
    }

    /// The absent nodes whose saved stores the cluster waits for; nil if there are none.
    private func awaitedSlices(_ cluster: borrowing ClusterState, now: Instant) -> ClusterCondition.AwaitedSlices? {
        var seconds = cluster.savedSliceWaitSeconds(now: now)
        var nodes: Set<NodeID> = []
        if cluster.hasQuorum(now: now) {
            // The leader's wait decides, and it began at the leader's start.
            let leader = cluster.presentMembers.first {
                $0.record.id == cluster.log.leader && $0.index != PeerTable.ownIndex
            }
            if let reported = leader.flatMap({ cluster.peers[$0.index].report.diagnostics }) {
                seconds = Int(reported.savedSliceWaitSeconds)
            }
            guard seconds > 0 else { return nil }
            let table = cluster.log.table
            for slice in 0..<Slice.count where table[slice].inSync.isEmpty {
                if let slot = table[slice].primary {
                    nodes.insert(cluster.log.table.nodeGeneration(in: slot).node)
                }
            }
        } else if seconds > 0, !cluster.isSafe {
            nodes = Set(cluster.log.appliedVoters.all)
        }
        let absent = nodes.filter {
            !cluster.log.savedSlices.hasSeen($0) && cluster.membership.record(of: $0)?.isLiving != true
        }
        if absent.isEmpty { return nil }
        let names = absent.map { node in
            recovery.membersAtStart.first { $0.id == node }?.label ?? cluster.name(of: node)
        }
        return ClusterCondition.AwaitedSlices(names: names.sorted(), seconds: seconds)
    }

    /// The settings that all members have, from then until all follow them and have begun to move slices; otherwise nil.
    private func settingsBeingAdopted(_ cluster: borrowing ClusterState, now: Instant) -> ClusterSettings? {
        let (own, members) = (cluster.ownSettings, cluster.presentMembers)
        guard cluster.log.table.profile != nil, cluster.areAgreed(own) else { return nil }
        if own != cluster.profiles.settings { return own }
        guard let adoptedAt = cluster.profiles.adoptedAt,
            now.milliseconds(since: adoptedAt) < ProfileTracker.staleReportMilliseconds
        else {
            return nil
        }
        let (reports, digest) = (members.map { cluster.peers[$0.index].report }, CommonSettings.digest(of: own.text))
        let isFollowed = reports.allSatisfy { $0.diagnostics.map { $0.followedDigest == digest } ?? true }
        let stored = reports.reduce(0) { $0 + Int($1.storedSlices) }
        return isFollowed && stored == Slice.count * min(cluster.replicas + 1, cluster.ring.members.count) ? nil : own
    }

    func quorumTrouble(_ cluster: borrowing ClusterState, now: Instant) -> QuorumTrouble? {
        if let text = cluster.log.unreadable { return .unreadable(text) }
        guard cluster.leaseUntil <= now, cluster.membership.isJoined else { return nil }
        switch cluster.log.obstacle(now: now) {
        case .forked: return .forked
        case .lost: return .recovering
        case .electing: return .electing
        case nil: break
        }
        let outdated = cluster.presentMembers.filter {
            cluster.supportedVersion($0.index).map { $0 < cluster.clusterVersion } ?? false
        }
        if !outdated.isEmpty { return .outdatedPeers(names: outdated.map(\.record.name).sorted()) }
        let silent = cluster.presentMembers.filter { $0.index > 1 && !cluster.peers[$0.index].isControlConnected }.map(
            \.record.name
        )
        let names = Set(recovery.missingMembers(cluster) + silent).sorted()
        return names.isEmpty ? nil : .missing(names: names)
    }
}
