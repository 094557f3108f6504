package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

extension ControlPlane {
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
    package func condition(now: Now, gaveUpAt: Instant? = nil) -> ClusterCondition {
        let voters = log.weakestVoters
        var condition = ClusterCondition(members: [], votes: voters.count)
        condition.hasLease = hasQuorum(now: now.instant)
        var places: [NodeSlot: Int] = [:]
        var isThere = [Bool](repeating: false, count: peers.count)
        var lostAt: Instant?
        for (index, record) in presentMembers {
            let peer = peers[index]
            var member = ClusterCondition.Member(
                record,
                isVoter: voters.contains(record.id) && !peer.report.hasDiskFailed
            )
            member.isLiving = answers(index, record, hasLease: condition.hasLease, now.instant)
            member.isStopping = index == PeerTable.ownIndex ? lifecycle.isStopping : peer.isStopping
            member.hasDiskFailed = peer.report.hasDiskFailed
            member.drain = drains.running(of: record.name)?.progress
            member.syncMilliseconds = Int(peer.report.syncMilliseconds)
            member.isConnected = index == PeerTable.ownIndex || peer.isControlConnected
            member.differingGroups = differingGroups(index, record)
            member.hasGatewayTimeouts = peer.report.diagnostics?.hasGatewayTimeouts ?? false
            member.problems = peer.report.diagnostics?.problems ?? []
            member.isShortOfDescriptors = peer.report.diagnostics?.isShortOfDescriptors ?? false
            member.diskTier = peer.report.diskTier
            member.capacity = ClusterCondition.Capacity(
                bytes: UInt64(record.memoryBytes) &+ UInt64(peer.report.diskTier?.sizeBytes ?? 0),
                usedBytes: peer.report.storedBytes,
                slices: peer.report.storedSlices
            )
            member.isStuckJoining =
                record.lifecycle == .joining && !member.isStopping && peer.report.storedSlices == 0
                && now.instant.milliseconds(since: peers.changedAt) >= Self.joinMilliseconds
            if member.isLiving {
                isThere[index] = true
                condition.unsettled += Int(peer.report.primaries) - Int(min(peer.report.primaries, peer.report.settled))
                if let slot = log.table.slot(of: peer.nodeGeneration) { places[slot] = condition.members.count }
            } else {
                // Gossip is about to report that the member has left.
                if peer.report.drain?.state == .done { continue }
                member.isCutOff = record.liveness == .alive && !log.table.hasEnded(peer.nodeGeneration)
                member.isNotYetDown = record.isLiving
                member.expectedMilliseconds = expectedMilliseconds(index, now.instant)
                if let since = peer.disconnectedSince ?? peer.downSince { lostAt = max(lostAt ?? since, since) }
            }
            condition.members.append(member)
        }
        var known: Set<SlotSet> = []
        // A small cluster has only a few placements, and comparing with those is much faster than hashing.
        var first: [SlotSet] = []
        for slice in 0..<Slice.count {
            let inSync = log.table[slice].inSync
            guard !first.contains(inSync), known.insert(inSync).inserted else { continue }
            if first.count < 6 { first.append(inSync) }
            condition.placements.append(Set(inSync.compactMap { places[$0] }))
        }
        condition.placements.removeAll(where: \.isEmpty)
        condition.withoutPrimary = publisher.sliceCount { !isThere[$0] }
        condition.unheldMilliseconds = now.instant.milliseconds(since: lostAt ?? now.instant)
        condition.failsRequests =
            gaveUpAt.map { now.instant.milliseconds(since: $0) < Self.failureMilliseconds } ?? false
        condition.replicas = replicas
        condition.impairments = impairments(now: now.instant)
        condition.slowMembers = SlowMembers(membership, impairments: condition.impairments)
        condition.starvation = pauses.starvation(now: now.instant)
        let delay = configuration.changeable.rereplicationDelayMilliseconds
        condition.evictionWarning = forecast?.warning(ring, peers, delayMilliseconds: delay, now: now.instant)
        let differences = settingsDifferences.filter { !profiles.lagsBehindFinalization($0.settings, now: now.instant) }
        condition.settingsWarnings = differences.map {
            """
            \($0.name) is configured with \($0.settings.text), but the cluster uses \(profiles.settings.text): set the \
            same values on all nodes, then run 'henge reload' on each changed node
            """
        }
        condition.strangers = membership.strangers(now: now.instant)
        condition.hasReservations = !profiles.settings.reservations.isEmpty
        condition.settingsBeingAdopted = settingsBeingAdopted(now: now.instant)?.text
        if condition.unserved > 0 { condition.awaitedSlices = awaitedSlices(now: now.instant) }
        condition.quorumTrouble = quorumTrouble(now: now.instant)
        condition.mayGoOnAlone = !isSafe
        if case .seeking(let seeking) = membership.phase { condition.seeking = seeking.text }
        condition.mayForceBootstrap = outcomeOfForming(now: now) == .accepted
        if lifecycle.isInFarewell { condition.isEnding = true }
        let grace = condition.unserved > 0 ? Self.startMilliseconds : Self.youthMilliseconds
        condition.isYoung = !lifecycle.hadReplicas && now.instant.milliseconds(since: startedAt) < grace
        if !lifecycle.hadReplicas, !lifecycle.isStopping, !membership.ownRecord.isWitness,
            let since = lifecycle.replicasAwaitedSince
        {
            condition.awaitsReplicas = now.instant.milliseconds(since: since) >= Self.startMilliseconds
        }
        return condition
    }

    /// Whether a member is available to this node's clients. Gossip takes seconds to mark one down while clients
    /// already wait; the connection state and the cluster log show it sooner.
    private func answers(_ index: Int, _ record: MemberRecord, hasLease: Bool, _ now: Instant) -> Bool {
        if index == PeerTable.ownIndex { return true }
        guard hasLease ? record.isLiving : record.liveness == .alive else { return false }
        // If other members have faults too, they may neither confirm the suspicion nor fence the member.
        if now.milliseconds(since: peers[index].suspectSince ?? now) >= membership.suspicionMilliseconds {
            return false
        }
        return record.lifecycle == .joining
            || (peers[index].isControlConnected && !log.table.hasEnded(peers[index].nodeGeneration))
    }

    /// The time left to wait for a member that announced its stop; nil if it is not awaited.
    func expectedMilliseconds(_ index: Int, _ now: Instant) -> UInt64? {
        let waited = now.milliseconds(since: peers[index].downSince ?? now)
        let delay = configuration.changeable.rereplicationDelayMilliseconds
        return peers[index].isStopping && waited < delay ? delay - waited : nil
    }
}
