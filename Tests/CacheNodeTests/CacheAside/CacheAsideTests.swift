import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// Where the clients of a test connect.
enum CacheAsideRoute: CaseIterable {
    case primary
    case gateway
}

/// A node that has every slice, and the worker that clients talk to: the same one, or a gateway's.
final class CacheAsideRig {
    let node: TestWorker
    let front: TestWorker
    let misses: OpenMisses
    private var clients: [TestClient] = []

    init(
        _ route: CacheAsideRoute,
        _ settings: CacheAsideSettings = CacheAsideSettings(prefixes: ["u:"]),
        missesMax: Int = 4096,
        isRestarted: Bool = false,
        hasRoutes: Bool = true
    ) {
        let start = isRestarted ? Instant(nanoseconds: 1 << 40) : nil
        misses = OpenMisses(countMax: missesMax, mayHaveLostMissesAt: start, locks: nil)
        node = TestWorker(openMisses: route == .primary ? misses : nil)
        node.adopt(settings)
        guard route == .gateway else {
            front = node
            return
        }
        let others = Dictionary(uniqueKeysWithValues: (0..<Slice.count).map { ($0, hasRoutes ? PeerNumber(2) : .none) })
        front = TestWorker(others: others, hasStore: false, openMisses: misses)
        if hasRoutes { front.adopt(settings) }
        front.connect(2)
    }

    var counts: CacheAsideCounts { node.shards.cacheAsideCounts()["u:"] ?? CacheAsideCounts() }

    func client(address: UInt64 = 1) -> TestClient {
        let client = TestClient(front)
        client.session.address = address
        clients.append(client)
        return client
    }

    /// Delivers frames and completions until nothing moves.
    func settle() {
        for _ in 0..<100 {
            if front.plane.nextDeadline <= front.now.instant { front.plane.advance(&front.turn) }
            for client in clients where client.untaken > 0 && !client.session.isGone { client.pump() }
            if front.turn.isEmpty, node.turn.isEmpty { return }
            var bodies: [[UInt8]] = []
            if front !== node { bodies = takeBodies(front) }
            for body in bodies {
                body.withUnsafeBytes { try? node.plane.receive(request: $0, from: PeerNumber(2), link: 8, &node.turn) }
            }
            for completion in exchange(&node.turn.completions, with: []) { node.plane.complete(completion, &node.turn) }
            node.turn.signals = []
            for body in takeBodies(node) {
                body.withUnsafeBytes {
                    if let response = try? ResponseFrame($0) {
                        front.plane.receive(response, from: PeerNumber(2), &front.turn)
                    }
                }
            }
        }
        Issue.record("the workers never come to rest")
    }

    private func takeBodies(_ worker: TestWorker) -> [[UInt8]] {
        let bytes = worker.turn.bytes.array()
        defer { worker.turn.removeFrames() }
        return worker.turn.sends.map { Array(bytes[($0.start + Frame.headerBytes)..<$0.end]) }
    }

    func pass(_ milliseconds: UInt64) {
        if front !== node { node.pass(milliseconds) }
        front.pass(milliseconds)
        settle()
    }

    @discardableResult
    func ask(_ client: TestClient, _ text: String) -> String {
        client.send(text)
        settle()
        return client.take()
    }

    @discardableResult
    func set(_ client: TestClient, _ value: String, key: String = "u:1", verb: String = "set") -> String {
        ask(client, "\(verb) \(key) 0 0 \(value.utf8.count)\r\n\(value)\r\n")
    }

    func close(_ client: TestClient) {
        front.plane.close(client.session)
        settle()
    }

    /// Reads the key's value without affecting the open misses of any test client.
    func value(_ key: String = "u:1") -> String? {
        let lines = ask(client(address: 99), "mg \(key) v q\r\nmn\r\n").split(separator: "\r\n")
        return lines.count > 2 ? String(lines[1]) : nil
    }
}

private let (get, delete, end, stored) = ("get u:1\r\n", "delete u:1\r\n", "END\r\n", "STORED\r\n")

private func hit(_ value: String) -> String { "VALUE u:1 0 \(value.utf8.count)\r\n\(value)\r\nEND\r\n" }

