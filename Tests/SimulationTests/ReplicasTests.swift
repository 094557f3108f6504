import CacheNode
import PeerProtocol
import TestSupport
import Testing

@testable import Simulation

/// Replica placement while nodes bootstrap a cluster, and while one of them is late.
@Suite struct ReplicasTests {
    private func world(clients: Int, seed: UInt64) -> World {
        var options = WorldOptions(seed: seed)
        options.nodes = 3
        options.clients = clients
        let world = World(options)
        for index in 0..<3 { world.start(index) }
        world.settle(within: 30_000)
        return world
    }

    /// Counts the slices that have a primary but no replica.
    private func lonelySlices(_ world: World) -> Int {
        var count = 0
        for process in world.nodes.compactMap(\.process) {
            process.shards.withEach { shard in
                shard.servedSlices { slice, _ in if shard.replicas(of: slice)?.isEmpty != false { count += 1 } }
            }
        }
        return count
    }

    /// Otherwise a crash of one node right after a pause of another would lose items.
    @Test(.slow, arguments: 0..<3)
    func `who pauses for a moment stays a replica of what nobody writes to`(_ paused: Int) {
        let world = world(clients: 24, seed: 71)
        world.startWorkload()
        world.run(milliseconds: 2000)
        #expect(lonelySlices(world) == 0)
        world.pause(paused)
        var most = 0
        for _ in 0..<30 {
            world.run(milliseconds: 10)
            most = max(most, lonelySlices(world))
        }
        world.resume(paused)
        // Only the slices that were written during the pause lose their replica.
        #expect(most < 400)
        world.run(milliseconds: 2000)
        #expect(lonelySlices(world) == 0)
        #expect(world.failures == [])
    }

    /// A node that starts a few milliseconds early must not hold all slices alone, or its failure would lose the first
    /// writes.
    @Test(.slow, arguments: [1, 3, 10, 40, 70, 150])
    func `a new cluster has all replicas when it takes clients`(_ milliseconds: UInt64) {
        for late in 0..<2 {
            var options = WorldOptions(seed: 73)
            options.nodes = 3
            options.hasWitness = true
            options.clients = 0
            let world = World(options)
            for index in 0..<3 where index != late { world.start(index) }
            world.run(milliseconds: milliseconds)
            world.start(late)
            let areOpen = world.run(atMostMilliseconds: 10_000) {
                world.nodes[..<2].allSatisfy { $0.process?.isOpen == true }
            }
            #expect(areOpen)
            #expect(lonelySlices(world) == 0, "n\(late + 1) came late")
        }
    }

    @Test(.slow) func `who has nothing new to tell of itself is silent`() {
        let world = world(clients: 0, seed: 72)
        world.run(milliseconds: 1000)
        let kind = Int(Frame.Kind.report.rawValue)
        let before = world.frames[kind]
        #expect(before > 0)
        world.run(milliseconds: 3000)
        #expect(world.frames[kind] == before)
    }
}
