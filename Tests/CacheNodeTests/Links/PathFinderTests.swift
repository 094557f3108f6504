import ClusterCore
import Testing

@testable import CacheNode

/// Member 1 looks for a path to member 2.
@Suite struct PathFinderTests {
    private struct Bench {
        var finder = PathFinder()
        var now = Instant(nanoseconds: 1_000_000_000)
        var probeCount = 0
        private var open: [(probe: PathProbe, until: Instant)] = []

        init(members: UInt32 = 4) {
            let peers = (1...members).map { number in
                Topology.Peer(
                    number: PeerNumber(number),
                    nodeGeneration: NodeGeneration(node: NodeID(high: 0, low: UInt64(number)), generation: 1),
                    name: "n\(number)",
                    cluster: Endpoint(.v4(number), port: 1)
                )
            }
            finder.adopt(
                Topology(
                    version: 1,
                    own: PeerNumber(1),
                    ringHash: 0,
                    peers: peers,
                    primaries: [],
                    epochs: [],
                    ownerCount: 1,
                    desired: []
                )
            )
        }

        var relay: UInt64? { finder.relays.values.first?.low }

        /// - Parameter working: the relays that pass probes, and 0 for the direct path.
        mutating func run(_ milliseconds: Int, working: Set<UInt64>) {
            for _ in 0..<(milliseconds / 10) {
                now = now.advanced(byMilliseconds: 10)
                for entry in exchange(&open, with: []) {
                    let passes = working.contains(entry.probe.relay?.nodeGeneration.node.low ?? 0)
                    if passes || entry.until <= now {
                        finder.finish(entry.probe, hasPassed: passes, now: now)
                    } else {
                        open.append(entry)
                    }
                }
                if !working.contains(0) { finder.suspect(PeerNumber(2), now: now) }
                for probe in finder.advance(to: now) {
                    probeCount += 1
                    open.append((probe, now.advanced(byMilliseconds: probe.milliseconds)))
                }
            }
        }
    }

    @Test func `a broken link is relayed until it has worked for a while, and longer after a relapse`() {
        var bench = Bench()
        for milliseconds in [2000, 4000, 8000] {
            bench.run(600, working: [3, 4])
            bench.run(milliseconds - 500, working: [0, 3, 4])
            #expect(bench.relay != nil)
            bench.run(1500, working: [0, 3, 4])
            #expect(bench.relay == nil && bench.finder.nextDeadline == .distantFuture)
        }
    }

    @Test(arguments: [3, 4] as [UInt64])
    func `a relay that is down costs only the timeout of one probe`(_ working: UInt64) {
        var bench = Bench()
        bench.run(1100, working: [working])
        #expect(bench.relay == working)
    }

    @Test func `a dead member gets no relay and few probes`() {
        var bench = Bench()
        bench.run(60_000, working: [])
        #expect(bench.relay == nil && (20...50).contains(bench.probeCount))
    }

    @Test(arguments: [100, 300, 450, 700, 1500])
    func `a member that pauses again and again gets no relay`(_ milliseconds: Int) {
        var bench = Bench()
        for _ in 0..<20 {
            bench.run(milliseconds, working: [])
            bench.run(20, working: [0, 3, 4])
            #expect(bench.relay == nil)
        }
    }

    @Test func `a relay that fails is replaced by another, or by the direct path without a trial period`() {
        var bench = Bench()
        for relay: UInt64 in [3, 4, 3] {
            bench.run(1500, working: [relay])
            #expect(bench.relay == relay)
        }
        bench.run(1100, working: [0])
        #expect(bench.relay == nil)
    }

    @Test func `a relayed member that dies loses its relay`() {
        var bench = Bench()
        bench.run(600, working: [3, 4])
        bench.run(2000, working: [])
        #expect(bench.relay != nil)
        bench.run(4000, working: [])
        #expect(bench.relay == nil)
    }

    @Test func `nothing is probed in a pair`() {
        var bench = Bench(members: 2)
        bench.run(2000, working: [3, 4])
        #expect(bench.probeCount == 0)
    }
}