@Suite struct StaleSetTests {
    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill is stored, unless its key was invalidated after the miss`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (reader, updater) = (rig.client(), rig.client(address: 2))
        let reads = [get, "gets u:1\r\n", "get u:0 u:1\r\n", "gat 0 u:1\r\n", "mg u:1 v\r\n", "mg u:1 v T30\r\n"]
        let invalidations = [
            delete, "md u:1\r\n", "incr u:1 1\r\n", "set u:1 0 0 1\r\nx\r\n", "touch u:1 -1\r\n", "flush_all\r\n",
        ]
        for (read, invalidation) in zip(reads, invalidations) {
            rig.ask(updater, delete)
            rig.ask(reader, read)
            rig.ask(updater, invalidation)
            #expect(rig.set(reader, "old") == stored)
            #expect(rig.value() == nil, "\(read) and \(invalidation)")
            rig.ask(reader, read)
            #expect(rig.set(reader, "new") == stored)
            rig.pass(2000)
            #expect(rig.value() == "new", "\(read)")
        }
        #expect((rig.counts.staleSets, rig.counts.refills, rig.counts.unverifiedSets) == (6, 6, 0))
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `other keys are as before`(route: CacheAsideRoute) {
        let (rig, key) = (CacheAsideRig(route), "s:1")
        let client = rig.client()
        #expect(rig.ask(client, "get \(key)\r\n") == end)
        #expect(rig.ask(rig.client(), "get \(key)\r\n") == end)
        rig.ask(client, "delete \(key)\r\n")
        rig.set(client, "old", key: key)
        #expect(rig.value(key) == "old")
        #expect(rig.misses.statistics(now: rig.front.now.instant).count == 0)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `an outdated add leaves the item alone, and the read after it makes nobody wait`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (reader, other) = (rig.client(), rig.client(address: 2))
        rig.ask(reader, get)
        rig.ask(other, delete)
        #expect(rig.set(reader, "old", verb: "add") == "NOT_STORED\r\n")
        #expect(rig.ask(reader, get) == end)
        #expect(rig.ask(other, get) == end)
        rig.ask(other, delete)
        rig.set(rig.client(address: 3), "lock", verb: "add")
        #expect(rig.set(other, "old", verb: "add") == "NOT_STORED\r\n")
        #expect(rig.value() == "lock")
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a delayed flush outdates the misses before it takes effect`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let reader = rig.client()
        rig.ask(reader, "flush_all 2\r\n")
        rig.ask(reader, get)
        rig.pass(3000)
        rig.set(reader, "old")
        #expect(rig.value() == nil)
        rig.ask(reader, get)
        rig.set(reader, "new")
        #expect(rig.value() == "new")
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a miss is forgotten after the window`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let client = rig.client()
        rig.ask(client, get + delete)
        rig.pass(10_000)
        rig.set(client, "late")
        #expect(rig.value() == "late")
        #expect(rig.misses.statistics(now: rig.front.now.instant).expired == 1)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill that has waited through a long stall is outdated although its miss has expired`(
        route: CacheAsideRoute
    ) {
        let rig = CacheAsideRig(route)
        let reader = rig.client()
        rig.front.plane.noteConnected(reader.session, at: rig.front.now.instant, now: rig.front.now.instant)
        rig.ask(reader, get + delete)
        rig.pass(15_000)
        rig.front.plane.noteStall(now: rig.front.now.instant)
        #expect(rig.set(reader, "old") == stored)
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a primary whose time is ahead drops a refill instead of shortening it`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        rig.node.shards.withEach { $0.features.setClockAhead(true) }
        let (first, second) = (rig.client(), rig.client())
        rig.ask(first, get)
        rig.ask(first, delete)
        rig.ask(second, get)
        rig.set(second, "old")
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases, [false, true])
    func `threads that swap their connections leave a stale value for at most a second`(
        route: CacheAsideRoute,
        isStaleFirst: Bool
    ) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let (first, second) = (rig.client(), rig.client())
        rig.ask(first, get)
        rig.ask(first, delete)
        rig.ask(second, get)
        if !isStaleFirst { rig.set(first, "new") }
        rig.set(second, "old")
        #expect(rig.value() == "old")
        rig.pass(1000)
        #expect(rig.value() == nil)
        if isStaleFirst { rig.set(first, "new") }
        // All misses have closed, so the next refill lasts. It comes through a third connection.
        rig.ask(first, get)
        rig.set(rig.client(), "newest")
        rig.pass(5000)
        #expect(rig.value() == "newest")
        #expect(rig.counts.shortenedRefills == 1)
    }

    @Test(arguments: CacheAsideRoute.allCases, [false, true])
    func `a read that arrives after its client has given up does not make an old refill valid`(
        route: CacheAsideRoute,
        isRepeated: Bool
    ) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let (abandoned, reader) = (rig.client(), rig.client())
        rig.ask(reader, get)
        rig.ask(rig.client(address: 2), delete)
        if isRepeated { rig.set(reader, "old") }
        rig.ask(abandoned, get)
        rig.close(abandoned)
        rig.set(rig.client(), "old")
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a repeated refill leaves the miss of a closed connection open`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let (slow, repeater) = (rig.client(), rig.client())
        rig.ask(slow, get)
        rig.close(slow)
        rig.ask(rig.client(address: 2), delete)
        rig.ask(repeater, get)
        rig.set(repeater, "new")
        rig.set(rig.client(), "new")
        rig.set(rig.client(), "old")
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill is judged although a repeated one has used its connection`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let (stuck, lent) = (rig.client(), rig.client())
        rig.ask(stuck, get)
        rig.set(stuck, "first")
        rig.ask(rig.client(address: 2), delete)
        rig.ask(lent, get)
        rig.set(lent, "first")
        rig.ask(rig.client(address: 2), delete)
        rig.set(lent, "old")
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill after a reconnect is not judged by a miss that came later`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let (stuck, reconnected, other) = (rig.client(), rig.client(), rig.client())
        rig.ask(stuck, get)
        rig.front.plane.noteConnected(reconnected.session, at: nil, now: rig.front.now.instant)
        rig.pass(10)
        rig.ask(rig.client(address: 2), delete)
        rig.ask(other, get)
        rig.set(reconnected, "old")
        #expect(rig.value() == nil)
        rig.set(other, "new")
        #expect(rig.value() == "new")
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill that another connection repeats is judged by the first one's miss`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0))
        let first = rig.client()
        rig.ask(first, get)
        rig.ask(rig.client(), delete)
        rig.set(first, "old")
        rig.set(rig.client(), "old")
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a refill is judged although another thread has closed its miss and the other's has expired`(
        route: CacheAsideRoute
    ) {
        let rig = CacheAsideRig(route)
        let (first, second) = (rig.client(), rig.client())
        rig.ask(first, get)
        rig.pass(7000)
        rig.ask(second, get)
        rig.set(second, "first")
        rig.ask(first, delete)
        rig.pass(3500)
        #expect(rig.set(second, "second") == stored)
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `after a restart a write without a miss is outdated if its key was deleted within the window`(
        route: CacheAsideRoute
    ) {
        let rig = CacheAsideRig(route, isRestarted: true)
        let (reader, other) = (rig.client(), rig.client())
        rig.set(reader, "kept", key: "u:2")
        #expect(rig.value("u:2") == "kept")
        rig.ask(other, delete)
        // A later miss on another connection does not make the write valid.
        rig.ask(other, get)
        #expect(rig.set(reader, "old") == stored)
        #expect(rig.value() == nil)
        #expect(rig.counts.unverifiedSets == 1)
        rig.set(other, "new")
        #expect(rig.value() == "new")
        rig.pass(10_000)
        rig.ask(other, delete)
        rig.set(reader, "later")
        #expect(rig.value() == "later")
    }

    @Test func `a write that a gateway takes before it has the settings is checked against recent deletes`() {
        let rig = CacheAsideRig(.gateway, isRestarted: true, hasRoutes: false)
        _ = TestClient(rig.node).ask(delete)
        let reader = rig.client()
        #expect(rig.set(reader, "old").isEmpty)
        rig.front.adopt(CacheAsideSettings(prefixes: ["u:"]), primary: PeerNumber(2))
        rig.settle()
        #expect(reader.take() == stored)
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a miss that a full table has dropped still stops its refill`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, missesMax: 64)
        let (reader, bulk) = (rig.client(), rig.client(address: 2))
        rig.ask(reader, get)
        rig.ask(bulk, delete)
        rig.ask(bulk, "get " + (2..<500).map { "u:\($0)" }.joined(separator: " ") + "\r\n")
        let statistics = rig.misses.statistics(now: rig.front.now.instant)
        #expect((statistics.count, statistics.dropped, statistics.isOverflowing) == (64, 435, true))
        rig.set(reader, "old")
        #expect(rig.value() == nil)
        rig.pass(10_000)
        #expect(!rig.misses.statistics(now: rig.front.now.instant).isOverflowing)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a repeated refill is in doubt if an older miss may have been dropped`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], waitMilliseconds: 0), missesMax: 64)
        let (shared, bulk) = (rig.client(), rig.client(address: 2))
        rig.ask(shared, get)
        rig.ask(bulk, delete)
        rig.ask(bulk, "get " + (2..<500).map { "u:\($0)" }.joined(separator: " ") + "\r\n")
        rig.ask(shared, get)
        rig.set(shared, "old")
        rig.set(rig.client(), "old")
        rig.pass(2000)
        #expect(rig.value() == nil)
    }

    @Test func `a miss by timeout has no bound, and a refill that has timed out may be repeated`() {
        let rig = CacheAsideRig(.gateway)
        let reader = rig.client()
        for request in [get, "set u:1 0 0 3\r\nold\r\n"] {
            reader.send(request)
            rig.front.turn.removeAll()
            rig.pass(5000 - 100)
            rig.pass(100)
            #expect(!reader.take().isEmpty)
        }
        #expect(rig.set(rig.client(), "old") == stored)
        #expect(rig.value() == nil)
        #expect(rig.counts.unverifiedSets == 1)
    }

    @Test(arguments: [false, true])
    func `a miss stays open while the reply to its refill waits behind another`(hasGivenUp: Bool) {
        let rig = CacheAsideRig(.primary)
        rig.node.publish(Slice.index(of: KeyHash.hash(Array("far".utf8))), PeerNumber(2))
        rig.node.adopt(CacheAsideSettings(prefixes: ["u:"]))
        let reader = rig.client()
        rig.ask(reader, get + delete)
        #expect(rig.ask(reader, "get far\r\nset u:1 0 0 3\r\nold\r\n").isEmpty)
        if hasGivenUp { rig.close(reader) }
        rig.pass(5000)
        rig.set(rig.client(), "again")
        #expect(rig.value() == (hasGivenUp ? nil : "again"))
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `the refills of a shared connection take its misses from the newest to the oldest`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let shared = rig.client()
        for request in [get, delete, get, get, get] { rig.ask(shared, request) }
        #expect(rig.misses.statistics(now: rig.front.now.instant).count == 2)
        for value in ["3", "2", "1", "0"] {
            rig.set(shared, value)
            #expect(rig.value() == (value == "0" ? nil : value))
        }
    }

    @Test func `a bound from before the primary had the prefix, or from another generation, is outdated`() {
        let rig = CacheAsideRig(.gateway)
        let reader = rig.client()
        let generation = NodeGeneration(node: NodeID(high: 0, low: 1), generation: 2)
        let changes = [
            { rig.node.shards.withEach { $0.begin(generation) } },
            {
                rig.node.adopt(CacheAsideSettings(prefixes: ["x"]))
                rig.ask(reader, delete)
                rig.node.adopt(CacheAsideSettings(prefixes: ["u:"]))
            },
            { rig.node.adopt(CacheAsideSettings()) },
        ]
        for change in changes {
            rig.ask(reader, get)
            change()
            #expect(rig.set(reader, "old") == stored)
            #expect(rig.value() == nil)
        }
    }

    @Test func `the longest prefix counts, in any tenant`() {
        let prefixes = KeyPrefixes(["*", "u:", "u:big:", "é"])
        func name(_ key: [UInt8]) -> String? {
            key.withUnsafeBytes { prefixes.index(of: $0) }.map { prefixes.names[$0] }
        }
        #expect(["u:big:1", "u:b", "u", "été"].map { name(Array($0.utf8)) } == ["u:big:", "u:", "*", "é"])
        #expect(name(StoredKey.prefix(of: 7) + Array("u:1".utf8)) == "u:")
        #expect(Array("v".utf8).withUnsafeBytes { KeyPrefixes(["u", "vv"]).index(of: $0) } == nil)
    }
}

