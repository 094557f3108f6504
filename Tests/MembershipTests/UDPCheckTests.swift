import ClusterCore
import MembershipSimulation
import Testing

@testable import Membership

@Suite struct `Checks of UDP` {
    private func formed() throws -> GossipSimulator {
        var simulator = GossipSimulator.cluster(3, seed: 81)
        try #require(simulator.run(limitMilliseconds: 10_000) { $0.agrees(up: 3) } != nil)
        return simulator
    }

    /// Starts a UDP check at each of the first two nodes, and returns their results half a second later.
    private func tried(_ simulator: inout GossipSimulator, _ number: UInt64) -> [UDPCheckResult] {
        for (index, other) in [(0, 1), (1, 0)] {
            let id = simulator.nodes[other].record.id
            simulator.call(index) { $0.tryDatagrams(to: id, number: number, now: $1, effects: &$2) }
        }
        simulator.run(milliseconds: 500)
        return [(0, 1), (1, 0)].map { index, other in
            let id = simulator.nodes[other].record.id
            return simulator.nodes[index].membership?.udpCheckResult(with: id, number: number) ?? UDPCheckResult()
        }
    }

    @Test func `an answer proves both directions`() throws {
        var simulator = try formed()
        for result in tried(&simulator, 7) { #expect(result.isHeard && result.isAnswered) }
    }

    @Test func `a check finds which direction is blocked, and causes no suspicion`() throws {
        var simulator = try formed()
        let cut = simulator.begin(.loss(from: 0, to: 1, percent: 100))
        // Let the datagrams in flight arrive.
        simulator.run(milliseconds: 100)
        let results = tried(&simulator, 8)
        #expect(results[0].isHeard && !results[0].isAnswered)
        #expect(!results[1].isHeard && !results[1].isAnswered)
        simulator.end(linkFault: cut)
        for result in tried(&simulator, 9) { #expect(result.isHeard && result.isAnswered) }
        // The results of one check do not count for a later one.
        let id = simulator.nodes[0].record.id
        #expect(simulator.nodes[1].membership?.udpCheckResult(with: id, number: 10).isHeard == false)
    }

    @Test func `a check sends a limited number of pings, and expires`() throws {
        var simulator = try formed()
        let id = simulator.nodes[1].record.id
        for _ in 0..<20 { simulator.call(0) { $0.tryDatagrams(to: id, number: 3, now: $1, effects: &$2) } }
        #expect(simulator.nodes[0].membership?.udpChecks.running.map(\.sequences.count) == [UDPChecks.pingsMax])
        simulator.run(milliseconds: UDPChecks.listenMilliseconds + 5000)
        #expect(simulator.nodes[0].membership?.udpChecks.running.isEmpty == true)
    }

    @Test func `at the limit of checks the oldest is dropped`() throws {
        var simulator = try formed()
        let id = simulator.nodes[1].record.id
        simulator.call(0) { membership, now, effects in
            for number in 0...UInt64(UDPChecks.checksMax) {
                membership.tryDatagrams(to: id, number: number, now: now, effects: &effects)
            }
        }
        #expect(simulator.nodes[0].membership?.udpChecks.running.count == UDPChecks.checksMax)
        #expect(simulator.nodes[0].membership?.udpChecks.running.first?.number == 1)
    }
}
