import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// A coordinator with 256 KiB of buffers: 128 KiB for clients, windows of 16 KiB, and small values up to 4 KiB.
@Suite struct BackPressureTests {
    private let limits = BufferLimits(workerBytes: 256 << 10)
    private let worker: TestWorker
    private let value = String(repeating: "v", count: 40_000)

    init() {
        var configuration = DataPlaneConfiguration()
        configuration.buffers = limits
        let others = [("far", 2), ("far2", 2), ("away", 3)].map {
            (Slice.index(of: KeyHash.hash(Array($0.utf8))), PeerNumber($1))
        }
        worker = TestWorker(others: Dictionary(uniqueKeysWithValues: others), configuration: configuration)
        worker.connect(2)
        worker.connect(3)
    }

    private var statistics: BufferStatistics { worker.plane.bufferStatistics(worker.turn) }

    private func hit(_ key: String) -> String { "VALUE \(key) 0 \(value.utf8.count)\r\n\(value)\r\n" }
    private func set(_ key: String) -> String { "set \(key) 0 0 \(value.utf8.count)\r\n\(value)\r\n" }

    /// The response to node 2's get of `near`.
    private func forwardedGet(allowance: UInt64) throws -> ResponseFrame {
        Array("near".utf8).withUnsafeBytes { key in
            var frame = RequestFrame(id: 1, epoch: 1, verb: .get, key: key)
            frame.allowanceBytes = allowance
            worker.receive(frame)
        }
        return try ResponseFrame(try #require(try Frame.next(in: worker.turn.bytes.bytes)).body)
    }

    /// Answers all forwarded requests with the value, until the worker has nothing more to do.
    private func serve(_ clients: [TestClient], afterEach check: () -> Void = {}) throws {
        for _ in 0..<1000 {
            worker.pass(0)
            for client in clients where client.session.wantsResume && client.session.hasRoom { client.pump() }
            let requests = try worker.takeForwarded()
            if requests.isEmpty, worker.plane.nextDeadline > worker.now.instant { return }
            for request in requests {
                worker.respond(request, .hit, Array(value.utf8))
                check()
            }
        }
        Issue.record("the worker never rests")
    }

    /// Clients that have asked for the local value and read nothing, until the budget is used up.
    private func exhaustBudget() -> [TestClient] {
        #expect(TestClient(worker).ask(set("near")) == "STORED\r\n")
        return (0..<2).map { _ in
            let client = TestClient(worker)
            client.send("get near\r\n")
            return client
        }
    }

    @Test func `a connection that is reset fetches no more values, and reaches the delete behind them`() throws {
        #expect(TestClient(worker).ask("set near 0 0 1\r\nx\r\n") == "STORED\r\n")
        let client = TestClient(worker)
        client.send("get" + String(repeating: " far", count: 100) + "\r\ndelete near\r\n")
        try serve([client])
        #expect(statistics.deferredReads > 0 && client.untaken > 0)
        let goesOn = worker.plane.discardReplies(of: client.session)
        try serve([client]) { Issue.record("a value is fetched") }
        _ = client.take()
        #expect(goesOn && client.untaken == 0 && worker.plane.requestCount == 0 && statistics.clientBytes == 0)
        #expect(TestClient(worker).ask("get near\r\n") == "END\r\n")
    }

    @Test func `a multi-get that is not read takes bounded memory, and later delivers every value`() throws {
        let client = TestClient(worker)
        client.send("get" + String(repeating: " far", count: 100) + "\r\n")
        try serve([client]) { #expect(statistics.clientBytes <= limits.clientBytes + value.utf8.count) }
        #expect(statistics.deferredReads > 0)
        worker.pass(60_000)
        var text = ""
        for _ in 0..<200 where !text.hasSuffix("END\r\n") {
            text += client.take()
            try serve([client]) { #expect(statistics.clientBytes <= limits.clientBytes + value.utf8.count) }
        }
        #expect(text == String(repeating: hit("far"), count: 100) + "END\r\n")
        #expect(statistics.clientBytes == 0 && worker.plane.requestCount == 0)
    }

    @Test func `deferred reads at a silent primary do not each wait the full timeout`() throws {
        let client = TestClient(worker)
        client.send("get far far far far far far\r\n")
        for request in try worker.takeForwarded() { worker.respond(request, .deferred, number: 40_000) }
        var text = ""
        for _ in 0..<90 {
            worker.pass(100)
            text += client.take()
        }
        #expect(text == "END\r\n")
    }

    @Test func `reads that wait for the memory of reads at a silent primary time out with them`() throws {
        let clients = (0..<12).map { _ in TestClient(worker) }
        for client in clients { client.send("get far\r\n") }
        for request in try worker.takeForwarded() { worker.respond(request, .deferred, number: 40_000) }
        for _ in 0..<60 { worker.pass(100) }
        #expect(clients.map { $0.take() } == clients.map { _ in "END\r\n" })
        #expect(statistics.clientBytes == 0 && worker.plane.requestCount == 0)
    }

    @Test func `a deferred read keeps the time that it had left`() throws {
        let client = TestClient(worker)
        client.send("get far\r\n")
        worker.pass(4000)
        worker.respond(try #require(try worker.takeForwarded().last), .deferred, number: 40_000)
        for _ in 0..<9 { worker.pass(100) }
        #expect(client.take() == "")
        for _ in 0..<3 { worker.pass(100) }
        #expect(client.take() == "END\r\n")
    }

    @Test func `a read that the primary has deferred is repeated with an allowance for the value`() throws {
        let client = TestClient(worker)
        client.send("get far\r\n")
        let first = try #require(try worker.takeForwarded().first)
        #expect(first.allowanceBytes == UInt64(limits.tinyBytes))
        worker.respond(first, .deferred, number: 40_000)
        worker.pass(0)
        let second = try #require(try worker.takeForwarded().first)
        #expect(second.allowanceBytes == 40_000)
        worker.respond(second, .hit, Array(value.utf8))
        #expect(client.take() == hit("far") + "END\r\n")
    }

    @Test(arguments: [(0, 1, ReplyStatus.hit), (16_384, 1, .deferred), (16_384, 40_000, .hit), (16_384, 0, .hit)])
    func `a primary with a backlog sends a value only within the allowance`(
        backlog: Int,
        allowance: UInt64,
        status: ReplyStatus
    ) throws {
        #expect(TestClient(worker).ask(set("near")) == "STORED\r\n")
        worker.turn.backlog.add(backlog, for: PeerNumber(2))
        let response = try forwardedGet(allowance: allowance)
        #expect(response.head.status == status)
        #expect(response.value.count + Int(response.head.number) == 40_000)
    }

    @Test(arguments: [(2, 1, ReplyStatus.hit), (3, 1, .deferred), (3, 40_000, .hit)])
    func `while several links are stalled, an idle one gets a large value only within the allowance`(
        stalled: UInt32,
        allowance: UInt64,
        status: ReplyStatus
    ) throws {
        #expect(TestClient(worker).ask(set("near")) == "STORED\r\n")
        for link in 0..<stalled { worker.turn.backlog.add(20_000, for: PeerNumber(10 + link)) }
        let response = try forwardedGet(allowance: allowance)
        #expect(response.head.status == status)
    }

    @Test func `a write waits for its client's earlier read of the key`() throws {
        let client = TestClient(worker)
        client.send("get far\r\ndelete far\r\n")
        let reads = try worker.takeForwarded()
        #expect(reads.map(\.verb) == [.get])
        worker.respond(reads[0], .miss)
        client.pump()
        #expect(try worker.takeForwarded().map(\.verb) == [.delete])
    }

    @Test func `large writes share a window for each primary, which small ones pass`() throws {
        let clients = (0..<4).map { _ in TestClient(worker) }
        for (client, text) in zip(clients, [set("far"), set("far2"), set("away"), "set far2 0 0 1\r\nx\r\n"]) {
            client.send(text)
        }
        let sent = try worker.takeForwarded()
        #expect(sent.map(\.key) == ["far", "away", "far2"])
        #expect(statistics.windowWaits == 1)
        worker.pass(200)
        worker.respond(sent[0], .stored)
        worker.pass(0)
        let queued = try #require(try worker.takeForwarded().first)
        worker.respond(queued, .stored)
        #expect(clients[1].take() == "STORED\r\n")
    }

    @Test func `a queued request times out only if its window makes no progress`() throws {
        let clients = (0..<4).map { _ in TestClient(worker) }
        for client in clients {
            client.send("get far\r\n")
            for request in try worker.takeForwarded() { worker.respond(request, .deferred, number: 16_384) }
        }
        for _ in 0..<2 {
            worker.pass(0)
            let request = try #require(try worker.takeForwarded().first)
            worker.pass(4000)
            worker.respond(request, .hit, [UInt8(ascii: "x")])
        }
        worker.pass(0)
        worker.pass(5000)
        let hit = "VALUE far 0 1\r\nx\r\nEND\r\n"
        #expect(clients.map { $0.take() } == [hit, hit, "END\r\n", "END\r\n"])
        #expect(statistics.clientBytes == 0 && worker.plane.requestCount == 0)
    }

    @Test func `a refused read lets others use the window, returns before them and keeps its deadline`() throws {
        let (reader, writers) = (TestClient(worker), (0..<3).map { _ in TestClient(worker) })
        func next(after milliseconds: UInt64 = 0) throws -> TestWorker.Forwarded {
            worker.pass(milliseconds)
            let sent = try worker.takeForwarded()
            try #require(sent.count == 1)
            return sent[0]
        }
        reader.send("get far\r\n")
        worker.respond(try next(), .deferred, number: 16_384)
        let read = try next()
        for writer in writers { writer.send("set far2 0 0 16384\r\n\(value.prefix(16_384))\r\n") }
        worker.respond(read, .busy)
        let first = try next()
        worker.pass(3000)
        #expect(try first.verb == .set && worker.takeForwarded().isEmpty)
        worker.respond(first, .stored)
        let repeated = try next()
        #expect(repeated.verb == .get)
        worker.respond(repeated, .busy)
        #expect(try next().verb == .set)
        worker.pass(10)
        worker.pass(2100)
        #expect(reader.take() == "END\r\n")
    }

    @Test func `without memory a large value waits and a small one does not`() throws {
        let stuck = exhaustBudget()
        let (large, small) = (TestClient(worker), TestClient(worker))
        large.send("get near\r\n")
        worker.pass(0)
        #expect(large.take() == "")
        #expect(small.ask("set s 0 0 1\r\nx\r\nget s\r\n") == "STORED\r\nVALUE s 0 1\r\nx\r\nEND\r\n")
        _ = stuck[0].take()
        worker.pass(0)
        #expect(large.take() == hit("near") + "END\r\n")
        #expect(worker.plane.counters.forwardedHits == 0)
    }

    @Test func `a large request is read only when there is memory for all of it`() {
        let stuck = exhaustBudget()
        let client = TestClient(worker)
        let request = Array(set("big").utf8)
        client.send(request[..<100])
        #expect(!client.session.mayRead)
        _ = stuck[0].take()
        worker.pass(0)
        client.pump()
        #expect(client.session.mayRead && client.session.reservedInputBytes == request.count)
        client.send(request[100...])
        #expect(client.take() == "STORED\r\n")
        #expect(client.session.reservedInputBytes == 0)
    }

    @Test func `clients without progress are closed only while another waits`() {
        let stuck = exhaustBudget()
        let waiting = TestClient(worker)
        let sessions = (stuck + [waiting]).map(\.session)
        func check(times: UInt8) -> [ClientSession] {
            (0..<times).flatMap { _ in
                worker.pass(ClientBudget.checkMilliseconds)
                return worker.plane.findStalled(among: sessions, now: worker.now.instant)
            }
        }
        #expect(check(times: 50).isEmpty)
        waiting.send("get near\r\n")
        #expect(check(times: ClientBudget.idleChecksMax - 1).isEmpty)
        worker.plane.reclaim(stuck[0].session, sentBytes: ClientBudget.progressBytesMin)
        let stalled = check(times: 1)
        #expect(stalled.count == 1 && stalled.first === stuck[1].session)
        worker.plane.close(stuck[1].session)
        worker.pass(0)
        #expect(waiting.take() == hit("near") + "END\r\n")
    }

    @Test func `a closed connection leaves no deferred read and no charge`() throws {
        let client = TestClient(worker)
        client.send("get" + String(repeating: " far", count: 20) + "\r\n")
        try serve([client])
        #expect(worker.plane.requestCount > 0)
        worker.plane.close(client.session)
        worker.pass(0)
        #expect(statistics.clientBytes == 0 && worker.plane.requestCount == 0)
    }

    @Test func `a winner whose value is dropped asks as a retry, so that it stays the winner`() throws {
        let stuck = exhaustBudget()
        let client = TestClient(worker)
        client.send("mg far v\r\n")
        let first = try #require(try worker.takeForwarded().first)
        var facts = ItemFacts()
        facts.isWinner = true
        worker.respond(first, .hit, Array(value.utf8), facts: facts)
        _ = stuck[0].take()
        worker.pass(0)
        let second = try #require(try worker.takeForwarded().first)
        #expect(second.requestID == first.requestID && second.ageMilliseconds > 0)
    }

    @Test func `a read that expires its item keeps the value, because a repeat would miss`() throws {
        let stuck = exhaustBudget()
        let client = TestClient(worker)
        client.send("gat -1 far\r\n")
        worker.respond(try #require(try worker.takeForwarded().first), .hit, Array(value.utf8))
        #expect(client.take() == hit("far") + "END\r\n")
        #expect(!stuck[0].session.isIdle)
    }
}
