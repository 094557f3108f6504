import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import Simulation

/// The checks of the control plane must fail with a fault, and pass without it.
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
    func `rings with one hash and different owners are noticed`(_ isReversed: Bool) {
        let failures = failures(.all) { world in
            world.settle(within: 30_000)
            guard let topology = world.runningMembers.first?.control.topology else { return world.fail("no node runs") }
            let names = Dictionary(uniqueKeysWithValues: topology.peers.map { ($0.number, $0.nodeGeneration.node) })
            let owners = World.owners(isReversed ? topology.desired.reversed() : topology.desired, names)
            // The monitor compares every node anew, with a node that has reported these owners.
            world.monitor.rings[topology.ringHash] = owners.map { ($0, "another node") }
            world.monitor.topologies.removeAll()
            world.run(milliseconds: 500)
        }
        #expect(isReversed ? failures.contains(where: Invariant.equalRings.isBroken) : failures.isEmpty, "\(failures)")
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
