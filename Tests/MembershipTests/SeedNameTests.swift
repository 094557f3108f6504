import ClusterCore
import MembershipSimulation
import TestSupport
import Testing

@testable import Membership

/// Seeds whose names have several addresses.
@Suite struct SeedNameTests {
    private static func seed(_ name: String) -> HostAndPort { HostAndPort(host: name, port: 11_212) }
    private static func v6(_ index: Int) -> Endpoint { Endpoint(.v6(0xfd77 << 48, UInt64(index + 1)), port: 11_212) }

    /// Starts a group. `listing` gives the machines that its name shows to each.
    private func group(_ count: Int, seed: UInt64, isKnown: Bool = true, listing: (Int) -> [Int]) -> GossipSimulator {
        var (simulator, configuration) = (GossipSimulator(seed: seed), MembershipConfiguration.node())
        configuration.hasGroupSeed = isKnown
        for index in 0..<count {
            simulator.names["\(index)/pool"] = listing(index).map(GossipSimulator.endpoint)
            simulator.start(simulator.add(seeds: [Self.seed("pool")], configuration: configuration))
        }
        return simulator
    }

    private func listAll(in simulator: inout GossipSimulator) {
        simulator.names = ["pool": simulator.nodes.indices.map(GossipSimulator.endpoint)]
    }

    @Test(arguments: [true, false])
    func `machines that see only themselves wait for their group`(isKnown: Bool) {
        var simulator = group(3, seed: 1, isKnown: isKnown) { [$0] }
        simulator.run(milliseconds: 60_000)
        #expect(simulator.nodes.count { $0.formedCount > 0 } == (isKnown ? 0 : 3))
        guard isKnown else { return }
        guard case .seeking(let seeking)? = simulator.nodes[0].membership?.phase else {
            Issue.record("the node does not seek")
            return
        }
        #expect(seeking.shortGroup == "pool" && seeking.needed == 3)
        listAll(in: &simulator)
        simulator.expectAgreement(up: 3, withinMilliseconds: 3000)
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `a group forms one cluster in whatever order its name lists the machines`(seed: UInt64) {
        var random = Xoshiro256(seed: seed)
        var simulator = group(5, seed: seed) { _ in [] }
        // Each machine has its own order.
        let orders = (0..<5).map { _ in (0..<5).shuffled(using: &random) }
        for count in 1...5 {
            for index in orders.indices {
                simulator.names["\(index)/pool"] = orders[index].prefix(count).map(GossipSimulator.endpoint)
            }
            simulator.run(milliseconds: UInt64.random(in: 100...4000, using: &random))
            let sizes = simulator.nodes.indices.filter(simulator.isJoined).map {
                simulator.nodes[$0].membership?.members.count ?? 0
            }
            #expect(sizes.allSatisfy { $0 >= 3 }, "seed \(seed): \(sizes)")
        }
        simulator.expectAgreement(up: 5, withinMilliseconds: 15_000, "seed \(seed)")
    }

    @Test(arguments: [(10, 8), (12, 2), (20, 8)])
    func `a group forms although its name shows each machine other ones`(count: Int, answerSize: Int) {
        var simulator = group(count, seed: 4) { index in (1...answerSize).map { (index + $0) % count } }
        simulator.expectAgreement(up: count, withinMilliseconds: 10_000)
    }

    @Test func `machines that the name shows to nobody join the others`() {
        var simulator = group(7, seed: 5) { $0 < 4 ? [0, 1, 2] : [$0 - 1] }
        simulator.expectAgreement(up: 7, withinMilliseconds: 15_000)
        #expect(simulator.nodes[3...].allSatisfy { $0.formedCount == 0 })
    }

    @Test func `a silent machine in one answer delays the bootstrap until no answer has it`() {
        var simulator = group(4, seed: 6) { $0 == 3 ? [0, 9] : [0, 1, 2, 3] }
        simulator.run(milliseconds: 10_000)
        #expect(simulator.nodes.allSatisfy { $0.formedCount == 0 })
        simulator.names["3/pool"] = [GossipSimulator.endpoint(0)]
        simulator.expectAgreement(up: 4, withinMilliseconds: 10_000)
    }

    @Test func `new machines that are shown only each other join the cluster that calls them`() {
        var simulator = group(3, seed: 7) { _ in [0, 1, 2] }
        simulator.expectAgreement(up: 3, withinMilliseconds: 5000)
        simulator.names = ["pool": (0..<6).map(GossipSimulator.endpoint)]
        simulator.run(milliseconds: 10_000)
        let configuration = simulator.nodes[0].configuration
        for index in 3..<6 {
            simulator.names["\(index)/pool"] = (3..<6).map(GossipSimulator.endpoint)
            simulator.start(simulator.add(seeds: [Self.seed("pool")], configuration: configuration))
        }
        simulator.expectAgreement(up: 6, withinMilliseconds: 15_000)
        #expect(simulator.nodes[3...].allSatisfy { $0.formedCount == 0 })
    }

    @Test(.slow) func `a group that does not wait for its whole list forms a second cluster`() {
        let isCaught = (1...40 as ClosedRange<UInt64>).contains { seed in
            let outcome = GroupCampaign(seed: seed, rules: .without(\.bootstrapNeedsQuorum)).run()
            return outcome.breaches.contains { $0.invariant == .clustersMixed }
        }
        #expect(isCaught)
    }

    @Test func `two parts of a group merge when its name lists both`() {
        var simulator = group(6, seed: 2) { $0 < 3 ? [0, 1, 2] : [3, 4, 5] }
        simulator.run(milliseconds: 10_000)
        #expect(simulator.nodes.allSatisfy { $0.membership?.members.count == 3 })
        listAll(in: &simulator)
        simulator.expectAgreement(up: 6, withinMilliseconds: 15_000)
    }

    @Test(arguments: [1, 3])
    func `a name with an address of each IP version is one seed`(count: Int) {
        var simulator = GossipSimulator(seed: 3)
        let seeds = (0..<count).map { Self.seed("h\($0)") }
        for index in 0..<count {
            simulator.names["h\(index)"] = [Self.v6(index), GossipSimulator.endpoint(index)]
            _ = simulator.add(seeds: seeds, configuration: .node())
        }
        for index in 0..<count { simulator.start(index) }
        simulator.expectAgreement(up: count, withinMilliseconds: 3000)
        #expect(simulator.nodes[0].membership?.seedContacts.count == count)
    }
}
