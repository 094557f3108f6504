import Accounts
import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// The command `flush_prefix`.
@Suite struct ClientPrefixFlushTests {
    private let shop: UInt32 = 7
    private let blog: UInt32 = 8
    private let ok = "OK\r\n"

    private func finalized(_ worker: TestWorker = TestWorker(), sessions: SessionPrefixes = .empty) -> TestWorker {
        worker.adopt(CacheAsideSettings(), sessions: sessions, clusterVersion: .newest)
        return worker
    }

    private func client(_ worker: TestWorker, _ tenant: UInt32, storing keys: [String] = []) -> TestClient {
        let client = TestClient(worker)
        worker.plane.open(client.session, tenant: tenant)
        for key in keys { _ = client.ask("set \(key) 0 0 1\r\n1\r\n") }
        return client
    }

    private func found(_ keys: [String], by client: TestClient) -> [String] {
        keys.filter { client.ask("mg \($0)\r\n") == "HD\r\n" }
    }

    /// Runs the worker until it waits for time to pass.
    private func settle(_ node: TestWorker) {
        for _ in 0..<10_000 {
            for completion in exchange(&node.turn.completions, with: []) { node.plane.complete(completion, &node.turn) }
            guard node.plane.nextDeadline <= node.now.instant else { return }
            node.pass(0)
        }
        Issue.record("the worker never comes to rest")
    }

    /// Sends the commands at once, each on its own connection.
    private func flush(_ prefixes: [String], of tenant: UInt32, at node: TestWorker) -> [String] {
        let clients = prefixes.map { _ in client(node, tenant) }
        for (client, prefix) in zip(clients, prefixes) { client.send("flush_prefix \(prefix)\r\n") }
        settle(node)
        return clients.map { $0.take() }
    }

    @Test func `waiting flushes share one rule, and keep to their prefixes and their tenant`() {
        let (node, keys) = (finalized(), ["u:1:a", "u:2:a", "u:3:a", "u:4:a", "u:"])
        let (own, other) = (client(node, shop, storing: keys), client(node, blog, storing: keys))
        #expect(flush(["u:1:", "u:2:", "u:3:", "u:1:"], of: shop, at: node) == [ok, ok, ok, ok])
        #expect(node.shards.flushRuleCount() == 1)
        #expect(found(keys, by: own) == ["u:4:a", "u:"] && found(keys, by: other) == keys)
        let events = node.plane.takeEndedFlushes()
        #expect(events.map { String(decoding: $0.prefix, as: UTF8.self) } == ["u:1:", "u:2:", "u:3:", "u:1:"])
        #expect(events.allSatisfy { $0.tenant == shop && $0.isComplete })
    }

    @Test func `after a flush has outlasted a restart's pause, further ones stay in the input`() {
        let node = finalized()
        let (first, second) = (client(node, shop), client(node, shop, storing: ["b:1"]))
        first.send("flush_prefix a:\r\n")
        node.plane.noteFailedPause(of: first.session)
        second.send("flush_prefix b:\r\n")
        #expect(second.session.isExportable)
        settle(node)
        #expect(first.take() == ok && second.take() == "")
        #expect(second.session.exportState()?.wantsResume == true)
        #expect(found(["b:1"], by: client(node, shop)) == ["b:1"])
    }

    @Test func `sessions stay unless the prefix lies within them`() {
        let (node, keys) = (finalized(sessions: SessionPrefixes(["s."])), ["a:1", "a:s.1", "b:s.1", "b:s.2"])
        let own = client(node, shop, storing: keys)
        #expect(flush(["a:", "b:s.1"], of: shop, at: node) == [ok, ok])
        #expect(found(keys, by: own) == ["a:s.1", "b:s.2"])
    }

    @Test func `a command that arrives during a flush waits for the next one`() {
        let node = finalized()
        let (first, second) = (client(node, shop), client(node, shop))
        first.send("flush_prefix k\r\n")
        for _ in 0..<2 { node.pass(0) }
        // A key of a slice that the first flush has passed.
        var key = "k"
        while Slice.index(of: KeyHash.hash(StoredKey.prefix(of: shop) + Array(key.utf8))) >= 32 {
            key = "k\(KeyHash.hash(Array(key.utf8)))"
        }
        let own = client(node, shop, storing: [key])
        second.send("flush_prefix k\r\n")
        settle(node)
        #expect([first.take(), second.take()] == [ok, ok])
        #expect(found([key], by: own).isEmpty)
    }

