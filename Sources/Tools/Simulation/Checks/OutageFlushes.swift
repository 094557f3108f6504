import ClusterControl
import ClusterCore

/// The flushes after outages. P3 allows one only where `cluster.after-outage` calls for it, and never of a session.
struct OutageFlushes {
    /// When a member last had a lease.
    var servedAt: UInt64 = 0
    /// When the last flush first reached a node; 0 if there was none.
    fileprivate(set) var flushedAt: UInt64 = 0
    fileprivate var versions: Set<UInt64> = []

    var count: Int { versions.count }

    /// Whether a flush has that Unix time, or is so much later as a slow clock may make it look.
    func hasFlush(near time: UInt32, seconds: Int64) -> Bool {
        versions.contains { (0...(seconds + 1)).contains(Int64($0 >> 16) / 1000 - Int64(time)) }
    }
}

extension World {
    /// No shorter loss of the quorum is an outage, even by the fastest clock.
    private static let flushableNanosecondsMin: UInt64 = 3_000_000_000

    var sessions: SessionPrefixes { options.load.hasSessions ? Self.registerSessions : .standard }

    private static let registerSessions = SessionPrefixes(["r1"])

    /// A node's log has told its shards to flush.
    func checkOutageFlush(_ rule: FlushRule, at process: Process) {
        guard outageFlushes.versions.insert(rule.version).inserted else { return }
        log("\(process.node.name) flushes after an outage")
        outageFlushes.flushedAt = time
        // Items that a fast clock has stamped may look newer than the flush.
        if !quality.hasClockFault(since: outageFlushes.servedAt), !monitor.isLogLost {
            history.outageFlush = (outageFlushes.servedAt, time, sessions)
        }
        if let objection = objectionToFlush { fail("NEEDLESS FLUSH: \(objection)") }
    }

    /// Judges by the faults that the machines really have.
    private var objectionToFlush: String? {
        if options.load.afterOutage == .keep { return "the policy is keep" }
        // With several logs, one can have an outage while another serves.
        guard !isSplit, !monitor.isLogLost, monitor.olderClusterID == nil else { return nil }
        let reachable = network.isUsual ? runningMembers.filter { !$0.isPaused } : []
        let survivors = reachable.filter(\.hasHadLease)
        // Only a node that has served knows how short the outage was, and one that stops is not asked.
        if time - outageFlushes.servedAt < Self.flushableNanosecondsMin, !survivors.allSatisfy(\.wasToldToStop) {
            return "a member served at \(History.milliseconds(outageFlushes.servedAt)) ms"
        }
        guard options.load.afterOutage == .auto else { return nil }
        guard processes.contains(where: { $0.node.isMember && $0.hasStartedEmpty && !$0.hasHadLease }) else {
            return "no member has returned empty"
        }
        let kept = survivors.reduce(0) { $0 + weight(of: $1.node.index) }
        let total = nodes.filter { !$0.isStranger }.reduce(0) { $0 + weight(of: $1.index) }
        return 2 * kept >= total ? "half of the weight has kept its memory" : nil
    }
}
