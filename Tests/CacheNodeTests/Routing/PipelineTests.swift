import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// One connection's pipelined requests for one key.
@Suite struct PipelineTests {
    private static let slice = Slice.index(of: KeyHash.hash(Array("k".utf8)))
    private let worker = TestWorker(others: [PipelineTests.slice: PeerNumber(2)])
    private let client: TestClient

    init() {
        for peer in 2...4 as ClosedRange<UInt32> { worker.connect(peer) }
        client = TestClient(worker)
    }

    private func forwarded(_ count: Int) throws -> [TestWorker.Forwarded] {
        let requests = try worker.takeForwarded()
        try #require(requests.count == count)
        return requests
    }

    /// Responds with the key's write of that number, which is also its value.
    private func hit(_ request: TestWorker.Forwarded, _ write: UInt64, facts: ItemFacts? = nil) {
        let facts = facts ?? (request.verb == .get ? nil : ItemFacts())
        worker.respond(request, .hit, Array("\(write)".utf8), unique: write, facts: facts)
    }

    /// The values in the client's replies.
    private func values() -> [Int] { client.take().split(separator: "\r\n").compactMap { Int($0) } }

    // MARK: - Reads

    @Test func `reads that a node answers in their order take one round trip, although the key changes`() throws {
        client.send("get k\r\nget k k\r\nmg k v\r\n")
        for (index, request) in try forwarded(4).enumerated() { hit(request, UInt64(index + 1)) }
        #expect(values() == [1, 2, 3, 4])
        _ = try forwarded(0)
    }

    @Test(arguments: ["get k\r\nget k\r\n", "get k k\r\n", "mg k v\r\nmg k v\r\n"])
    func `a read that is overtaken ends with the later one's result`(requests: String) throws {
        client.send(requests)
        let asked = try forwarded(2)
        hit(asked[1], 1)
        hit(asked[0], 2)
        #expect(values() == [1, 1])
        _ = try forwarded(0)
    }