@Suite struct StampedeTests {
    /// One client that has missed, and others that wait for it.
    private func stampede(_ rig: CacheAsideRig, readers: Int = 3) -> (first: TestClient, others: [TestClient]) {
        let (first, others) = (rig.client(), (0..<readers).map { _ in rig.client() })
        #expect(rig.ask(first, get) == end)
        for other in others { #expect(rig.ask(other, get).isEmpty) }
        return (first, others)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `the readers of a fragment do not wait, and its refills stay protected`(route: CacheAsideRoute) {
        func waits(_ key: String, _ rig: CacheAsideRig) -> Bool {
            rig.ask(rig.client(), "get \(key)\r\n")
            return rig.ask(rig.client(address: 2), "get \(key)\r\n").isEmpty
        }
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["*"]))
        for key in ["views/a", "shop:views/a", ":1:template.cache.a"] { #expect(!waits(key, rig), "\(key)") }
        #expect(waits("reviews/a", rig))
        let reader = rig.client(address: 3)
        rig.ask(reader, "get views/b\r\ndelete views/b\r\n")
        rig.set(reader, "old", key: "views/b")
        #expect(rig.value("views/b") == nil)
        let own = CacheAsideRig(route, CacheAsideSettings(prefixes: ["*"], noWaitPrefixes: ["u:"]))
        #expect(waits("views/a", own) && !waits("u:1", own))
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `readers wait for a refill, and get its value`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (first, others) = stampede(rig)
        let (meta, touching) = (rig.client(), rig.client())
        #expect(rig.ask(meta, "mg u:1 v Oa\r\n").isEmpty)
        #expect(rig.ask(touching, "gat 0 u:1\r\n").isEmpty)
        rig.pass(200)
        rig.set(first, "v")
        #expect((others + [touching]).allSatisfy { $0.take() == hit("v") })
        #expect(meta.take() == "VA 1 Oa\r\nv\r\n")
        #expect((rig.counts.queriesSaved, rig.counts.waitTimeouts, rig.front.plane.requestCount) == (5, 0, 0))
    }

    @Test(arguments: CacheAsideRoute.allCases, [false, true])
    func `exactly one reader misses if the refill is outdated or its client closes`(
        route: CacheAsideRoute,
        closes: Bool
    ) {
        let rig = CacheAsideRig(route)
        let (first, others) = stampede(rig)
        if closes {
            rig.close(first)
        } else {
            rig.ask(rig.client(address: 2), delete)
            rig.set(first, "old")
        }
        #expect(others.map { $0.take() } == [end, "", ""])
        rig.set(others[0], "new")
        #expect(others.map { $0.take() } == ["", hit("new"), hit("new")])
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `multi-gets, quiet reads, mg with N and the refilling connection never wait`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (first, _) = stampede(rig)
        #expect(rig.ask(first, get) == end)
        for read in ["get u:2 u:1\r\n", "mg u:1 v q\r\nmn\r\n", "mg u:1\r\n", get + "version\r\n", "mg u:1 v N30\r\n"] {
            #expect(!rig.ask(rig.client(), read).isEmpty, "\(read)")
        }
        #expect(rig.front.plane.requestCount == 0)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `the next request ends a wait with a miss that has a bound`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (_, others) = stampede(rig)
        #expect(rig.set(others[0], "v") == end + stored)
        #expect(others[1].take() == hit("v"))
        #expect(rig.counts.refills == 1)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `the reads of one key on a shared connection wait together`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (first, others) = stampede(rig, readers: 1)
        let batched = rig.client()
        #expect(rig.ask(others[0], get).isEmpty && rig.ask(others[0], get).isEmpty)
        #expect(rig.ask(batched, get + get).isEmpty)
        rig.set(first, "v")
        #expect(others[0].take() == String(repeating: hit("v"), count: 3))
        #expect(batched.take() == hit("v") + hit("v"))
    }

    @Test(arguments: CacheAsideRoute.allCases, ["get other\r\n", "mn\r\n", "set u:1 0 0"])
    func `any other input ends the wait of a shared connection`(route: CacheAsideRoute, input: String) {
        let rig = CacheAsideRig(route)
        let (_, others) = stampede(rig, readers: 1)
        #expect(rig.ask(others[0], get).isEmpty)
        #expect(rig.ask(others[0], input).hasPrefix(end + end))
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a shared connection never waits for its own refill`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (first, shared) = (rig.client(), rig.client())
        #expect(rig.ask(first, get + get) == end + end)
        #expect(rig.ask(shared, get + get).isEmpty)
        rig.close(first)
        #expect(shared.take() == end + end)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `after a timeout readers miss at once until the key is stored`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (_, others) = stampede(rig)
        rig.pass(249)
        #expect(others.allSatisfy { $0.take().isEmpty })
        rig.pass(1)
        #expect(others.allSatisfy { $0.take() == end })
        #expect(rig.counts.waitTimeouts == 3)
        for _ in 0..<5 {
            rig.pass(9000)
            #expect(rig.ask(rig.client(), get) + rig.ask(rig.client(), get) == end + end)
        }
        rig.set(rig.client(address: 2), "v")
        rig.ask(others[0], delete)
        _ = stampede(rig)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `clients that close without a refill do not make a queue`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (first, others) = stampede(rig, readers: 10)
        for client in [first, others[0], others[1]] { rig.close(client) }
        #expect(others.dropFirst(2).allSatisfy { $0.take() == end })
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a client that gives up its wait counts as a timeout`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route)
        let (_, others) = stampede(rig)
        rig.front.plane.endWait(of: others[0].session)
        rig.pass(100)
        #expect(others[0].take() == end)
        rig.close(others[1])
        #expect(rig.ask(rig.client(), get) == end)
        #expect(rig.counts.waitTimeouts >= 1)
    }

