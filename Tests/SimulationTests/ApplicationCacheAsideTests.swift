import ClusterCore
import TestSupport
import Testing

@testable import CacheNode
@testable import ClusterControl
@testable import Simulation

/// `henge app set --cache-aside` in a cluster with a gateway.
@Suite struct ApplicationCacheAsideTests {
    private func change(_ action: ApplicationChange.Action, _ prefixes: [String], in world: World) throws {
        var change = ApplicationChange(action, "shop")
        change.cacheAside = prefixes
        let process = try #require(world.nodes[0].process)
        _ = try process.control.change(change, now: world.now(process))
        world.finishTurn(process, process.threads[0])
        world.run(milliseconds: 2000)
    }

    /// At each node and gateway, whether a new key has a value after a miss, perhaps a delete, and a refill.
    private func refills(of tenant: String, isLate: Bool, in world: World) -> Set<Bool> {
        var results: Set<Bool> = []
        for process in world.runningMembers + world.gatewayMachines.compactMap(\.process) {
            let key = "k\(world.time)"
            let client = TextClient(world, at: process, listener: tenant)
            for request in ["get \(key)", isLate ? "delete \(key)" : "version", "set \(key) 0 0 1\r\nx"] {
                client.send(request)
                world.run(milliseconds: 50)
            }
            let replies = client.finish()
            #expect(replies.contains("STORED"))
            let read = TextClient(world, at: process, listener: tenant).send("get \(key)").finish()
            results.insert(read.contains("VALUE"))
        }
        return results
    }

    @Test(.slow) func `it protects one application at all nodes and gateways, also after a hot restart and a crash`()
        throws
    {
        var options = WorldOptions(seed: 73)
        (options.nodes, options.clients, options.gateways) = (3, 0, 1)
        let world = World(options)
        for index in world.nodes.indices { world.start(index) }
        world.settle(within: 30_000)
        world.startGateways()
        // A gateway doubts its first writes for one window.
        world.run(milliseconds: 12_000)
        func expectProtection(_ moment: Comment) {
            #expect(refills(of: "shop", isLate: true, in: world) == [false], moment)
            #expect(refills(of: "blog", isLate: true, in: world) == [true], moment)
        }

        try change(.add(ApplicationRecord.Access(), port: 1), ["*"], in: world)
        #expect(refills(of: "shop", isLate: false, in: world) == [true])
        expectProtection("at first")
        world.restartCoordinator(world.nodes[1])
        world.settle(within: 30_000)
        expectProtection("after a hot restart")
        world.crash(2)
        world.run(milliseconds: 3000)
        world.start(2)
        world.settle(within: 30_000)
        expectProtection("after a crash")

        try change(.set, [], in: world)
        #expect(refills(of: "shop", isLate: true, in: world) == [true])
        #expect(world.failures == [])
    }
}