    @Test func `only the frequent flushes of a tenant are paced`() {
        let node = finalized()
        let own = client(node, shop, storing: ["k"])
        func pass(_ milliseconds: Int) {
            for _ in 0..<milliseconds {
                settle(node)
                node.pass(1)
            }
        }
        for _ in 0..<4 { #expect(flush(["a"], of: shop, at: node) == [ok]) }
        own.send("flush_prefix k\r\n")
        pass(400)
        #expect(own.take().isEmpty)
        #expect(flush(["a"], of: blog, at: node) == [ok])
        pass(150)
        #expect(own.take() == ok && found(["k"], by: own).isEmpty)
        node.pass(2000)
        #expect(flush(["b"], of: shop, at: node) == [ok])
    }

    @Test func `a tenant whose flushes wait blocks neither another tenant nor an operator`() {
        let node = finalized()
        _ = client(node, shop, storing: ["k"])
        for number in 0..<FlushRules.admittedMax {
            let rule = FlushRule(filter: FlushFilter(prefixes: ["\(number)"], tenant: shop), version: 1)
            node.shards.withEach { $0.flush(by: rule, &node.turn) }
        }
        let replies = flush((0..<100).map { "p\($0)" }, of: shop, at: node)
        #expect(replies.allSatisfy { $0.isEmpty })
        #expect(flush(["k"], of: blog, at: node) == [ok])
        #expect(node.flush(FlushFilter(prefixes: ["k"], tenant: shop)) == .done)
    }

    @Test func `a gateway sends only the prefix, and the node spares the sessions`() throws {
        let (node, gateway) = (finalized(sessions: SessionPrefixes(["s."])), finalized(TestWorker.gateway()))
        let own = client(node, shop, storing: ["a:1", "a:s.1"])
        let remote = client(gateway, shop)
        remote.send("flush_prefix a:\r\n")
        gateway.pass(0)
        try gateway.exchange(with: node)
        #expect(remote.take().isEmpty)
        settle(node)
        try gateway.exchange(with: node)
        #expect(remote.take() == ok && found(["a:1", "a:s.1"], by: own) == ["a:s.1"])
    }

    @Test func `a node checks the tenant and the right of a gateway's key`() throws {
        func admits(_ tenant: String, rights: String) throws -> Bool {
            let material = [UInt8](repeating: 1, count: GatewayKey.bytes)
            let access = GatewayAccess(try GatewayKey(name: "web", tenants: "shop", rights: rights, material: material))
            let scope = FlushScope.prefix([97], tenant: StoredKey.number(ofTenant: tenant))
            return scope.key.withUnsafeBytes { key in
                var frame = RequestFrame(id: 1, epoch: 0, verb: .flush, key: key)
                frame.flags = scope.flags
                return access.admit(&frame)
            }
        }
        let answers = try [
            admits("shop", rights: "flush"), admits("blog", rights: "flush"), admits("shop", rights: "read,write"),
        ]
        #expect(answers == [true, false, false])
    }

    @Test func `it is refused where flushes are off, and until an upgrade is finalized`() {
        var configuration = DataPlaneConfiguration()
        configuration.allowsFlush = false
        let closed = finalized(TestWorker(configuration: configuration))
        #expect(client(closed, shop).ask("flush_prefix a\r\n").hasPrefix("CLIENT_ERROR flush_all not allowed"))
        let gateway = TestWorker.gateway()
        #expect(client(gateway, shop).ask("flush_prefix a\r\n").hasPrefix("SERVER_ERROR flush_prefix"))
        gateway.pass(0)
        #expect(gateway.turn.sends.isEmpty)
    }

    @Test func `a queue fills one filter at a time, and drops the waiters that have given up`() {
        var queues = FlushQueues()
        let origin = Origin(worker: 0, link: 0, id: 0)
        var opened: [Int] = []
        for number in 0..<100 {
            let deadline = Instant(nanoseconds: number < 10 ? 1 : 3)
            let waiter = FlushQueues.QueuedFlush(prefix: Array("p\(number):".utf8), origin: origin, deadline: deadline)
            if queues.add(waiter, tenant: shop) { opened.append(number) }
        }
        var counts: [Int] = []
        while let next = queues.takeNext(of: shop, sessions: .empty, now: Instant(nanoseconds: 2)) {
            counts.append(next.waiters.count)
        }
        #expect(opened == [0] && counts == [FlushFilter.prefixesMax, 90 - FlushFilter.prefixesMax])
    }

    @Test func `many flushes of one tenant outdate no key of another`() {
        var times = FlushTimes()
        times.note(FlushFilter(prefixes: ["all"]), at: 1)
        for number in 2...200 { times.note(FlushFilter(prefixes: ["\(number):"], tenant: shop), at: UInt64(number)) }
        func last(_ key: String, _ tenant: UInt32) -> UInt64 {
            (StoredKey.prefix(of: tenant) + key.utf8).withUnsafeBytes { times.last(of: $0) }
        }
        #expect(last("5:", blog) == 0 && last("all", blog) == 1)
        #expect(last("5:", shop) >= 5 && last("200:", shop) == 200)
    }
}
