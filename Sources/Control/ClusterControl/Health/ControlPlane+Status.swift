import CacheNode
package import ClusterCore
import ClusterLog
import HashRing
import Membership
import PeerProtocol
import Raft
import SliceTable

// What `status` and other admin requests show of the cluster.

extension ControlPlane {
    /// Where a key lives, as far as this node knows. `key` is as nodes know it (`StoredKey`).
    package func placement(of key: [UInt8]) -> KeyPlacement { KeyPlacement(key, log.table, publisher, peers, ring) }

    /// The members, sorted by name.
    package mutating func memberViews(_ now: Now) -> [MemberView] {
        refreshReport()
        let sick = sickMembers(now: now.instant)
        let members = presentMembers.map { index, record in
            let number = PeerNumber(UInt32(index))
            let share = ring.share(of: number)
            return MemberView(
                record: record,
                report: peers[index].report,
                number: number,
                isOwn: number == Self.own,
                desiredPrimaries: share.primaries,
                desiredSlices: share.ownedSlices,
                isExpectedBack: !record.isLiving && expectedMilliseconds(index, now.instant) != nil,
                lateCount: peers[index].lateCount,
                roundTripMicroseconds: membership.roundTrips(to: record.id)?.microseconds,
                sickness: sick.first { $0.id == record.id }
            )
        }
        return members.map { $0.corrected(by: log.table) }.sorted { $0.record.name < $1.record.name }
    }

    /// The cluster as this node knows it.
    package mutating func snapshot(now: Now) -> ClusterSnapshot {
        let members = memberViews(now)
        var totals = (settled: 0, moving: 0, underReplicated: 0)
        for member in members where member.isOwn || member.record.isLiving {
            totals.settled += Int(member.report.settled)
            totals.moving += Int(member.report.moving)
            totals.underReplicated += Int(member.report.underReplicated)
        }
        let unavailable = publisher.sliceCount { peers.isAway($0) }
        var reasons: [String] = []
        let withoutPrimary = "\(unavailable) slices have no primary"
        if case .seeking(let seeking) = membership.phase {
            reasons.append(seeking.text)
        } else {
            switch membership.ownRecord.lifecycle {
            case .joining: reasons.append("joining: resyncing slices")
            case .draining: reasons.append("draining")
            case .left: reasons.append("left")
            case .up: break
            }
            if !hasQuorum(now: now.instant) { reasons.append("no serving lease: no quorum") }
            if isQuarantined { reasons.append("quarantined") }
            if unavailable > 0 { reasons.append(withoutPrimary) }
            if reasons.isEmpty, !lifecycle.hadReplicas { reasons.append("replicas are resyncing") }
        }
        if lifecycle.isStopping || lifecycle.isAnnouncing {
            reasons.append(lifecycle.isRestarting ? "restarting" : "stopping")
        }
        // Load balancers must not notice a hot restart.
        let isBetweenPrograms =
            lifecycle.isRestarting || (lifecycle.isSuccessor && lifecycle.isStarting && isSuccessorWell(now: now))
        var outcomes = outcome
        outcomes.ringChanges = ring.changes
        outcomes.ringChangesCoalesced = ring.coalesced
        return ClusterSnapshot(
            ringHash: ring.hash,
            ringSize: ring.members.count,
            settled: totals.settled,
            moving: totals.moving,
            underReplicated: totals.underReplicated,
            unavailable: unavailable,
            members: members,
            drains: drains.all,
            ownDrain: drains.own,
            clusterID: clusterID,
            upgrade: upgradeView(now: now.instant),
            replicas: replicas,
            partition: partition,
            fenceDelayMilliseconds: profiles.settings.fenceDelayMilliseconds,
            cacheAside: profiles.settings.cacheAside,
            settingsDifferences: settingsDifferences,
            lastOutage: log.table.outages.last,
            isSafe: isSafe,
            hasLease: leaseUntil > now.instant,
            voters: log.appliedVoters.all.map { name(of: $0) }.sorted(),
            logLeader: log.leader.map { name(of: $0) },
            logIndex: log.appliedIndex,
            phase: membership.phase,
            lifecycle: membership.ownRecord.lifecycle,
            isReady: reasons.isEmpty,
            notReadyBecause: reasons,
            takesClients: reasons.isEmpty || (isBetweenPrograms && !isQuarantined)
                || (lifecycle.hadReplicas && reasons == [withoutPrimary]),
            outcomes: outcomes,
            rebalancePause: ring.rebalancePause.engagement,
            rebalancePauseLeftMilliseconds: ring.rebalancePause.engagement?.until?.milliseconds(since: now.instant),
            membership: membership.statistics,
            streamedCount: membership.streamedCount,
            journal: journal,
            keyRing: keyRingView()
        )
    }

    /// Whether the successor of a hot restart has rejoined, or has not had the time yet.
    private func isSuccessorWell(now: Now) -> Bool {
        hasQuorum(now: now.instant) || now.instant.milliseconds(since: startedAt) < ClientPort.queueMilliseconds
    }

    func name(of id: NodeID) -> String { membership.record(of: id)?.name ?? id.description }
}
