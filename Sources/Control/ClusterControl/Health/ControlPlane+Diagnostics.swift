package import ClusterCore
import ClusterLog
import Membership
package import PeerProtocol
import Raft
import SliceTable

// The problems that nodes report to each other, so that `status` can warn of them at any node.

extension ControlPlane {
    /// For this long `status` warns of a gateway's timeouts. A client that repeats its request has the next one by
    /// then.
    private static let gatewayTimeoutMilliseconds: UInt64 = 10_000

    /// A gateway reports that requests of its clients have timed out.
    package mutating func noteGatewayTimeouts(now: Instant) { peers.noteGatewayTimeouts(now: now) }

    package mutating func note(problems: RequestProblems) { peers.note(problems: problems) }

    package mutating func noteDescriptors(areShort: Bool) { peers.noteDescriptors(areShort: areShort) }

    package mutating func note(diskTier: DiskTierReport) { peers.note(diskTier: diskTier) }

    func diagnostics(now: Instant) -> NodeDiagnostics? {
        guard let digests = commonDigests else { return nil }
        var diagnostics = NodeDiagnostics()
        diagnostics.digests = digests
        diagnostics.followedDigest = CommonSettings.digest(of: profiles.settings.text)
        diagnostics.savedSliceWaitSeconds = UInt32(clamping: savedSliceWaitSeconds(now: now))
        diagnostics.hasGatewayTimeouts =
            peers.gatewayTimeoutsAt.map { now.milliseconds(since: $0) < Self.gatewayTimeoutMilliseconds } ?? false
        diagnostics.problems = peers.problems
        diagnostics.isShortOfDescriptors = peers.isShortOfDescriptors
        return diagnostics
    }

    /// The groups in which a member's files and settings differ from this node's; none if it has not reported them.
    func differingGroups(_ index: Int, _ record: MemberRecord) -> [CommonSettings.Group] {
        guard index != PeerTable.ownIndex, let ours = commonDigests,
            let theirs = peers[index].report.diagnostics?.digests
        else { return [] }
        let hasWitness = record.isWitness || membership.ownRecord.isWitness
        return CommonSettings.Group.allCases.filter {
            ours[$0.rawValue] != theirs[$0.rawValue] && ($0.concernsWitnesses || !hasWitness)
        }
    }

    private func savedSliceWaitSeconds(now: Instant) -> Int {
        Int((log.savedSlices.remainingMilliseconds(now: now) + 999) / 1000)
    }

    /// The absent nodes whose saved stores the cluster waits for; nil if there are none.
    func awaitedSlices(now: Instant) -> ClusterCondition.AwaitedSlices? {
        var seconds = savedSliceWaitSeconds(now: now)
        var nodes: Set<NodeID> = []
        if hasQuorum(now: now) {
            // The leader's wait decides, and it began at the leader's start.
            let leader = presentMembers.first { $0.record.id == log.leader && $0.index != PeerTable.ownIndex }
            if let reported = leader.flatMap({ peers[$0.index].report.diagnostics }) {
                seconds = Int(reported.savedSliceWaitSeconds)
            }
            guard seconds > 0 else { return nil }
            for slice in 0..<Slice.count where log.table[slice].inSync.isEmpty {
                if let slot = log.table[slice].primary { nodes.insert(log.table.nodeGeneration(in: slot).node) }
            }
        } else if seconds > 0, !isSafe {
            nodes = Set(log.appliedVoters.all)
        }
        let absent = nodes.filter { !log.savedSlices.hasSeen($0) && membership.record(of: $0)?.isLiving != true }
        if absent.isEmpty { return nil }
        let names = absent.map { node in recovery.membersAtStart.first { $0.id == node }?.label ?? name(of: node) }
        return ClusterCondition.AwaitedSlices(names: names.sorted(), seconds: seconds)
    }
}
