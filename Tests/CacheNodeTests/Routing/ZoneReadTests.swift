import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode

/// Node 1 has no replica of any slice. Node 2 is the primary of all, and node 3 their replica.
@Suite struct ZoneReadTests {
    private let primary = PeerNumber(2)
    private let replica = PeerNumber(3)

    private func worker(
        zones: [String] = ["a", "b", "a"],
        reads: ReadPlace = .nearest,
        replicaReads: Bool = true
    ) -> TestWorker {
        let worker = TestWorker(reads: reads)
        let peers = zones.enumerated().map { index, zone in
            let number = PeerNumber(UInt32(index + 1))
            return Topology.Peer(
                number: number,
                nodeGeneration: TestWorker.nodeGeneration(number),
                name: "n",
                cluster: Endpoint(.v4(1), port: 1),
                zone: zone,
                readsReplicas: replicaReads
            )
        }
        let topology = Topology(
            version: 2,
            own: TestWorker.own,
            ringHash: 1,
            peers: peers,
            primaries: Array(repeating: primary, count: Slice.count),
            epochs: Array(repeating: 1, count: Slice.count),
            ownerCount: 2,
            desired: (0..<Slice.count).flatMap { _ in [primary, replica] }
        )
        worker.plane.adopt(topology, &worker.turn)
        worker.connect(2)
        worker.connect(3)
        return worker
    }

    private func asked(_ worker: TestWorker, _ text: String = "get a\r\n") throws -> [TestWorker.Forwarded] {
        TestClient(worker).send(text)
        return try worker.takeForwarded()
    }

    @Test func `plain reads go to the replica in the zone, and everything else to the primary`() throws {
        let requests = try asked(worker(), "get a\r\nmg b v\r\ngat 5 c\r\nmg d v T5\r\ndelete e\r\n")
        #expect(requests.map(\.peer) == [replica, replica, primary, primary, primary])
    }

    @Test func `a meta get that concerns the record of accesses goes to the primary`() throws {
        let requests = try asked(worker(), "mg a h\r\nmg b l\r\nmg c u\r\nmg d t\r\n")
        #expect(requests.map(\.peer) == [primary, primary, primary, replica])
    }

    @Test func `such a get does not overtake an earlier read that has gone to a replica`() throws {
        let worker = worker()
        let client = TestClient(worker)
        client.send("mg a v\r\nmg a h\r\n")
        let first = try worker.takeForwarded()
        #expect(first.map(\.peer) == [replica])
        worker.respond(first[0], .miss)
        client.pump()
        #expect(try worker.takeForwarded().map(\.peer) == [primary])
    }

    @Test func `such gets do not wait for each other`() throws {
        #expect(try asked(worker(), "mg a h\r\nmg a l\r\n").map(\.peer) == [primary, primary])
    }

    @Test(.slow) func `the primary is asked unless the replica saves a trip between zones and can answer`() throws {
        let disconnected = worker()
        disconnected.disconnect(3)
        let workers = [
            worker(zones: ["a", "a", "a"]), worker(zones: ["a", "b", "c"]), worker(zones: ["", "b", ""]),
            worker(reads: .primary), worker(replicaReads: false), disconnected,
        ]
        for (index, worker) in workers.enumerated() {
            #expect(try asked(worker).map(\.peer) == [primary], "case \(index)")
        }
    }

    @Test func `a read that the replica cannot answer goes to the primary at once`() throws {
        let worker = worker()
        worker.respondNotPrimary(try asked(worker)[0], named: primary)
        #expect(try worker.takeForwarded().map(\.peer) == [primary])
    }

    @Test func `a deferred value is fetched from the zone too`() throws {
        let worker = worker()
        worker.respond(try asked(worker)[0], .deferred, number: 500_000)
        worker.pass(1)
        #expect(try worker.takeForwarded().map(\.peer) == [replica])
    }

    @Test func `a silent replica is avoided for a while`() throws {
        let worker = worker()
        #expect(try asked(worker).map(\.peer) == [replica])
        worker.pass(100)
        worker.pass(2)
        let repeated = try worker.takeForwarded()
        #expect(repeated.map(\.peer) == [primary])
        #expect(try asked(worker).map(\.peer) == [primary])
        worker.pass(5000)
        #expect(try asked(worker).map(\.peer) == [replica])
    }
}
