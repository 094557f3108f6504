import ClusterControl
import ClusterCore

// Machines that an autoscaler replaces: a new one starts, an old one ends for good, and nobody runs `henge forget`.

extension World {
    /// A cluster that may go on without a quorum has done so after this time.
    private static let quorumLossMilliseconds: UInt64 = 8000

    /// Fails unless the node reports that it is ready within so many milliseconds.
    func awaitReady(_ index: Int, within limit: UInt64) {
        let isReady = runUnlessQuorumIsRetired(atMostMilliseconds: limit) {
            nodes[index].process.map { $0.control.snapshot(now: now($0)).isReady } ?? false
        }
        if !isReady, !monitor.isCutShort { fail("NO SERVICE: \(nodes[index].name) is not ready after \(limit) ms") }
    }

    /// The node loses its power if it still runs, and never starts again.
    func retire(_ index: Int) {
        // A gateway on the machine still needs its power.
        crash(index, isPowerLoss: !gatewayMachines.contains { $0.index == index })
        nodes[index].role = .retired
        log("\(nodes[index].name) is retired")
    }

    /// Runs until `condition` holds, and returns whether it does. If retired machines have kept so many votes that the
    /// others cannot form a quorum, that known fault ends the run.
    func runUnlessQuorumIsRetired(atMostMilliseconds limit: UInt64, until condition: () -> Bool) -> Bool {
        let hopeless = time + Self.quorumLossMilliseconds * 1_000_000
        let hasEnded = run(atMostMilliseconds: limit) {
            if condition() { return true }
            guard time >= hopeless, isQuorumRetired else { return false }
            log("the retired machines have kept the quorum")
            history.use(.votesStayWithDeadMembers)
            monitor.isCutShort = true
            return true
        }
        return hasEnded && !monitor.isCutShort
    }

    /// Whether nobody serves, and a member would have a quorum only with retired machines.
    var isQuorumRetired: Bool {
        let retired = nodes.filter(\.isRetired).map(\.id)
        return !retired.isEmpty && !runningMembers.contains(where: isServing)
            && runningMembers.contains { $0.hasHadLease && !$0.control.isQuorum { !retired.contains($0) } }
    }
}
