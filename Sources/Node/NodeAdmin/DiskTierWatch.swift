import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Logging
import NodeRuntime
import PeerProtocol
import Reactor

/// Reports a node's disk tier to the control plane, and logs when its problems begin and end.
struct DiskTierWatch {
    private static let interval = Duration.seconds(1)

    let node: Node
    let sharesDeviceWithLog: Bool
    let logger: Logger

    /// Runs until it is cancelled.
    func run() async {
        guard let first = measure() else { return }
        var tracker = DiskProblemTracker(first: first.sample)
        var logged: Set<DiskTierReport.Problem> = []
        while !Task.isCancelled, case (var report, let sample)? = measure() {
            report.problems = tracker.note(sample, now: SystemClock.monotonic())
            node.note(diskTier: report)
            for problem in DiskTierReport.Problem.allCases {
                if report.problems.contains(problem) {
                    if logged.insert(problem).inserted { logger.warning(Self.messages(problem).began) }
                } else if logged.remove(problem) != nil {
                    logger.notice(Self.messages(problem).ended)
                }
            }
            try? await Task.sleep(for: Self.interval)
        }
    }

    /// Nil without a disk tier.
    private func measure() -> (report: DiskTierReport, sample: DiskProblemTracker.Sample)? {
        guard let disk = node.shared.diskFacts(), let io = node.shared.diskIO,
            let store = node.shared.shards?.storeStatistics()
        else { return nil }
        var report = DiskTierReport(sizeBytes: disk.log.sizeBytes)
        report.state =
            switch disk.log.state {
            case .waiting: .waiting
            case .working: .working
            case .stalled: .stalled
            case .failing: .failing
            }
        (report.usedBytes, report.liveBytes) = (disk.log.usedBytes, disk.log.liveBytes)
        (report.items, report.itemBytesMin) = (store.diskItems, disk.configuration.itemBytesMin)
        if sharesDeviceWithLog { report.limitations.insert(.sharesDeviceWithLog) }
        if !io.isDirect { report.limitations.insert(.lacksDirectIO) }
        if !io.usesAIO { report.limitations.insert(.lacksAIO) }
        var sample = DiskProblemTracker.Sample(state: report.state)
        (sample.writeErrors, sample.budgetRefusals) = (disk.log.writeErrors, disk.log.budgetRefusals)
        sample.unreadable = store.unreadableItems + disk.log.lostRegions + io.readErrors
        sample.lateReads = disk.readTimeouts
        (sample.fullIndexRegions, sample.isIndexFull) = (disk.log.fullIndexRegions, disk.log.isIndexFull)
        return (report, sample)
    }

    private static func messages(_ problem: DiskTierReport.Problem) -> (began: Logger.Message, ended: Logger.Message) {
        switch problem {
        case .failedWrites:
            (
                "writes to the disk tier fail, so items lose their copy here: free space or replace the disk",
                "writes to the disk tier succeed again"
            )
        case .stalledWrites:
            (
                "the disk tier has stalled, so items lose their copy here: check the disk and its other users",
                "the disk tier no longer stalls"
            )
        case .unreadableRecords:
            (
                "the disk tier has unreadable records: check the disk and what changes the file",
                "the disk tier has had no unreadable record for a minute"
            )
        case .slowReads:
            (
                "reads from the disk tier take too long, which causes misses: check the disk or raise disk.read-timeout",
                "reads from the disk tier have been in time for a minute"
            )
        case .exhaustedBudget:
            (
                "the disk tier is low on its write budget, so items are evicted instead: raise disk.write-budget",
                "the disk tier has been within its write budget for a minute"
            )
        case .fullIndex:
            (
                "the index of the disk tier is full, so items are evicted although the disk has room: raise store.memory",
                "the index of the disk tier has room again"
            )
        }
    }
}
