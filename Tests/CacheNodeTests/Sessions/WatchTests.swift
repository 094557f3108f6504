import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol
import Testing

@testable import CacheNode

@Suite final class WatchTests {
    /// `@unchecked Sendable`: each test has its own instance, on one thread.
    private final class Exchange: WatchExchange, @unchecked Sendable {
        var queues = WatchQueues()

        func withQueues(_ body: (inout WatchQueues) -> Void) { body(&queues) }
    }

    private let hub = Exchange()
    private var workers: [TestWorker] = []

    private func worker(
        others: [Int: PeerNumber] = [:],
        _ change: (inout DataPlaneConfiguration) -> Void = { _ in }
    ) -> TestWorker {
        var configuration = DataPlaneConfiguration()
        change(&configuration)
        let worker = TestWorker(others: others, configuration: configuration)
        worker.plane.watchExchange = hub
        workers.append(worker)
        return worker
    }

    private func client(_ worker: TestWorker, as user: String) -> TestClient {
        let client = TestClient(worker)
        worker.plane.open(client.session)
        worker.plane.open(client.session, certificate: user)
        return client
    }

    /// Ends an event-loop iteration on every worker, as the shell does.
    private func endTurn() {
        for worker in workers {
            worker.plane.record(hub.queues.topics)
            worker.plane.advanceWatchers(now: worker.now)
        }
    }

    private func watching(_ client: TestClient, _ topics: String = "fetchers mutations deletions") -> TestClient {
        #expect(client.ask("watch \(topics)\r\n") == "OK\r\n")
        endTurn()
        return client
    }

    /// The new lines, without their times and numbers.
    private func lines(_ watcher: TestClient) -> [String] {
        for _ in 0..<2 { endTurn() }
        return watcher.take().split(separator: "\n").map { line in
            String(line.split(separator: " ", maxSplits: 2).last ?? "")
        }
    }

    @Test func `each request of another worker has memcached's line`() {
        let (watcher, client) = (watching(TestClient(worker())), TestClient(worker()))
        endTurn()
        client.session.descriptor = 7
        let (get, store) = ("type=item_get key=", "type=item_store key=")
        let examples = [
            ("get a\r\n", get + "a status=not_found clsid=0 cfd=7 size=0"),
            ("set a 0 90 2 noreply\r\n12\r\n", store + "a status=stored cmd=set ttl=90 clsid=1 cfd=7 size=2"),
            ("gets a\r\n", get + "a status=found clsid=1 cfd=7 size=2"),
            ("append a 0 0 1\r\n3\r\n", store + "a status=stored cmd=append ttl=0 clsid=1 cfd=7 size=3"),
            ("mg a\r\n", get + "a status=found clsid=1 cfd=7 size=3"),
            ("gat 5 a\r\n", get + "a status=found clsid=1 cfd=7 size=3"),
            ("incr a 1000\r\n", get + "a status=found clsid=1 cfd=7 size=4"),
            ("add a 0 1800000005 1\r\nx\r\n", store + "a status=not_stored cmd=add ttl=5 clsid=1 cfd=7 size=1"),
            ("ms a 1 C1\r\nx\r\n", store + "a status=exists cmd=cas ttl=0 clsid=1 cfd=7 size=1"),
            ("ma n N30\r\n", store + "n status=stored cmd=add ttl=30 clsid=1 cfd=7 size=1"),
            ("md a I\r\nmd a\r\n", "type=deleted key=a cmd=md clsid=1 size=0"),
            ("delete a\r\ndelete n\r\n", "type=deleted key=n cmd=delete clsid=1 size=0"),
            ("mg ChsgJQ== b\r\n", get + "%0A%1B%20%25 status=not_found clsid=0 cfd=7 size=0"),
            ("set b 0 0 2000000\r\n", store + "b status=too_large cmd=set ttl=0 clsid=1 cfd=7 size=2000000"),
        ]
        for (request, line) in examples {
            _ = client.ask(request)
            #expect(lines(watcher) == [line], "\(request)")
        }
    }