    @Test(arguments: [0, 7] as [UInt32])
    func `a refill is ended only in the name of its key's tenant`(tenant: UInt32) {
        let rig = CacheAsideRig(.primary)
        let key = Array("u:1".utf8)
        key.withUnsafeBytes {
            var frame = RequestFrame(id: 1, epoch: 1, verb: .get, key: $0)
            frame.cacheAside = .mayWait
            rig.node.receive(frame)
        }
        let miss = try? ResponseFrame(UnsafeRawBufferPointer(rebasing: rig.node.turn.bytes.bytes[Frame.headerBytes...]))
            .head
        rig.node.turn.removeAll()
        let reader = rig.client()
        #expect(rig.ask(reader, get).isEmpty)
        StoredKey.prefix(of: tenant).withUnsafeBytes {
            var frame = RequestFrame(id: 0, epoch: 0, verb: .endRefill, key: $0)
            (frame.refillHash, frame.bound) = (KeyHash.hash(key), miss?.missBound.value ?? 0)
            rig.node.receive(frame)
        }
        rig.settle()
        #expect(reader.take() == (tenant == 0 ? end : ""))
    }

    @Test func `readers go to the slice's next primary at once`() throws {
        let rig = CacheAsideRig(.gateway)
        _ = stampede(rig)
        rig.front.connect(3)
        rig.front.adopt(CacheAsideSettings(prefixes: ["u:"]), epoch: 2, primary: PeerNumber(3))
        #expect(try rig.front.takeForwarded(epoch: 2).map(\.peer.value) == [3, 3, 3])
    }
}

