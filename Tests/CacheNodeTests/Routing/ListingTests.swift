import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// A node that is the primary of the even slices, and a second one with the others.
@Suite struct ListingTests {
    private let other = TestWorker()
    private let keys = (0..<3000).map { "key\($0)" }

    private func node(_ scope: ListingScope = .cluster) throws -> TestWorker {
        var configuration = DataPlaneConfiguration()
        configuration.listings = scope
        let odd = stride(from: 1, to: Slice.count, by: 2).map { ($0, PeerNumber(2)) }
        let node = TestWorker(
            others: Dictionary(uniqueKeysWithValues: odd),
            configuration: configuration
        )
        node.connect(2)
        for key in keys { _ = TestClient(isLocal(key) ? node : other).ask("set \(key) 0 0 1\r\nx\r\n") }
        return node
    }

    private func isLocal(_ key: String) -> Bool { Slice.index(of: KeyHash.hash(Array(key.utf8))) % 2 == 0 }

    private func exchange(_ node: TestWorker) throws {
        for body in try other.serveRequests(of: &node.turn) {
            try body.withUnsafeBytes { node.plane.receive(try ResponseFrame($0), from: PeerNumber(2), &node.turn) }
        }
    }

    private func finish(_ client: TestClient) throws -> String {
        var text = client.take()
        for _ in 0..<1000 where client.session.isListing || client.untaken > 0 {
            try exchange(client.worker)
            client.pump()
            text += client.take()
        }
        return text
    }

    private func ask(_ node: TestWorker, _ command: String) throws -> String {
        let client = TestClient(node)
        client.send(command + "\r\n")
        return try finish(client)
    }

    private func listed(_ text: String) -> [String] {
        text.split(whereSeparator: { $0.isWhitespace || $0 == "=" }).filter { $0.hasPrefix("key") && $0 != "key" }
            .map(String.init).sorted()
    }

    @Test(arguments: ["lru_crawler metadump all", "lru_crawler mgdump 1,7", "stats cachedump 1 0"])
    func `one node lists every key of the cluster once`(command: String) throws {
        let text = try ask(try node(), command + "\r\nmn")
        #expect(listed(text) == keys.sorted())
        #expect(text.hasSuffix("END\r\nMN\r\n") || text.hasSuffix("EN\r\nMN\r\n"))
    }

    @Test func `a limit counts for the whole cluster, and other classes are empty`() throws {
        let node = try node()
        #expect(listed(try ask(node, "stats cachedump 1 2000")).count == 2000)
        #expect(try ask(node, "stats cachedump 2 0") == "END\r\n")
        #expect(try ask(node, "lru_crawler metadump 2,3") == "OK\r\nEND\r\n")
        #expect(try ask(node, "lru_crawler mgdump 2") == "OK\r\nEN\r\n")
    }

    @Test func `the setting keeps a listing to the node`() throws {
        let local = keys.filter(isLocal).sorted()
        #expect(listed(try ask(try node(.node), "lru_crawler metadump all")) == local)
        #expect(try ask(try node(.none), "lru_crawler metadump all") == "ERROR metadump not allowed\r\n")
    }

    @Test func `a lost request is repeated, and a restart continues the listing`() throws {
        let node = try node()
        let client = TestClient(node)
        client.send("lru_crawler mgdump all\r\n")
        #expect(!node.turn.sends.isEmpty)
        #expect(!client.session.isExportable)
        node.turn.removeAll()
        node.pass(1000)
        try exchange(node)
        let moved = try #require(TestClient(node, continuing: client))
        #expect(listed(try finish(moved)) == keys.sorted())
    }

    @Test func `a listing without a primary ends with an error, not as if it were complete`() throws {
        let node = try node()
        node.disconnect(2)
        let client = TestClient(node)
        client.send("lru_crawler mgdump all\r\nmn\r\n")
        node.pass(5000)
        #expect(try finish(client).hasSuffix("SERVER_ERROR some slices could not be listed; try again\r\nMN\r\n"))
    }

    @Test func `a client that does not read holds no more than its limit`() throws {
        let node = try node()
        for number in 0..<10_000 { _ = TestClient(other).ask("set key-\(number) 0 0 1\r\nx\r\n") }
        let client = TestClient(node)
        client.send("lru_crawler metadump all\r\n")
        for _ in 0..<200 {
            try exchange(node)
            client.pump()
        }
        #expect(client.session.isListing && node.turn.sends.isEmpty)
        #expect(client.session.output.unsentBytes < ClientSession.outputBytesMax + 1024)
    }
}
