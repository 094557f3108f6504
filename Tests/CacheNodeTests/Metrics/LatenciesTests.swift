import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct LatenciesTests {
    @Test func `requests fall into the bucket whose bound they do not exceed`() {
        var histogram = LatencyHistogram()
        histogram.record(nanoseconds: 50_000, times: 7)
        histogram.record(nanoseconds: 50_001, times: 2)
        histogram.record(nanoseconds: 9_000_000_000)
        #expect(histogram.counts[0] == 7 && histogram.counts[1] == 2)
        #expect(histogram.counts[LatencyHistogram.bounds.count] == 1 && histogram.count == 10)
        #expect(histogram.nanoseconds == 7 * 50_000 + 2 * 50_001 + 9_000_000_000)
    }

    @Test func `an immediate reply has the latency of its iteration, and a pending one its own`() {
        var latencies = Latencies()
        for _ in 0..<3 { latencies.take(isRead: true) }
        latencies.take(isRead: false)
        // One of the reads is forwarded.
        latencies.take(isRead: true, isLater: true)
        latencies.endTurn(nanoseconds: 60_000)
        latencies.endTurn(nanoseconds: 1)
        latencies.record(.forwardedRead, nanoseconds: 300_000)
        #expect(latencies[.localRead].count == 2 && latencies[.localRead].counts[1] == 2)
        #expect(latencies[.localWrite].count == 1 && latencies[.forwardedRead].counts[3] == 1)
        #expect(latencies[.forwardedWrite].count == 0)
    }

    @Test func `a write's wait counts for the replica that came last`() throws {
        let cluster = try TestCluster.inSync(3)
        cluster.request(0, .set, Keys.all[0], "a")
        let late = cluster.take(to: 2)
        try cluster.run()
        cluster.pass(7)
        for entry in late { try cluster.deliver(entry) }
        try cluster.run()
        let peers = cluster.nodes[1...].map(\.number)
        let waits = peers.map { peer in cluster.look(0) { $0.statistics(of: peer).waits.nanoseconds } }
        #expect(waits == [0, 7_000_000])
    }
}
