import ClusterCore
import Raft

/// Checks that the log stays safe and live while syncs take up to 2 s on all or some nodes.
///
/// A seed draws the sync times and runs the random faults of `RaftSimulation`. Then only the disks stay slow: the log
/// must recover, keep its leader under load, and commit again soon after a leader crash, a handoff or a full restart.
package struct SlowDiskScenario {
    private enum Disruption: CaseIterable { case leaderCrash, orderlyStop, fullRestart }

    private var simulation: RaftSimulation
    /// The longest sync time of any node, in milliseconds.
    private var slowest: UInt64 = 0
    /// Milliseconds from the disruption to the first commit of a new term; nil if the run did not get that far.
    package private(set) var failoverMilliseconds: UInt64?

    /// - Parameter syncMilliseconds: the sync time of every node; nil draws one for each.
    package init(seed: UInt64, syncMilliseconds: UInt64? = nil) {
        simulation = RaftSimulation(seed: seed)
        let common = syncMilliseconds ?? (simulation.chance(40) ? drawSyncTime() : nil)
        for index in simulation.nodes.indices {
            let delay = common ?? (simulation.chance(40) ? 0 : drawSyncTime())
            simulation.delaySyncs(at: index, byMilliseconds: delay)
            slowest = max(slowest, delay)
        }
        // Elections must have a chance to finish between faults.
        simulation.faultMilliseconds += slowest / 8
    }

    /// Makes all syncs outlast the run without extending its deadlines, to show that a missed deadline is noticed.
    package mutating func hangDisks() {
        for index in simulation.nodes.indices { simulation.delaySyncs(at: index, byMilliseconds: 3_600_000) }
    }

    private mutating func drawSyncTime() -> UInt64 {
        simulation.chance(30) ? 2000 : UInt64.random(in: 100...2000, using: &simulation.random)
    }

    /// - Returns: the first violated invariant or missed deadline; nil if there is none.
    package mutating func run() -> String? {
        let failure = runPhases()
        return simulation.breach ?? failure
    }

    private mutating func runPhases() -> String? {
        wait(2000 + 5 * slowest)
        simulation.heal()
        // Delayed messages and writes from before the faults ended can still unseat a leader.
        wait(2000)
        guard wait(atMost: 3000 + 8 * slowest, until: \.hasConverged) else { return "no leader after the faults" }

        // One handoff to a faster disk is allowed here, but none after that.
        proposeSteadily(for: 2000 + 3 * slowest)
        let term = leaderTerm
        proposeSteadily(for: 1000 + 3 * slowest)
        guard term != nil, leaderTerm == term else { return "the leader did not stay in office" }
        guard wait(atMost: 3000 + 20 * slowest, until: \.hasConverged), let leader = simulation.leader,
            let oldTerm = leaderTerm
        else { return "proposals were not committed" }

        let start = simulation.now
        disrupt(leader)
        // One sync for the votes, one for the first entry, and one each for a split vote and for a term that a node
        // had not stored.
        let limit = 2000 + 4 * slowest
        let hasFailedOver = wait(atMost: limit) { simulation in
            simulation.nodes.contains { $0.raft.map { $0.isSettledLeader && $0.term > oldTerm } ?? false }
        }
        guard hasFailedOver else { return "no commit within \(limit) ms of losing the leader" }
        failoverMilliseconds = simulation.now.milliseconds(since: start)
        return nil
    }

    private var leaderTerm: UInt64? { simulation.leader.flatMap { simulation.nodes[$0].raft?.term } }

    private mutating func disrupt(_ leader: Int) {
        let node = simulation.nodes[leader]
        // The leader stays down unless there is no quorum without it.
        let isNeeded = node.raft?.newestVoters.isQuorum { $0 != node.id } != true
        let pause: UInt64 = isNeeded ? 100_000 : 60_000_000
        switch Disruption.allCases.randomElement(using: &simulation.random) ?? .leaderCrash {
        case .leaderCrash: simulation.crash(leader, forMicroseconds: pause)
        case .orderlyStop:
            simulation.handOff(leader)
            wait(20)
            simulation.crash(leader, forMicroseconds: pause)
        case .fullRestart: for index in simulation.nodes.indices { simulation.crash(index, forMicroseconds: 100_000) }
        }
    }

    private mutating func proposeSteadily(for milliseconds: UInt64) {
        for _ in 0..<milliseconds / 300 {
            if let leader = simulation.leader { simulation.propose([1], at: leader) }
            wait(300)
        }
    }

    private mutating func wait(_ milliseconds: UInt64) {
        simulation.run(until: simulation.now.advanced(byMilliseconds: milliseconds))
    }

    private mutating func wait(atMost milliseconds: UInt64, until isDone: (RaftSimulation) -> Bool) -> Bool {
        for _ in 0..<milliseconds / 10 where !isDone(simulation) { wait(10) }
        return isDone(simulation)
    }
}
