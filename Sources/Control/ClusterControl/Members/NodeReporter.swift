import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol

/// Builds the report that this node sends to the other members. It keeps the problems that the shell has noticed, so that
/// `status` can warn of them at any node.
struct NodeReporter: Sendable {
    /// For this long `status` warns of a gateway's timeouts. A client that repeats its request has the next one by
    /// then.
    private static let gatewayTimeoutMilliseconds: UInt64 = 10_000

    /// The digests of the settings that should be equal on all nodes.
    private(set) var commonDigests: [UInt16]?
    /// When a gateway last reported timeouts to this node.
    private var gatewayTimeoutsAt: Instant?
    private var problems: RequestProblems = []
    /// Whether this node's limit on open files is too low.
    private var isShortOfDescriptors = false

    init(_ settings: ChangeableSettings) { adopt(settings) }

    mutating func adopt(_ settings: ChangeableSettings) { commonDigests = CommonSettings.digests(of: settings) }

    mutating func noteGatewayTimeouts(now: Instant) { gatewayTimeoutsAt = now }

    mutating func note(problems: RequestProblems) { self.problems = problems }

    mutating func noteDescriptors(areShort: Bool) { isShortOfDescriptors = areShort }

    /// - Parameter runningTime: see `OwnPauses.runningTime`.
    func report(
        _ cluster: borrowing ClusterState,
        _ summary: ShardSummary,
        hold: UpgradeHold,
        drain: DrainTask?,
        runningTime: Instant
    ) -> NodeReport {
        let census = summary.census
        var report = NodeReport()
        report.primaries = UInt32(census.primaries)
        report.storedSlices = UInt32(census.storedSlices)
        report.settled = UInt32(census.settled)
        report.moving = UInt32(census.moving)
        report.underReplicated = UInt32(census.underReplicated)
        report.items = UInt64(summary.items)
        report.bytes = UInt64(summary.bytes)
        report.hasDiskFailed = cluster.log.hasStorageFailed
        report.settings = cluster.ownSettings
        report.relaying = cluster.peers.relaying
        report.hold = hold
        report.itemBytesMax = UInt32(cluster.configuration.itemBytesMax)
        report.syncMilliseconds = UInt16(clamping: cluster.localLog.syncs.milliseconds(at: runningTime))
        report.diagnostics = diagnostics(cluster, now: cluster.clock.wall.instant)
        report.diagnostics?.blockedWrites = summary.blockedWrites
        report.diskTier = cluster.peers.diskTier
        report.readsReplicas = cluster.configuration.replication.reads == .nearest
        if let drain {
            report.drainTotal = UInt32(drain.total)
            report.drainLeft = UInt32(drain.left)
            report.sentBytes = drain.movedBytes
            report.drain = drain.stamp
            report.blocked = drain.blocked
        }
        return report
    }

    private func diagnostics(_ cluster: borrowing ClusterState, now: Instant) -> NodeDiagnostics? {
        guard let digests = commonDigests else { return nil }
        var diagnostics = NodeDiagnostics()
        diagnostics.digests = digests
        diagnostics.followedDigest = cluster.profiles.digest
        diagnostics.savedSliceWaitSeconds = UInt32(clamping: cluster.savedSliceWaitSeconds(now: now))
        diagnostics.hasGatewayTimeouts =
            gatewayTimeoutsAt.map { now.milliseconds(since: $0) < Self.gatewayTimeoutMilliseconds } ?? false
        diagnostics.problems = problems
        diagnostics.clockLeadSign = Int8(cluster.clock.wallLeadMilliseconds.signum())
        diagnostics.isShortOfDescriptors = isShortOfDescriptors
        return diagnostics
    }
}