    @Test func `a forwarded request has its line when it ends, and watch waits for it`() throws {
        let worker = worker(others: [Slice.index(of: KeyHash.hash(Array("a".utf8))): PeerNumber(2)])
        worker.connect(2)
        let (watcher, client) = (watching(TestClient(worker), ""), TestClient(worker))
        #expect(client.ask("set b 0 0 1\r\nx\r\n") == "STORED\r\n")
        #expect(client.ask("get a\r\nwatch\r\n") == "")
        #expect(lines(watcher) == [])
        worker.respond(try #require(try worker.takeForwarded().first), .hit, [65, 66])
        worker.pass(7)
        endTurn()
        #expect(watcher.take() == "ts=1800000000.007000 gid=1 type=item_get key=a status=found clsid=1 cfd=0 size=2\n")
        #expect(client.ask("") == "VALUE a 0 2\r\nAB\r\nEND\r\nOK\r\n")
        #expect(client.ask("get b\r\nquit\r\n") == "" && client.untaken == 0)
    }

    /// The new lines of the subscription 1 to the items without a tenant, from their keys on.
    private func subscribedLines() -> [String] {
        for _ in 0..<2 { endTurn() }
        let text = String(decoding: hub.queues.take(subscription: 1, to: 0), as: UTF8.self)
        return text.split(separator: "\n").map { $0.split(separator: " ").dropFirst(3).joined(separator: " ") }
    }

    @Test func `a subscription names what became of each write, and watch stays within memcached's results`() {
        let worker = worker()
        worker.adopt(CacheAsideSettings(prefixes: ["u:"], holdOffMilliseconds: 2000))
        let (watcher, client) = (watching(TestClient(worker), "mutations deletions"), TestClient(worker))
        hub.queues.subscribe(1, to: 0, now: worker.now.instant)
        endTurn()
        let requests = [
            "get u:1", "delete u:1", "set u:1 0 90 1\r\nx", "delete u:2", "set u:2 0 90 1\r\nx",
            "set a 0 5184000 1\r\nx",
        ]
        for request in requests { _ = client.ask(request + "\r\n") }
        let expected = [
            "key=u%3A1 local=1 status=not_found clsid=0 cfd=0 size=0 us=0",
            "key=u%3A1 status=not_found cmd=delete clsid=1 size=0 us=0",
            "key=u%3A1 status=dropped cmd=set clsid=1 cfd=0 size=1 us=0",
            "key=u%3A2 status=not_found cmd=delete clsid=1 size=0 us=0",
            "key=u%3A2 status=shortened cmd=set ttl=2 clsid=1 cfd=0 size=1 us=0",
            "key=a status=past_expiry cmd=set clsid=1 cfd=0 size=1 us=0",
        ]
        #expect(subscribedLines() == expected)
        let results = lines(watcher).map { $0.split(separator: " ")[2...4].joined(separator: " ") }
        let gone = "status=not_stored cmd=set ttl=0"
        #expect(results == [gone, "status=stored cmd=set ttl=2", gone])
    }

    @Test func `a subscription has the duration of a forwarded read`() throws {
        let worker = worker(others: [Slice.index(of: KeyHash.hash(Array("a".utf8))): PeerNumber(2)])
        worker.connect(2)
        hub.queues.subscribe(1, to: 0, now: worker.now.instant)
        endTurn()
        let client = TestClient(worker)
        _ = client.ask("get a\r\n")
        let forwarded = try #require(try worker.takeForwarded().first)
        worker.pass(7)
        worker.respond(forwarded, .hit, [65])
        #expect(subscribedLines() == ["key=a local=0 status=found clsid=1 cfd=0 size=1 us=7000"])
    }

    @Test func `all keys of an application with only sessions are masked`() throws {
        var (record, options) = (ApplicationRecord(takingOver: "shop"), ApplicationRecord.Options())
        options.sessions = .all
        record.set(options, unixMilliseconds: 5)
        let users = try Users("shop shop read,list -")
        let worker = worker { $0.users = users }
        worker.adopt(CacheAsideSettings(), sessions: SessionPrefixes.empty.adding(ApplicationList([record]).sessions))
        let watcher = watching(client(worker, as: "shop"))
        _ = client(worker, as: "shop").ask("get 9fa8844100ed\r\n")
        #expect(lines(watcher) == ["type=item_get key=... status=not_found clsid=0 cfd=0 size=0"])
    }

    @Test func `a watcher sees only its tenant, needs the right to list, and loses it with its user`() throws {
        let users = try Users("shop shop read,list -\nblog blog read -\nplain - read,list -")
        let worker = worker { $0.users = users }
        #expect(client(worker, as: "blog").ask("watch\r\n") == "CLIENT_ERROR watch commands not allowed\r\n")
        let (shop, plain) = (watching(client(worker, as: "shop")), watching(client(worker, as: "plain")))
        for name in ["shop", "blog", "plain"] { _ = client(worker, as: name).ask("get \(name)\r\n") }
        #expect(lines(shop) == ["type=item_get key=shop status=not_found clsid=0 cfd=0 size=0"])
        #expect(lines(plain) == ["type=item_get key=plain status=not_found clsid=0 cfd=0 size=0"])
        worker.plane.adopt(try Users("shop shop read -"))
        let mayStay = worker.plane.mayStay(shop.session)
        #expect(!mayStay && hub.queues.statistics.watchers == 1)
    }

    @Test func `settings, unknown topics and the limit on watchers refuse it`() {
        for worker in [worker { $0.allowsWatch = false }, worker { $0.listings = .none }] {
            #expect(TestClient(worker).ask("watch\r\n") == "CLIENT_ERROR watch commands not allowed\r\n")
        }
        let client = TestClient(worker())
        #expect(client.ask("watch fetchers all\r\nwatch noreply\r\n") == "ERROR\r\n")
        #expect(client.ask("watch evictions\r\n").hasPrefix("CLIENT_ERROR only"))
        let all = (0..<WatchQueues.watchersMax).map { _ in watching(TestClient(client.worker), "evictions mutations") }
        #expect(client.ask("watch\r\n").hasPrefix("WATCHER_TOO_MANY"))
        for watcher in all { client.worker.plane.close(watcher.session) }
        #expect(hub.queues.topics.isEmpty)
        _ = watching(client)
    }

    @Test(arguments: [true, false]) func `lines beyond the limits are counted for their watcher`(endsTurns: Bool) {
        let watcher = watching(TestClient(worker()))
        let (client, key) = (TestClient(watcher.worker), String(repeating: "k", count: 250))
        for _ in 0..<30 {
            _ = client.ask(String(repeating: "get \(key)\r\n", count: 100))
            if endsTurns { endTurn() }
        }
        let seen = lines(watcher) + lines(watcher)
        let statistics = hub.queues.statistics
        #expect(statistics.skippedLines > 0 && statistics.sentLines + statistics.skippedLines == 3000)
        #expect(seen.count == Int(statistics.sentLines) + 1 && seen.last == "skipped=\(statistics.skippedLines)")
        #expect((statistics.droppedEvents == 0) == endsTurns)
        _ = client.ask("get a\r\n")
        endTurn()
        #expect(watcher.take().contains(" gid=3001 "))
    }

    @Test func `a watcher continues in the next process, unless that forbids it`() throws {
        let old = watching(TestClient(worker()), "deletions")
        let refused = try #require(TestClient(worker { $0.allowsWatch = false }, continuing: old))
        let watcher = try #require(TestClient(worker(), continuing: old))
        #expect(refused.session.isClosing && !watcher.session.isClosing)
        endTurn()
        _ = TestClient(watcher.worker).ask("set a 0 0 1\r\nx\r\ndelete a\r\n")
        #expect(lines(watcher) == ["type=deleted key=a cmd=delete clsid=1 size=0"])
    }
}
