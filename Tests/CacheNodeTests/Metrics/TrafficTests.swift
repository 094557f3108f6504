import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct TrafficTests {
    private func at(_ seconds: Int) -> Instant { Instant(nanoseconds: UInt64(seconds + 1) * 1_000_000_000) }

    private func name(_ text: String) -> Traffic.Name { Traffic.Name(tenant: 0, bytes: Array(text.utf8)) }

    /// Records `reads` reads in each of `seconds` seconds.
    private func traffic(seconds: Int, reads: Int, separator: Unicode.Scalar = ":", key: (Int) -> String) -> Traffic {
        var traffic = Traffic(separator: UInt8(ascii: separator))
        var sampler = RequestSampler(seed: 1)
        for second in 0..<seconds {
            for number in (second * reads)..<((second + 1) * reads) where sampler.isDue() {
                Array(key(number).utf8).withUnsafeBytes { sampler.note($0, .hit, valueBytes: 10) }
            }
            traffic.add([sampler.drain(now: at(second))])
        }
        return traffic
    }

    private func isNear(_ count: UInt64?, _ wanted: Int) -> Bool { abs(Int(count ?? 0) - wanted) < wanted / 5 }

    @Test(arguments: [1000, 200_000])
    func `a hot key has its own rate at any load, and keys that are asked for once are not hot`(reads: Int) {
        // The hot key's period equals the sampler's mean distance.
        let (sum, seconds) = traffic(seconds: 30, reads: reads) { $0 % 8 == 0 ? "hot" : "cold:\($0)" }.sum(now: at(29))
        #expect(seconds == 30 && Array(sum.keys.keys) == [name("hot")])
        #expect(isNear(sum.keys[name("hot")]?.reads, 30 * reads / 8))
        #expect(isNear(sum.prefixes[name("cold")]?.bytes, 30 * reads * 7 / 8 * 10))
        #expect(sum.other == sum.keys[name("hot")])
    }

    @Test func `endless prefixes take bounded memory, and count as other`() {
        let traffic = traffic(seconds: 120, reads: 10_000) { $0 % 10 == 0 ? "user:\($0)" : "\($0):x" }
        #expect(traffic.parts.count <= 6)
        let names = traffic.parts.reduce(0) { $0 + $1.keys.count + $1.prefixes.count }
        #expect(names <= 2 * (5 * Traffic.namesKept + Traffic.namesMax))
        let sum = traffic.sum(now: at(119)).sum
        #expect(isNear(sum.prefixes[name("user")]?.reads, 60_000) && isNear(sum.other.reads, 540_000))
    }

    @Test func `the separator is settable, and what is older than a minute is gone`() {
        let traffic = traffic(seconds: 1, reads: 1000, separator: "/") { _ in "views:a/b" }
        #expect(Array(traffic.sum(now: at(59)).sum.prefixes.keys) == [name("views:a")])
        #expect(traffic.sum(now: at(60)).sum.keys.isEmpty)
    }

    @Test func `requests are sampled with their outcomes, wherever they are answered`() throws {
        let worker = TestWorker(others: [Slice.index(of: KeyHash.hash(Array("far".utf8))): PeerNumber(2)])
        worker.connect(2)
        let client = TestClient(worker)
        var traffic = Traffic(separator: UInt8(ascii: ":"))
        for round in 1...4000 {
            client.send("set near 0 0 3\r\nabc\r\nget near none far\r\n")
            worker.respond(try #require(try worker.takeForwarded().first), round % 2 == 0 ? .hit : .denied)
            _ = client.take()
            if round % 500 == 0 { traffic.add([worker.plane.drainSamples(now: at(0))]) }
        }
        let keys = traffic.sum(now: at(0)).sum.keys
        let (near, none, far) = (keys[name("near")], keys[name("none")], keys[name("far")])
        #expect(isNear(near?.writes, 4000) && isNear(near?.hits, 4000) && isNear(near?.bytes, 24_000))
        #expect(isNear(none?.reads, 4000) && none?.hits == 0)
        #expect(isNear(far?.reads, 4000) && isNear(far?.hits, 2000))
        let (counters, latencies) = (worker.plane.counters, worker.plane.latencyStatistics)
        #expect(counters.getHits == 6000 && counters.forwardedHits == 2000)
        #expect(Latencies.Kind.allCases.map(latencies.errors) == [0, 0, 2000, 0])
    }
}
