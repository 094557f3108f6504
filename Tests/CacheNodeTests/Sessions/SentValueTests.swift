import CacheStore
import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode

/// Large values that are sent straight from the store, a disk record or another node's response.
@Suite struct SentValueTests {
    /// A socket that accepts a limited number of bytes at once.
    private final class Sink: ValueSender {
        var taken: [UInt8] = []
        var room: Int
        var calls = 0

        init(room: Int) { self.room = room }

        func send(
            _ before: UnsafeRawBufferPointer,
            _ value: ItemValue,
            _ after: UnsafeRawBufferPointer,
            to session: ClientSession
        ) -> Int {
            calls += 1
            let all = Array(before) + value.array + Array(after)
            taken += all.prefix(room)
            return min(room, all.count)
        }
    }

    private static let value = String((0..<20_000).map { Character(UnicodeScalar(UInt8(97 + $0 % 26))) })

    private static let requests = [
        "get large\r\n", "gets large\r\n", "get small large\r\n", "get large small\r\n", "get large large\r\n",
        "mg large v\r\n", "mg large v k s Oabc\r\n", "mg large s\r\n", "mg large\r\n",
        "get small\r\nget large\r\nmg large v\r\nget small\r\n",
    ]

    private func client(_ sender: Sink?) -> TestClient {
        let client = TestClient(TestWorker(others: [Slice.index(of: KeyHash.hash(Array("far".utf8))): PeerNumber(2)]))
        client.worker.connect(2)
        client.worker.plane.valueSender = sender
        _ = client.ask("set large 5 0 \(Self.value.utf8.count)\r\n\(Self.value)\r\nset small 0 0 1\r\n1\r\n")
        return client
    }

    @Test(.slow, arguments: requests, [0, 1, 30, 10_000, 1_000_000])
    func `a client receives the same bytes however much the socket takes`(_ request: String, _ room: Int) {
        let sink = Sink(room: room)
        let client = client(sink)
        let rest = client.ask(request)
        let hasValue = request != "mg large s\r\n" && request != "mg large\r\n"
        #expect((sink.calls > 0) == (hasValue && !request.hasPrefix("get small")))
        #expect(String(decoding: sink.taken, as: UTF8.self) + rest == self.client(nil).ask(request))
    }

    private static let binaryGet: [UInt8] = [0x80, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 3] + repeatElement(0, count: 12)

    /// Requests, each with whether its first reply contains the other node's value.
    private static let forwarded: [(bytes: [UInt8], isSent: Bool)] =
        [
            ("get far", true), ("gats 0 far", true), ("get far far", true), ("get far large", true),
            ("get far large far small", true), ("mg far v k Oabc", true),
            ("mg far v\r\nmg none v q\r\nmg large v", true),
            ("get small far", false), ("mg far s", false), ("me far", false),
        ].map { (Array("\($0)\r\n".utf8), $1) } + [(binaryGet + "far".utf8, true)]

    private func replies(to request: [UInt8], _ sink: Sink?, isReversed: Bool) throws -> [UInt8] {
        let client = TestClient(client(sink).worker)
        client.send(request)
        let responses = try client.worker.takeForwarded().map { ($0, Array("\($0.key.prefix(1))\(Self.value)".utf8)) }
        for (request, value) in isReversed ? responses.reversed() : responses {
            client.worker.respond(request, .hit, value, facts: ItemFacts())
        }
        #expect(client.worker.plane.requestCount == 0)
        return (sink?.taken ?? []) + client.session.output.array()
    }

    /// With 20,021 bytes, the socket stops within the end of a text reply.
    @Test(.slow, arguments: forwarded.indices, [0, 1, 30, 20_021, 1_000_000])
    func `forwarded values arrive whole and in order however much the socket takes`(_ index: Int, _ room: Int) throws {
        let request = Self.forwarded[index]
        let expected = try replies(to: request.bytes, nil, isReversed: false)
        for isReversed in [false, true] {
            let sink = Sink(room: room)
            let isSame = try replies(to: request.bytes, sink, isReversed: isReversed) == expected
            #expect(isSame)
            #expect((sink.calls > 0) == request.isSent)
        }
    }

    @Test(.slow, arguments: [0, 10_000, 1_000_000])
    func `a value leaves from its disk record`(_ room: Int) {
        let (sink, worker) = (Sink(room: room), TestWorker(disk: TestDisk()))
        let client = TestClient(worker)
        worker.plane.valueSender = sink
        #expect(client.ask("set large 5 0 20000\r\n\(Self.value)\r\n") == "STORED\r\n")
        worker.demote(["large"])
        #expect(client.ask("get large\r\n") == "")
        #expect(worker.finishDiskReads() == 1)
        #expect(sink.calls == 1)
        let isWhole =
            sink.taken + client.session.output.array() == Array("VALUE large 5 20000\r\n\(Self.value)\r\nEND\r\n".utf8)
        #expect(isWhole)
    }

    /// The earlier reply's lease is checked only at the end of the iteration.
    @Test func `an earlier reply does not leave with a large value`() {
        let sink = Sink(room: .max)
        let rest = client(sink).ask("get small large\r\n")
        #expect(sink.calls == 0)
        #expect(rest.prefix(11) == "VALUE small")
    }

    @Test(arguments: [false, true])
    func `a very large value is not sent under a lock that other workers need`(sharesShards: Bool) {
        var configuration = DataPlaneConfiguration()
        configuration.sharesShards = sharesShards
        let (sink, client) = (Sink(room: .max), TestClient(TestWorker(configuration: configuration)))
        client.worker.plane.valueSender = sink
        let value = String(repeating: "v", count: 200_000)
        #expect(client.ask("set large 0 0 200000\r\n\(value)\r\n") == "STORED\r\n")
        let rest = client.ask("get large\r\n")
        #expect(sink.calls == (sharesShards ? 0 : 1))
        let isWhole =
            String(decoding: sink.taken, as: UTF8.self) + rest == "VALUE large 0 200000\r\n\(value)\r\nEND\r\n"
        #expect(isWhole)
    }
}
