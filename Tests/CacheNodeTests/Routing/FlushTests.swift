import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct FlushTests {
    /// A request of this worker to flush slices of another node.
    private struct Inquiry {
        var peer: PeerNumber
        var id: UInt64
        var slices: [SliceEpoch]
    }

    private static let own = 0..<(Slice.count / 2)

    /// A node that is the primary of half of the slices; two others share the rest unevenly.
    private func worker() -> TestWorker {
        var others: [Int: PeerNumber] = [:]
        for slice in Self.own.upperBound..<Slice.count { others[slice] = PeerNumber(slice % 3 == 0 ? 2 : 3) }
        let worker = TestWorker(others: others)
        worker.connect(2)
        worker.connect(3)
        return worker
    }

    private func takeInquiries(_ worker: TestWorker) throws -> [Inquiry] {
        defer { worker.turn.removeAll() }
        return try worker.turn.sends.map { send in
            guard case .peer(let peer) = send.target else { throw MalformedBytes() }
            let raw = UnsafeRawBufferPointer(rebasing: worker.turn.bytes.bytes[send.start..<send.end])
            let frame = try RequestFrame(UnsafeRawBufferPointer(rebasing: raw[Frame.headerBytes...]))
            #expect(frame.verb == .flush)
            return Inquiry(peer: peer, id: frame.id, slices: Array(try FlushList(frame.value)))
        }
    }

    private func respond(_ worker: TestWorker, _ inquiry: Inquiry, flushed: some Sequence<Int>) {
        var list = ByteBuffer()
        for slice in flushed { FlushedSlices.append(slice, to: &list) }
        worker.plane.receive(
            ResponseFrame(id: inquiry.id, ReplyHead(.done), value: list.bytes),
            from: inquiry.peer,
            &worker.turn
        )
    }

    @Test func `each other primary gets one request for all of its slices`() throws {
        let worker = worker()
        let client = TestClient(worker)
        client.send("flush_all\r\nset near 0 0 1\r\nx\r\n")
        let asked = try takeInquiries(worker)
        #expect(asked.map(\.peer) == [PeerNumber(2), PeerNumber(3)])
        #expect(asked.map(\.slices.count).reduce(Self.own.count, +) == Slice.count)
        #expect(asked.allSatisfy { $0.slices.allSatisfy { $0.epoch == 1 } })
        respond(worker, asked[0], flushed: asked[0].slices.map(\.slice))
        #expect(client.take() == "")
        #expect(client.untaken > 0, "what comes behind a flush must not be flushed by it")
        respond(worker, asked[1], flushed: asked[1].slices.map(\.slice))
        client.pump()
        #expect(client.take() == "OK\r\nSTORED\r\n")
    }

    @Test func `a slice that was not flushed is retried at its current primary`() throws {
        let worker = worker()
        let client = TestClient(worker)
        client.send("flush_all\r\n")
        let asked = try takeInquiries(worker)
        let moved = asked[1].slices[7].slice
        respond(worker, asked[0], flushed: asked[0].slices.map(\.slice))
        respond(worker, asked[1], flushed: asked[1].slices.map(\.slice).filter { $0 != moved })
        worker.publish(moved, PeerNumber(2))
        worker.pass(5)
        let again = try takeInquiries(worker)
        #expect(again.map(\.peer) == [PeerNumber(2)])
        #expect(again.first?.slices.map(\.slice) == [moved])
        respond(worker, try #require(again.first), flushed: [moved])
        #expect(client.take() == "OK\r\n")
    }

    @Test func `a flush is retried when a lost node returns, and fails at its deadline`() throws {
        for returns in [true, false] {
            let worker = worker()
            let client = TestClient(worker)
            client.send("flush_all\r\nflush_all noreply\r\n")
            let asked = try takeInquiries(worker)
            respond(worker, asked[0], flushed: asked[0].slices.map(\.slice))
            worker.disconnect(3)
            worker.pass(5)
            #expect(try takeInquiries(worker).isEmpty)
            if returns {
                worker.connect(3)
                worker.pass(5)
                let again = try #require(try takeInquiries(worker).first)
                respond(worker, again, flushed: again.slices.map(\.slice))
                #expect(client.take() == "OK\r\n")
            } else {
                worker.pass(5000)
                #expect(client.take() == "SERVER_ERROR some slices could not be flushed; try again\r\n")
            }
        }
    }

    @Test func `no more flushes than a worker may have are under way, and the next ones wait`() throws {
        let worker = worker()
        let clients = (0...FlushCoordinator<Int>.flushesMax).map { _ in TestClient(worker) }
        for client in clients { client.send("flush_all\r\n") }
        let asked = try takeInquiries(worker)
        #expect(asked.count == 2 * FlushCoordinator<Int>.flushesMax)
        let last = try #require(clients.last)
        #expect(last.untaken > 0)
        for inquiry in asked.prefix(2) { respond(worker, inquiry, flushed: inquiry.slices.map(\.slice)) }
        #expect(clients[0].take() == "OK\r\n")
        last.pump()
        #expect(last.untaken == 0)
        #expect(try takeInquiries(worker).count == 2)
    }

    @Test func `the end of a batch waits for a flush that is not answered`() throws {
        let worker = worker()
        let client = TestClient(worker)
        client.send("flush_all noreply\r\nmn\r\n")
        #expect(client.take() == "")
        for inquiry in try takeInquiries(worker) { respond(worker, inquiry, flushed: inquiry.slices.map(\.slice)) }
        client.pump()
        #expect(client.take() == "MN\r\n")
    }

    @Test func `a node flushes and reports the slices that it serves in the requested epoch`() throws {
        let worker = worker()
        let client = TestClient(worker)
        _ = client.ask("set near 0 0 1\r\nx\r\n")
        let near = Slice.index(of: KeyHash.hash(Array("near".utf8)))
        try #require(Self.own.contains(near))
        func flushed(_ entries: [SliceEpoch]) throws -> [Int] {
            var list = ByteBuffer()
            for entry in entries { FlushList.append(entry, to: &list) }
            let noKey = UnsafeRawBufferPointer(start: nil, count: 0)
            let frame = RequestFrame(id: 5, epoch: 0, verb: .flush, key: noKey, value: list.bytes)
            worker.receive(frame)
            defer { worker.turn.removeAll() }
            let (_, body, _) = try #require(try Frame.next(in: worker.turn.bytes.bytes))
            let response = try ResponseFrame(body)
            #expect(response.id == 5)
            return Array(try FlushedSlices(response.value))
        }
        let foreign = Self.own.upperBound + 1
        #expect(try flushed([SliceEpoch(slice: near, epoch: 0), SliceEpoch(slice: foreign, epoch: 1)]).isEmpty)
        #expect(client.ask("get near\r\n") == "VALUE near 0 1\r\nx\r\nEND\r\n")
        #expect(try flushed([SliceEpoch(slice: near, epoch: 1), SliceEpoch(slice: foreign, epoch: 1)]) == [near])
        #expect(client.ask("get near\r\n") == "END\r\n")
    }

    @Test func `a later flush also removes items with versions from a faster clock`() throws {
        let cluster = TestCluster(1)
        cluster.start([0])
        cluster.now.unixMilliseconds += 5000
        _ = cluster.request(0, .set, Keys.all[0], "a")
        cluster.now.unixMilliseconds -= 5000
        #expect(cluster.request(0, .flush, [], exptime: 1) == .done(.done, []))
        cluster.pass(900)
        #expect(cluster.request(0, .get, Keys.all[0]) == .done(.hit, Array("a".utf8)))
        cluster.pass(4200)
        #expect(cluster.request(0, .get, Keys.all[0]) == .done(.miss, []))
    }
}
