import ClusterCore
import Membership
import PeerProtocol
import TestSupport
import Testing

@testable import ClusterControl
@testable import Simulation

/// The health that a simulated cluster's nodes report, from its start to the loss of its quorum.
@Suite struct SimulatedHealthTests {
    private func level(_ world: World, _ index: Int) throws -> HealthLevel {
        let process = try #require(world.nodes[index].process)
        return process.control.condition(now: world.now(process)).health.level
    }

    private func reaches(_ level: HealthLevel, _ world: World, at index: Int) -> Bool {
        world.run(atMostMilliseconds: 60_000) { (try? self.level(world, index)) == level }
    }

    /// A cluster that has finished starting and is healthy.
    private func cluster(_ count: Int) throws -> World {
        var options = WorldOptions(seed: 81)
        options.nodes = count
        options.clients = 0
        let world = World(options)
        for index in 0..<count { world.start(index) }
        world.run(milliseconds: 300)
        #expect(try level(world, 0) == .changing)
        world.settle(within: 30_000)
        for index in 0..<count { #expect(reaches(.ok, world, at: index)) }
        return world
    }

    /// Lets time pass, and checks that no node reports a health level that would page an operator.
    private func expectCalm(_ world: World, milliseconds: Int) {
        var alarms: Set<String> = []
        for _ in 0..<(milliseconds / 20) {
            world.run(milliseconds: 20)
            for process in world.nodes.compactMap(\.process) where process.isAlive {
                let health = process.control.condition(now: world.now(process)).health
                if health.level > .changing { alarms.insert("\(process.node.name): \(health.sentence)") }
            }
        }
        #expect(alarms == [])
    }

    @Test(.slow, arguments: [3, 4])
    func `a rolling restart is a change at every node and every moment`(count: Int) throws {
        let world = try cluster(count)
        for index in 0..<count {
            world.stop(index)
            expectCalm(world, milliseconds: 3000)
            try #require(!world.isAlive(index))
            world.start(index)
            expectCalm(world, milliseconds: 5000)
            #expect(reaches(.ok, world, at: index))
        }
    }

    @Test(.slow, arguments: [3, 4])
    func `a drain ends as its plan says, and is one task for all`(count: Int) throws {
        let world = try cluster(count)
        func snapshot(_ index: Int) throws -> ClusterSnapshot {
            let process = try #require(world.nodes[index].process)
            return process.control.snapshot(now: world.now(process))
        }
        // Wait until all nodes have reported what they store.
        world.run(milliseconds: 1000)
        let before = try snapshot(0)
        let plan = DrainPlan(of: before.members[2], before, replicas: 1)
        #expect(plan.resyncCount == Int(before.members[2].report.storedSlices))
        #expect(plan.after.level == (count == 3 ? .atRisk : .ok))
        world.order(.drain, 2)
        let id = try snapshot(2).ownDrain?.id
        if count > 3 { expectCalm(world, milliseconds: 8000) }
        #expect(world.run(atMostMilliseconds: 60_000) { !world.isAlive(2) })
        world.run(milliseconds: 5000)
        for index in 0..<2 {
            let process = try #require(world.nodes[index].process)
            let health = process.control.condition(now: world.now(process)).health
            #expect(health == plan.after)
            let kinds = try snapshot(index).journal.entries.map(\.event.kind)
            #expect(kinds.count { $0 == .drainBegan || $0 == .drainEnded || $0 == .left } == 3)
            let drains = try snapshot(index).drains
            #expect(drains.map(\.id) == [id] && drains.map(\.state) == [.done])
        }
    }

    @Test(.slow) func `a pause during a write of the log is no slow disk`() throws {
        let world = try cluster(3)
        let process = try #require(world.nodes[0].process)
        world.nodes[0].syncMilliseconds = 20
        world.crash(2)
        for _ in 0..<5000 where process.lastSyncEnd <= world.time { world.run(milliseconds: 1) }
        try #require(process.lastSyncEnd > world.time)
        world.pause(0)
        world.run(milliseconds: 1500)
        world.resume(0)
        for _ in 0..<100 {
            world.run(milliseconds: 5)
            _ = process.control.memberViews(world.now(process))
            try #require(process.control.condition(now: world.now(process)).diskWarnings == [])
        }
    }

    @Test(.slow) func `a request that was given up counts for five seconds`() throws {
        let world = try cluster(3)
        let process = try #require(world.nodes[0].process)
        let moment = world.now(process).instant
        let levels = [4000, 2000].map { (milliseconds: UInt64) in
            world.run(milliseconds: milliseconds)
            return process.control.condition(now: world.now(process), gaveUpAt: moment).health.level
        }
        #expect(levels == [.degraded, .ok])
    }

    @Test(.slow) func `a cluster is well, degraded, at risk, down, and well again`() throws {
        let world = try cluster(3)
        world.crash(2)
        #expect(reaches(.degraded, world, at: 0))
        #expect(reaches(.atRisk, world, at: 0))
        world.run(milliseconds: 30_000)
        #expect(try level(world, 0) == .atRisk)
        world.crash(1)
        #expect(reaches(.down, world, at: 0))
        world.start(1)
        world.start(2)
        #expect(reaches(.ok, world, at: 0))
        #expect(world.failures == [])
    }
}
