import CacheNode
import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import Simulation

/// Switches off rules of the control plane. The named invariant must break without its rule, and hold with it.
@Suite struct RuleTests {
    private func failures(_ rules: ReplicationRules, _ nodes: Int = 4, _ body: (World) -> Void) -> [String] {
        var options = WorldOptions(seed: 81)
        options.nodes = nodes
        options.clients = 0
        options.rules = NodeRules(rules)
        let world = World(options)
        for index in 0..<nodes { world.start(index) }
        body(world)
        return world.failures
    }

    @Test(.slow, arguments: [false, true])
    func `without an order by id, rings of one hash have other owners`(_ isOff: Bool) {
        let failures = failures(isOff ? .without(\.ordersRingByID) : .all) { world in
            _ = world.run(atMostMilliseconds: 5000) { !world.failures.isEmpty }
        }
        #expect(failures.contains { $0.contains("A6") } == isOff, "\(failures)")
    }

    @Test(.slow, arguments: [false, true])
    func `a drain that hands nothing off is seen`(_ isOff: Bool) {
        let failures = failures(isOff ? .without(\.drainsCompletely) : .all) { world in
            world.settle(within: 30_000)
            world.order(.drain, 1)
            world.run(milliseconds: 5000)
        }
        #expect(failures.contains { $0.contains("A9") } == isOff, "\(failures)")
    }
}