    @Test func `reads behind one that is refused are repeated together when it has ended`() throws {
        client.send("get k k k\r\n")
        let asked = try forwarded(3)
        worker.respondLater(asked[0])
        hit(asked[1], 1)
        hit(asked[2], 1)
        client.send("get k\r\n")
        worker.pass(2)
        hit(try forwarded(1)[0], 2)
        for request in try forwarded(3) { hit(request, 2) }
        #expect(values() == [2, 2, 2, 2])
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `a read that another node has answered counts only if it shows the same item`(write: UInt64) throws {
        client.send("get k k\r\n")
        let asked = try forwarded(2)
        worker.respondNotPrimary(asked[0], named: PeerNumber(3))
        hit(try forwarded(1)[0], 2)
        hit(asked[1], write)
        for request in try forwarded(write == 2 ? 0 : 1) { hit(request, 2) }
        #expect(values() == [2, 2])
    }

    @Test func `a local read is repeated after the forwarded one before it`() throws {
        client.send("get k\r\n")
        let asked = try forwarded(1)
        worker.serve(Self.slice)
        worker.publish(Self.slice, TestWorker.own)
        let writer = TestClient(worker)
        #expect(writer.ask("set k 0 0 1\r\n1\r\n") == "STORED\r\n")
        client.send("get k\r\n")
        #expect(writer.ask("set k 0 0 1\r\n2\r\n") == "STORED\r\n")
        hit(asked[0], 2)
        #expect(values() == [2, 2])
        _ = try forwarded(0)
    }

    @Test func `a win is not shared with an earlier read, and is asked for again`() throws {
        client.send("mg k v\r\nmg k v\r\n")
        let asked = try forwarded(2)
        var facts = ItemFacts(at: worker.now)
        facts.isWinner = true
        hit(asked[1], 1, facts: facts)
        hit(asked[0], 1)
        #expect(!client.take().contains("W"))
        let again = try forwarded(1)[0]
        #expect(again.requestID == asked[1].requestID && again.ageMilliseconds > 0)
        hit(again, 1, facts: facts)
        #expect(client.take().contains("W"))
    }

    @Test func `a held read gives back the memory that was reserved for its value`() throws {
        client.send("get k k\r\n")
        let asked = try forwarded(2)
        worker.respondLater(asked[0])
        worker.respond(asked[1], .deferred, number: 100_000)
        worker.pass(1)
        let fetch = try forwarded(1)[0]
        #expect(fetch.allowanceBytes == 100_000)
        hit(fetch, 1)
        #expect(client.session.storage.pointee.load.pendingBytes == 2 * SessionLoad.requestBytes)
        worker.pass(1)
        for _ in 0..<2 { hit(try forwarded(1)[0], 2) }
        #expect(values() == [2, 2])
        #expect(client.session.storage.pointee.load.pendingBytes == 0)
    }

    @Test func `a read behind a deferred one is fetched after it, with an allowance for its value`() throws {
        client.send("get k k\r\n")
        let asked = try forwarded(2)
        worker.respond(asked[0], .deferred, number: 1000)
        worker.respond(asked[1], .hit, Array(repeating: 120, count: 900))
        worker.pass(1)
        let fetches = try forwarded(2)
        #expect(fetches.map(\.allowanceBytes) == [1000, 900])
        for request in fetches { hit(request, 2) }
        #expect(values() == [2, 2])
    }

    // MARK: - Writes

    @Test(arguments: [
        ("add k 0 0 1\r\nx\r\n", "NOT_STORED"), ("cas k 0 0 1 1\r\nx\r\n", "EXISTS"), ("incr none 1\r\n", "NOT_FOUND"),
    ])
    func `writes that fail take one round trip together`(request: String, reply: String) throws {
        let (gateway, node) = (TestWorker.gateway(), TestWorker())
        let client = TestClient(gateway)
        client.send("set k 0 0 1\r\n1\r\n")
        // The first attempt only learns the primary's time.
        for _ in 0..<2 { try gateway.exchange(with: node) }
        try #require(client.take() == "STORED\r\n")
        let before = gateway.plane.counters.routing.forwarded
        client.send(String(repeating: request, count: 20))
        try gateway.exchange(with: node)
        #expect(client.take() == String(repeating: reply + "\r\n", count: 20))
        #expect(gateway.plane.counters.routing.forwarded == before + 20)
    }

    @Test func `deletes behind one that a replica may answer are sent together`() throws {
        client.send(String(repeating: "delete k\r\n", count: 10))
        worker.respond(try forwarded(1)[0], .deleted)
        _ = try forwarded(9)
    }

    @Test func `writes are sent together again when the first has found the primary`() throws {
        client.send(String(repeating: "incr k 1\r\n", count: 10))
        for count in [10, 10, 10, 1] {
            let asked = try forwarded(count)
            worker.respondNotPrimary(asked[0], named: nil)
            for request in asked.dropFirst() { worker.respondLater(request) }
            worker.pass(2)
        }
        worker.respond(try forwarded(1)[0], .number, number: 1)
        _ = try forwarded(9)
    }

    // MARK: - Reads between writes

    /// Sends a read and then these requests, and answers the read. Returns what is sent in the second round trip.
    private func secondTrip(_ requests: String) throws -> [TestWorker.Forwarded] {
        client.send("get k\r\n" + requests)
        hit(try forwarded(1)[0], 9)
        #expect(values() == [9])
        return try worker.takeForwarded()
    }

    private static func sets(_ numbers: ClosedRange<Int>) -> String {
        numbers.map { "set k 0 0 \("\($0)".count)\r\n\($0)\r\nget k\r\n" }.joined()
    }

    @Test func `reads and sets in turn take two round trips`() throws {
        let asked = try secondTrip(Self.sets(1...20))
        #expect(asked.map(\.verb) == Array(repeating: .set, count: 20) + [.get])
        for request in asked.dropLast() { worker.respond(request, .stored, unique: 1) }
        hit(asked[asked.count - 1], 20)
        #expect(values() == Array(1...20))
    }

    @Test(arguments: [
        "set k 7 100 2\r\nab\r\ngets k\r\nmg k v f t s k c\r\nmg k s\r\ndelete k\r\nget k\r\nmg k v\r\n",
        "ms aw== 2 b F3\r\nab\r\nmg k v f t k\r\nms k 1\r\nc\r\nmg k v k\r\nmd k\r\n",
        "set k 0 -1 1\r\na\r\nget k\r\nset k 0 2592001 1\r\nb\r\nget k\r\nset k 0 0 1\r\nc\r\n",
        "ms k 1 C1\r\na\r\nget k\r\nms k 1 I\r\nb\r\nmd k I\r\nmg k v\r\nset k 0 0 1\r\nc\r\n",
        "set k 0 0 1\r\na\r\nget k\r\nadd k 0 0 1\r\nb\r\nmg k h\r\n",
        "set k 0 0 1\r\na\r\nget k\r\nmg k h\r\nset k 0 0 1\r\nb\r\nget k\r\nmg k h\r\n",
    ])
    func `a gateway's replies to reads between writes are those of a single node`(requests: String) throws {
        let (gateway, node) = (TestWorker.gateway(), TestWorker())
        let client = TestClient(gateway)
        client.send("get k\r\n" + requests)
        for _ in 0..<20 {
            try gateway.exchange(with: node)
            client.pump()
        }
        #expect(client.take() == TestClient(TestWorker()).ask("get k\r\n" + requests))
    }

    @Test func `a read that begins after a set may have taken effect asks the primary`() throws {
        client.send("set k 0 0 1\r\n1\r\n")
        _ = try forwarded(1)
        worker.disconnect(2)
        client.send("get k\r\nset k 0 0 1\r\n2\r\n")
        worker.connect(2)
        #expect(try worker.takeForwarded().map(\.verb) == [.set, .get])
    }

    @Test func `reads behind a set that is refused make their own attempts before the next set`() throws {
        let asked = try secondTrip(Self.sets(1...3))
        try #require(asked.count == 4)
        worker.respond(asked[0], .denied)
        for request in asked.dropFirst() { worker.respondLater(request) }
        let read = try forwarded(1)[0]
        #expect(read.verb == .get)
        hit(read, 9)
        #expect(values() == [9])
    }

    @Test func `a read behind a set whose outcome stays unknown misses, and never returns the next set`() throws {
        let asked = try secondTrip(Self.sets(1...2))
        try #require(asked.count == 3)
        worker.respond(asked[1], .stored, unique: 2)
        worker.respond(asked[0], .forgotten)
        hit(asked[2], 2)
        #expect(client.take().hasSuffix("\r\nEND\r\nSTORED\r\nVALUE k 0 1\r\n2\r\nEND\r\n"))
        #expect(worker.plane.bufferStatistics(worker.turn).falseMisses.timeout == 1)
    }

    @Test func `reads end with a set that is repeated at this node`() throws {
        let asked = try secondTrip(Self.sets(1...3))
        worker.respondNotPrimary(asked[0], named: nil)
        for request in asked.dropFirst() { worker.respondLater(request) }
        worker.serve(Self.slice)
        worker.publish(Self.slice, TestWorker.own)
        worker.pass(10)
        #expect(values() == [1, 2, 3])
    }

    @Test func `reads for whose values the client has no room make their own attempts`() throws {
        let set = "set k 0 0 10000\r\n\(String(repeating: "x", count: 10_000))\r\n"
        let count = 4 * worker.plane.configuration.buffers.sessionBytes / 10_000
        let asked = try secondTrip(set + String(repeating: "get k\r\n", count: count) + set)
        #expect(asked.count { $0.verb == .set } == 1)
        #expect((2...count).contains(asked.count))
    }

    // MARK: - Hot restarts

    @Test func `in the last pause, the reads of a client that takes no replies miss, and its session is passed on`()
        throws
    {
        client.send("get k k\r\n")
        let asked = try forwarded(2)
        worker.respond(asked[0], .hit, Array(repeating: 120, count: 2 << 20))
        worker.respond(asked[1], .deferred, number: 1 << 20)
        worker.plane.noteLastPause(of: client.session)
        worker.pass(1)
        #expect(client.session.isExportable)
        #expect(client.take().hasSuffix("x\r\nEND\r\n"))
    }

    @Test func `a session that has outlasted a pause leaves most of its pipeline in its input`() throws {
        let idle = TestClient(worker)
        client.send("incr k 1\r\n")
        for session in [client.session, idle.session] { worker.plane.noteFailedPause(of: session) }
        client.send(String(repeating: "incr k 1 noreply\r\n", count: 100))
        _ = try forwarded(32)
        idle.send(String(repeating: "incr k 1\r\n", count: 100))
        _ = try forwarded(100)
    }
}
