import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol

// The report that this node sends to its peers.

extension ControlPlane {
    /// Sends this node's report to all peers if it has changed.
    mutating func tellNews(_ turn: inout Turn) {
        refreshReport()
        guard peers.takeReportChange() else { return }
        let pace = log.pace
        peers.noteReported(pace, now: turn.context.now.instant)
        for index in peers.others { tellReport(to: index, &turn) }
    }

    /// The same at the cluster's pace. A drain is exempt, because an operator follows its progress.
    mutating func reportIfDue(_ turn: inout Turn) {
        if log.pace.isLarge, !drains.isRunning {
            refreshReport()
            guard peers.mayReport(log.pace, now: turn.context.now.instant) else { return }
        }
        tellNews(&turn)
    }

    /// Reports the end of a rebalance at once, because restarts and `status --wait` wait for it.
    mutating func reportIfSettled(_ turn: inout Turn) {
        let census = replication.summary.census
        if peers.hasReportedUnsettled, census.settled == census.primaries { reportIfDue(&turn) }
    }

    func tellReport(to index: Int, _ turn: inout Turn) {
        guard peers[index].isControlConnected, !peers[index].isGone else { return }
        turn.send(.report(peers.own.report), to: PeerNumber(UInt32(index)))
    }

    /// Renews what this node tells the others about itself.
    mutating func refreshReport() {
        let (summary, census) = (replication.summary, replication.summary.census)
        var report = NodeReport()
        report.primaries = UInt32(census.primaries)
        report.storedSlices = UInt32(census.storedSlices)
        report.settled = UInt32(census.settled)
        report.moving = UInt32(census.moving)
        report.underReplicated = UInt32(census.underReplicated)
        report.items = UInt64(summary.items)
        report.bytes = UInt64(summary.bytes)
        report.hasDiskFailed = log.hasStorageFailed
        report.settings = ownSettings
        report.relaying = peers.relaying
        report.hold = recovery.memory.hold
        report.itemBytesMax = UInt32(configuration.itemBytesMax)
        report.syncMilliseconds = UInt16(clamping: localLog.syncs.milliseconds(at: pauses.runningTime))
        report.diagnostics = diagnostics(now: clock.wall.instant)
        report.diskTier = peers.diskTier
        report.readsReplicas = configuration.replication.reads == .nearest
        if let drain = drains.own {
            report.drainTotal = UInt32(drain.total)
            report.drainLeft = UInt32(drain.left)
            report.sentBytes = drain.movedBytes
            report.drain = drain.stamp
            report.blocked = drain.blocked
        }
        peers.note(report, of: PeerTable.ownIndex)
    }
}
