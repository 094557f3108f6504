import CacheNode
import ClusterControl
import ClusterCore

/// A machine that has just read a key pauses with all of its clocks stopped, as in a live migration, and its packets are
/// lost. The key is deleted meanwhile, and the machine reads it again before it hears from any other.
///
/// It needs a calm cluster of three nodes with one replica. The cases name the machine.
package enum PauseRace: String, CaseIterable, Sendable {
    case primary, replica
    /// The node that does not store the key.
    case thirdNode
    case gateway

    private static let old = "VA 3\r\nold\r\n"

    /// A run with the default settings, as a schedule.
    static func schedule(_ platform: SimulatedPlatform, _ races: [(race: PauseRace, milliseconds: UInt64)]) -> String {
        "nodes=3 clients=0 gateways=1 reads=nearest localReads=true nodeLocalReads=true clock=\(platform); "
            + races.map { "pauseRace \($0.race) \($0.milliseconds); settle 60000; run 3000" }.joined(separator: "; ")
    }

    func run(milliseconds: UInt64, in world: World) {
        let nodes = world.runningMembers
        guard nodes.count == 3, world.monitor.replicas == 1,
            let leader = nodes.firstIndex(where: { $0.control.cluster.isLogLeader }),
            // The others could not go on soon enough without the leader.
            case let (paused, other) = ((leader + 1) % 3, (leader + 2) % 3),
            let process = self == .gateway ? world.gatewayMachines.first?.process : nodes[paused],
            let key = key(ownedBy: owners(paused: paused, other: other, leader: leader), world)
        else { return world.fail(.setUp, "'pauseRace' needs three running nodes with one replica, and a gateway") }
        func send(_ lines: String, to process: Process) -> TextClient { TextClient(world, at: process).send(lines) }

        send("ms \(key) 3\r\nold", to: nodes[other]).finish()
        for _ in 0..<150 {
            world.run(milliseconds: 10)
            send("mg \(key) v", to: process).finish()
        }
        world.log("all clocks of \(process.node.name) stop for \(milliseconds) ms")
        if self == .gateway { world.setGatewaysCut(true) } else { world.partition([paused], [leader, other]) }
        world.stopClocks(of: process, milliseconds: milliseconds)
        let reply = send("md \(key)", to: nodes[other]).finish()
        if reply != "HD\r\n" { world.fail(.setUp, "'pauseRace' cannot delete \(key)") }
        while process.isPaused { world.run(nanoseconds: 100_000) }
        let reader = send("mg \(key) v", to: process)
        if self == .gateway { world.setGatewaysCut(false) } else { world.heal() }
        if reader.finish() == Self.old { world.fail("STALE: \(process.node.name) has returned \(key) after a pause") }
    }

    /// The indices of the key's primary and its replica.
    private func owners(paused: Int, other: Int, leader: Int) -> [Int] {
        switch self {
        case .primary: [paused, other]
        case .replica: [other, paused]
        case .thirdNode, .gateway: [other, leader]
        }
    }

    private func key(ownedBy owners: [Int], _ world: World) -> String? {
        let topology = world.runningMembers[0].control.topology
        return (0..<1000).lazy.map { "paused\($0)" }.first { key in
            topology.desiredOwners(of: Slice.index(of: KeyHash.hash(Array(key.utf8))))
                .map { topology.peer($0)?.nodeGeneration.node } == owners.map { world.nodes[$0].id }
        }
    }
}