@Suite struct CacheAsideTablesTests {
    @Test func `the invalidations never deny one, and rarely doubt a refill of 20 ms at 50,000 a second`() {
        var random = Xoshiro256(seed: 71)
        // The table size of a node with 64 MiB.
        var table = Invalidations(slices: 1, bytesMax: 1 << 20)
        var open: [(hash: UInt64, stamp: UInt64, isRaced: Bool)] = []
        var (denied, dropped, unraced) = (0, 0, 0)
        for now in 1...UInt64(4000) {
            for _ in 0..<50 { table.note(random.next(), now: now) }
            for index in 0..<10 {
                let hash = random.next()
                open.append((hash, table.stamp(now: now), index == 0))
                if index == 0 { table.note(hash, now: now) }
            }
            while open.count > 200 {
                let miss = open.removeFirst()
                let isValid = table.isInvalidated(miss.hash, 0, after: miss.stamp) == .no
                if miss.isRaced {
                    denied += isValid ? 1 : 0
                } else {
                    (dropped, unraced) = (dropped + (isValid ? 0 : 1), unraced + 1)
                }
            }
        }
        #expect(denied == 0, "seed 71")
        #expect(dropped * 1000 < unraced, "\(dropped) of \(unraced), seed 71")
    }

    @Test func `a tiny table of invalidations denies none either`() {
        var random = Xoshiro256(seed: 72)
        var table = Invalidations(slices: 1, bytesMax: 128)
        var last: [UInt64: UInt64] = [:]
        for now in 1...UInt64(5000) {
            let hash = KeyHash.mix(random.next() % 40)
            last[hash] = table.stamp(now: now / 3)
            table.note(hash, now: now / 3)
            let asked = KeyHash.mix(random.next() % 40)
            guard let before = last[asked] else { continue }
            let answer = table.isInvalidated(asked, 0, after: before)
            #expect(answer != .no, "seed 72")
        }
    }

