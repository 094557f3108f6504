import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode
@testable import ClusterControl
@testable import Simulation

/// How the cache-aside settings get from the nodes' configuration to workers and shards.
@Suite struct CacheAsideAdoptionTests {
    private let off = CacheAsideSettings()
    private let on = CacheAsideSettings(prefixes: ["page:", "user:"])

    private func world(seed: UInt64) -> World {
        var options = WorldOptions(seed: seed)
        (options.nodes, options.clients) = (2, 0)
        let world = World(options)
        for index in world.nodes.indices { world.start(index) }
        world.settle(within: 30_000)
        return world
    }

    private func reload(_ settings: CacheAsideSettings, on indices: [Int], in world: World) throws {
        for index in indices {
            var changeable = world.changeableSettings(of: world.nodes[index])
            changeable.cacheAside = settings
            world.tell(try #require(world.nodes[index].process)) { plane, _ in plane.adopt(changeable) }
        }
    }

    private func isFollowed(_ settings: CacheAsideSettings, in world: World) -> Bool {
        world.runningMembers.allSatisfy {
            $0.control.topology.cacheAside == settings
                && Set($0.shards.cacheAsideCounts().keys) == Set(settings.prefixes)
        }
    }

    private func warnings(in world: World) -> [String] {
        world.runningMembers.flatMap { $0.control.condition(now: world.now($0)).warnings }
    }

    @Test(.slow) func `it comes on, changes and goes off when all members agree`() throws {
        let world = world(seed: 71)
        try reload(on, on: [0], in: world)
        world.run(milliseconds: 1000)
        #expect(isFollowed(off, in: world))
        #expect(warnings(in: world).count { $0.hasPrefix("n1 is configured with") && $0.contains("page:,user:") } == 2)
        try reload(CacheAsideSettings(prefixes: ["user:", "page:", "user:"]), on: [1], in: world)
        #expect(world.run(atMostMilliseconds: 5000) { isFollowed(on, in: world) })
        for settings in [CacheAsideSettings(prefixes: ["*"], waitMilliseconds: 0, windowMilliseconds: 600_000), off] {
            try reload(settings, on: [0, 1], in: world)
            #expect(world.run(atMostMilliseconds: 5000) { isFollowed(settings, in: world) }, "\(settings)")
        }
        #expect(warnings(in: world) == [] && world.failures == [])
    }

    @Test(.slow) func `after a hot restart every topology has the cluster's settings, whatever the node's own`() throws
    {
        let world = world(seed: 72)
        try reload(on, on: [0, 1], in: world)
        #expect(world.run(atMostMilliseconds: 5000) { isFollowed(on, in: world) })
        let old = try #require(world.nodes[1].process)
        world.restart(1)
        var seen: Set<CacheAsideSettings> = []
        for _ in 0..<30_000 {
            world.run(milliseconds: 1)
            guard let new = world.nodes[1].process, new !== old else { continue }
            seen.formUnion(new.workers.map { $0.plane.topology.cacheAside })
            if new.control.publisher.keptIndex == nil { break }
        }
        #expect(seen == [on])
        world.settle(within: 30_000)
        #expect(isFollowed(on, in: world) && world.failures == [])
    }
}
