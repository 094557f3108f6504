import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode
@testable import ClusterControl
@testable import Membership
@testable import Simulation

/// Admin operations on a simulated cluster, other than drains, and their effect on connections.
@Suite struct OperatorTests {
    private func world(_ nodes: Int, seed: UInt64) -> World {
        var options = WorldOptions(seed: seed)
        options.nodes = nodes
        options.clients = 0
        let world = World(options)
        for index in 0..<nodes { world.start(index) }
        world.settle(within: 30_000)
        return world
    }

    private func snapshot(_ world: World, _ index: Int) throws -> ClusterSnapshot {
        let process = try #require(world.nodes[index].process)
        return process.control.snapshot(now: world.now(process))
    }

    private func awaits(_ world: World, _ liveness: Liveness, of name: String, at index: Int) throws {
        let isSeen = world.run(atMostMilliseconds: 30_000) {
            (try? snapshot(world, index))?.members.contains {
                $0.record.name == name && $0.record.liveness == liveness
            } == true
        }
        try #require(isSeen, "\(name) is never \(liveness)")
    }

    @Test(.slow) func `only who is down is forgotten, by all, once`() throws {
        let world = world(3, seed: 61)
        #expect(
            world.forget(2, at: 0)
                == .refused(.forgetLiving(name: "n3", .alive))
        )
        #expect(world.forget(0, at: 0) == .refused(.forgetSelf(name: "n1")))
        world.crash(2, isPowerLoss: true)
        try awaits(world, .suspect, of: "n3", at: 0)
        #expect(
            world.forget(2, at: 0)
                == .refused(.forgetLiving(name: "n3", .suspect))
        )
        try awaits(world, .down, of: "n3", at: 0)
        #expect(world.forget(2, at: 0) == .accepted)
        #expect(world.forget(2, at: 0) == .unknownNode)
        world.settle(within: 30_000)
        for index in 0..<2 { #expect(try snapshot(world, index).members.map(\.record.name) == ["n1", "n2"]) }
        let old = world.nodes[2].directory.generation
        world.start(2)
        let next = world.nodes[2].directory.generation
        world.settle(within: 60_000)
        let back = try snapshot(world, 0).members.first { $0.record.name == "n3" }
        #expect(back?.record.generation == next && next > old)
        let entries = try snapshot(world, 0).journal.entries.filter { "\($0.event)".contains("\"n3\"") }
        #expect(entries.map(\.event.kind).suffix(4) == [.suspected, .down, .forgotten, .joined])
        #expect(entries.map(\.unixMilliseconds) == entries.map(\.unixMilliseconds).sorted())
        #expect(world.failures == [])
    }

    @Test(.slow) func `any node answers for another, and says so where that is silent`() throws {
        let world = world(3, seed: 67)
        func answer(of name: String) throws -> PeerAnswer? {
            let process = try #require(world.nodes[0].process)
            let id = try #require(world.tell(process) { $0.ask(node: name, "/v1/status", &$1) })
            world.finishTurn(process, process.threads[0])
            var found: [(id: UInt64, answer: PeerAnswer?)] = []
            _ = world.run(atMostMilliseconds: 3000) {
                found += process.control.takeAnswers()
                return !found.isEmpty
            }
            #expect(found.map(\.id) == [id])
            return found.first?.answer
        }
        #expect(try answer(of: "n2") == PeerAnswer(status: 200, body: Array("n2 /v1/status".utf8)))
        world.crash(1)
        #expect(try answer(of: "n2") == nil)
        let process = try #require(world.nodes[0].process)
        #expect(world.tell(process) { $0.ask(node: "n9", "/", &$1) } == nil)
    }

    @Test(.slow) func `a re-replication delay that is changed holds for who is away already`() throws {
        let world = world(3, seed: 66)
        for index in 0..<2 {
            let process = try #require(world.nodes[index].process)
            var settings = ChangeableSettings()
            settings.rereplicationDelayMilliseconds = 600_000
            world.tell(process) { plane, _ in plane.adopt(settings) }
        }
        world.crash(2)
        try awaits(world, .down, of: "n3", at: 0)
        world.run(milliseconds: 60_000)
        #expect(try snapshot(world, 0).ringSize == 3)
        for index in 0..<2 {
            let process = try #require(world.nodes[index].process)
            var settings = ChangeableSettings()
            settings.rereplicationDelayMilliseconds = 1000
            world.tell(process) { plane, _ in plane.adopt(settings) }
        }
        let isFilled = world.run(atMostMilliseconds: 30_000) { (try? snapshot(world, 0))?.ringSize == 2 }
        #expect(isFilled)
        #expect(world.failures == [])
    }

    private func setHealth(_ health: Int, of process: Process, in world: World) {
        var call = ControlCall(now: world.now(process))
        process.control.withMembership(&call) { membership, _, _ in
            membership.detector.worsenHealth(by: health - membership.health)
        }
    }

    @Test(.slow) func `who is down is not drained, and the refusal says what to do`() throws {
        let world = world(3, seed: 62)
        world.crash(2)
        try awaits(world, .down, of: "n3", at: 0)
        let process = try #require(world.nodes[0].process)
        _ = world.tell(process) { $0.order(.drain, node: "n3", &$1) }
        let results = process.control.takeOrderResults()
        #expect(results.map(\.outcome) == [.refused(.memberDown(name: "n3"))])
    }

    @Test(.slow) func `one of three forms a cluster at the operator's word, once, and the others join it`() throws {
        var options = WorldOptions(seed: 64)
        options.nodes = 3
        options.clients = 0
        let world = World(options)
        func form() throws -> OrderOutcome {
            let process = try #require(world.nodes[0].process)
            let outcome = world.tell(process) { $0.form(&$1) }
            world.finishTurn(process, process.threads[0])
            return outcome
        }
        world.start(0)
        world.run(milliseconds: 10_000)
        guard case .seeking = try snapshot(world, 0).phase else {
            Issue.record("one of three seeds has formed a cluster by itself")
            return
        }
        #expect(try form() == .accepted)
        world.settle(within: 30_000)
        #expect(try form() == .refused(.alreadyInCluster(ownName: "n1")))
        for index in 1..<3 { world.start(index) }
        world.settle(within: 60_000)
        #expect(try snapshot(world, 0).members.count == 3)
        #expect(world.failures == [])
    }

    @Test(.slow) func `the last of three goes on at the operator's word, and takes the others back`() throws {
        let world = world(3, seed: 63)
        for lost in [2, 1] {
            world.crash(lost)
            try awaits(world, .down, of: "n\(lost + 1)", at: 0)
            if try !snapshot(world, 0).hasLease {
                #expect(world.forget(lost, at: 0) != .accepted, "nobody decides that without a majority")
                #expect(world.form(at: 0) == .accepted)
                world.run(milliseconds: 1000)
            }
            #expect(world.forget(lost, at: 0) == .accepted)
            world.settle(within: 30_000)
        }
        #expect(try snapshot(world, 0).hasLease)
        for index in 1..<3 { world.start(index) }
        world.settle(within: 60_000)
        #expect(world.failures == [])
    }

    private func ringSize(_ world: World, _ index: Int) throws -> Int {
        try snapshot(world, index).members.count { $0.desiredSlices > 0 }
    }

    @Test(.slow) func `two of five at once pause rebalancing, and leave the ring at the operator's word`() throws {
        var options = WorldOptions(seed: 65)
        options.replicas = 2
        options.clients = 0
        let world = World(options)
        for index in 0..<5 { world.start(index) }
        world.settle(within: 30_000)
        #expect(try snapshot(world, 0).rebalancePause == nil)
        world.crash(1)
        world.crash(3)
        for name in ["n2", "n4"] { try awaits(world, .down, of: name, at: 0) }
        for index in [0, 2, 4] {
            #expect(try snapshot(world, index).rebalancePause?.lost == ["n2", "n4"], "node \(index)")
        }
        // The re-replication delay is over, and in-sync replicas have taken over, so every slice is served.
        world.run(milliseconds: 12_000)
        for index in [0, 2, 4] {
            let snapshot = try snapshot(world, index)
            #expect(try ringSize(world, index) == 5, "node \(index)")
            #expect(snapshot.unavailable == 0)
            #expect((1...30_000).contains(snapshot.rebalancePauseLeftMilliseconds ?? 0))
        }
        #expect(world.resumeRebalancing(at: 4)?.told == ["n1", "n3", "n5"])
        world.run(milliseconds: 500)
        for index in [0, 2, 4] { #expect(try ringSize(world, index) == 3, "node \(index)") }
        world.settle(within: 10_000)
        let kinds = try snapshot(world, 0).journal.entries.map(\.event.kind)
        #expect(kinds.filter { $0 == .braked || $0 == .brakeEnded } == [.braked, .brakeEnded])
        #expect(world.failures == [])
    }

    @Test(.slow) func `one of three does not pause rebalancing`() throws {
        let world = world(3, seed: 66)
        world.crash(2)
        try awaits(world, .down, of: "n3", at: 0)
        world.run(milliseconds: 6000)
        #expect(try ringSize(world, 0) == 2)
        // A lost datagram may have made the other survivor suspect for a moment.
        #expect(try snapshot(world, 0).rebalancePause == nil)
        world.settle(within: 30_000)
        #expect(world.failures == [])
    }

    /// Each node decides on a rebalance pause by itself. A node that keeps a failed member in its ring for longer hands
    /// off slices differently from the others. That loses no data, and all agree once the pause ends.
    @Test(.slow) func `a node that pauses rebalancing alone disagrees with the others for a while, and nothing else`()
        throws
    {
        var options = WorldOptions(seed: 71)
        options.nodes = 4
        options.clients = 2
        let world = World(options)
        for index in 0..<4 { world.start(index) }
        world.settle(within: 30_000)
        world.startWorkload()
        let process = try #require(world.nodes[0].process)
        world.crash(2)
        for _ in 0..<320 {
            setHealth(7, of: process, in: world)
            world.run(milliseconds: 50)
        }
        #expect(process.control.cluster.rebalancePause.engagement?.lost == [])
        #expect(try ringSize(world, 0) == 4)
        #expect(try ringSize(world, 1) == 3)
        setHealth(0, of: process, in: world)
        world.settle(within: 60_000)
        #expect(try ringSize(world, 0) == 3)
        world.stopWorkload()
        #expect(world.run(atMostMilliseconds: 13_000) { world.clients.allSatisfy(\.isIdle) })
        #expect(world.failures == [])
    }

    @Test(.slow) func `a lone change of the ring shows at once, further ones after a fifth of a second`() throws {
        let world = world(3, seed: 68)
        for _ in 0..<3 { world.start(world.addNode()) }
        let process = try #require(world.nodes[0].process)
        var changes: [UInt64] = []
        let before = try snapshot(world, 0)
        var last = before.ringHash
        var joinedAt: UInt64?
        for millisecond in 0..<5000 as Range<UInt64> {
            world.run(milliseconds: 1)
            if joinedAt == nil, process.control.membership.members.count > 3 { joinedAt = millisecond }
            if process.control.topology.ringHash != last { changes.append(millisecond) }
            last = process.control.topology.ringHash
        }
        let first = try #require(changes.first)
        #expect(first == joinedAt)
        #expect(zip(changes, changes.dropFirst()).allSatisfy { $1 - $0 >= 198 }, "\(changes)")
        let after = try snapshot(world, 0)
        #expect(after.members.allSatisfy { $0.desiredSlices > 0 } && after.members.count == 6)
        #expect(after.outcomes.ringChanges - before.outcomes.ringChanges == UInt64(changes.count))
        #expect(after.outcomes.ringChangesCoalesced > 0)
        world.settle(within: 60_000)
        #expect(world.failures == [])
    }
}