    @Test func `a key that is never set takes few entries, and its old misses expire`() {
        var table = MissTable(capacity: 64)
        for now in 1...UInt64(30_000) {
            table.advance(to: now, windowMilliseconds: 10_000)
            table.open(5, connection: 1, bound: now, slack: now)
        }
        let (count, dropped, match) = (table.count, table.droppedCount, table.match(5, connection: 1))
        #expect(count <= 11 && dropped == 0)
        #expect(match?.bound == 30_000)
        #expect((20_001...21_252).contains(match?.oldestBound ?? 0))
    }

    @Test func `the table of misses agrees with a list`() {
        var random = Xoshiro256(seed: 73)
        var table = MissTable(capacity: 64)
        var list: [(group: UInt64, connection: UInt32, bound: UInt64, isOpen: Bool)] = []
        // Steps are longer than an eighth of the window, so no misses share an entry. The step number is the bound.
        for step in 1...UInt64(5000) {
            table.advance(to: step * 130, windowMilliseconds: 1000)
            list.removeAll { (step - $0.bound) * 130 >= 1000 }
            // The two groups share a bucket.
            let (group, connection) = ((random.next() % 2) << 20, UInt32(1 + random.next() % 3))
            let open = list.indices.filter { list[$0].group == group && list[$0].isOpen }
            let index = open.last { list[$0].connection == connection } ?? open.last
            let oldest = list.first { $0.group == group }?.bound ?? 0
            let expected = index.map {
                MissTable.Match(bound: list[$0].bound, oldestBound: oldest, isOwn: list[$0].connection == connection)
            }
            let match = table.match(group, connection: connection)
            #expect(match == expected, "step \(step), seed 73")
            if let index, random.next() % 2 == 0 {
                table.close(group, connection: connection, bound: list[index].bound)
                list[index].isOpen = false
                if open.count == 1 { list.removeAll { $0.group == group } }
            } else {
                table.open(group, connection: connection, bound: step, slack: step)
                list.append((group, connection, step, true))
            }
        }
    }

    @Test func `a role travels with its verb, and is refused with another`() throws {
        func decode(_ verb: RequestFrame.Verb, _ role: CacheAsideRole) -> CacheAsideRole? {
            var buffer = ByteBuffer()
            [UInt8(1)].withUnsafeBytes {
                var frame = RequestFrame(id: 1, epoch: 1, verb: verb, key: $0)
                frame.cacheAside = role
                frame.append(to: &buffer)
            }
            return try? RequestFrame(UnsafeRawBufferPointer(rebasing: buffer.bytes[Frame.headerBytes...])).cacheAside
        }
        #expect(
            [decode(.get, .hasTimedOut), decode(.add, .unmatched), decode(.set, .none)] == [
                .hasTimedOut, .unmatched, CacheAsideRole.none,
            ]
        )
        #expect([decode(.delete, .refill), decode(.set, .mayWait), decode(.get, .refill)] == [nil, nil, nil])
    }
}
