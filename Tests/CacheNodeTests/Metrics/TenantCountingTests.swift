import Accounts
import ClusterCore
import MemcacheProtocol
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct TenantCountingTests {
    private let shop = StoredKey.number(ofTenant: "shop")
    private let blog = StoredKey.number(ofTenant: "blog")

    @Test func `only the first prefixes that a tenant flushes in a minute are named`() {
        var prefixes = NamedPrefixes()
        func name(_ prefix: String, of tenant: UInt32, at milliseconds: UInt64 = 0) -> String {
            var flush = ClientFlush(tenant: tenant, user: "", address: "", began: 0)
            flush.prefix = Array(prefix.utf8)
            let now = Instant(nanoseconds: 1).advanced(byMilliseconds: milliseconds)
            return String(decoding: prefixes.limit(flush, now: now).prefix, as: UTF8.self)
        }
        let first = (0..<NamedPrefixes.countMax).map { "user:\($0):" }
        let names = (first + first + ["page:", ""]).map { name($0, of: shop) }
        #expect(names == first + first + ["...", ""])
        let later = [name("page:", of: blog), name("page:", of: shop, at: NamedPrefixes.periodMilliseconds)]
        #expect(later == ["page:", "page:"])
    }

    private func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

    private func client(_ worker: TestWorker, _ tenant: UInt32, from address: UInt32) -> TestClient {
        let client = TestClient(worker)
        worker.plane.open(client.session, tenant: tenant)
        worker.plane.noteAddress(.v4(address), of: client.session)
        return client
    }

    private func link(_ id: UInt64, tenants: String = "*") throws -> GatewayLink {
        let key = try GatewayKey(
            name: "web",
            tenants: tenants,
            rights: "read",
            material: Array(repeating: 1, count: 32)
        )
        let hello = Hello(clusterName: "c", node: NodeID(high: 1, low: id), generation: 1, lane: .gateway, worker: 255)
        return GatewayLink(number: 1, hello, access: GatewayAccess(key), itemBytesMax: 1 << 20)
    }

    private func summary(_ phase: GatewayNews.Summary.Phase, _ tenants: [String]) -> GatewayNews.Summary {
        var summary = GatewayNews.Summary(name: "web 1\n", version: "0.7.0", phase: phase)
        summary.tenants = tenants.map { .init(name: $0, connections: 1, counts: TenantCounts()) }
        return summary
    }

    @Test func `a request counts once for its tenant and address, and a drain leaves stats alone`() throws {
        let worker = TestWorker()
        let (first, second) = (client(worker, shop, from: 1), client(worker, blog, from: 2))
        _ = first.ask("set a 0 0 1\r\nx\r\nget a b\r\ndelete a\r\n")
        _ = second.ask("get a\r\n")
        worker.plane.endTurn(nanoseconds: 200_000)
        worker.plane.close(second.session)
        let usages = worker.plane.drainUsage().sorted { $0.connections > $1.connections }
        #expect(usages.map(\.tenant) == [shop, blog])
        #expect(usages.map(\.address) == [.v4(1), .v4(2)])
        #expect(usages.map { [$0.counts.hits, $0.counts.misses, $0.counts.writes] } == [[1, 1, 2], [0, 1, 0]])
        #expect(usages.map(\.counts.buckets[2]) == [4, 1])
        #expect(usages.map(\.connections) == [1, 0])
        let later = worker.plane.drainUsage()
        #expect(later.map(\.counts.isEmpty) == [true])
        #expect(worker.plane.tenantCounters[shop]?.getHits == 1)
    }

    @Test func `addresses beyond the limit share an account, and those of closed sessions make room`() {
        var accounts = ClientAccounts()
        var open = (1...1000).compactMap { accounts.account(tenant: shop, address: .v4($0)) }
        for account in open { account.connections += 1 }
        let usages = accounts.drain()
        #expect(usages.count == ClientAccounts.accountsMax + 1)
        #expect(usages.map(\.connections).reduce(0, +) == 1000)
        open = []
        _ = accounts.drain()
        accounts.account(tenant: shop, address: .v4(5000))?.connections += 1
        #expect(accounts.drain().map(\.address) == [.v4(5000)])
    }

    @Test func `a client's flush is noted with its address, and a refused one is not`() {
        let worker = TestWorker()
        let client = self.client(worker, shop, from: 0x0a00_0001)
        #expect(client.ask("flush_all 10\r\n") != "OK\r\n")
        #expect(worker.plane.hasEndedFlushes == false)
        _ = client.ask("flush_all\r\n")
        while !worker.plane.hasEndedFlushes, worker.plane.nextDeadline <= worker.now.instant {
            worker.plane.advance(&worker.turn)
        }
        let flushes = worker.plane.takeEndedFlushes()
        #expect(
            flushes == [ClientFlush(tenant: shop, user: "", address: "10.0.0.1", began: worker.now.unixMilliseconds)]
        )
    }

    @Test func `rates cover ten to twenty seconds, and a flood of hosts is bounded but counted`() {
        var (ledger, one) = (TenantLedger(now: at(100)), TenantCounts())
        one.hits = 1
        for host in 1...UInt32(2 * TenantLedger.keysMax) {
            ledger.add(one, to: .init(tenant: shop, source: .clients(.v4(host))), now: at(101))
        }
        let (recent, late) = (ledger.recent(now: at(115)), ledger.recent(now: at(121)))
        #expect(recent.counts.count == TenantLedger.keysMax + 1)
        #expect(recent.seconds == 15)
        #expect(recent.counts.values.map(\.hits).reduce(0, +) == ledger.totals[shop]?.hits)
        #expect(late.counts.isEmpty)
        #expect(late.seconds == 11 && ledger.overflows == UInt64(TenantLedger.keysMax))
        ledger.keep([blog: "blog"])
        #expect(ledger.totals.isEmpty)
    }

    @Test func `a gateway reports only the tenants of its key, under a name that is one word`() throws {
        var roster = GatewayRoster()
        let news = roster.note(
            summary(.started, ["shop", "blog"]),
            from: try link(1, tenants: "shop"),
            address: "",
            now: at(1)
        )
        #expect(news.counts.map(\.tenant) == [shop])
        #expect(news.changed?.name == "web?1?")
        for round in 0..<10 {
            let invented = (0..<200).map { "t\(round)-\($0)" } + ["no name"]
            _ = roster.note(summary(.running, invented), from: try link(2), address: "", now: at(1))
        }
        #expect(roster.names.count == GatewayRoster.namesMax)
        #expect(roster.overflows > 0)
        _ = roster.advance(to: at(100), hasLease: true)
        #expect(roster.names.isEmpty)
        #expect(roster.gateways.isEmpty)
    }

    @Test func `a silence is reported once, unless the gateway has announced it or the node had no lease`() throws {
        var roster = GatewayRoster()
        for (id, phase) in [GatewayNews.Summary.Phase.running, .stopping, .restarting].enumerated() {
            let news = roster.note(summary(phase, []), from: try link(UInt64(id)), address: "", now: at(10))
            #expect((news.changed != nil) == (phase == .stopping))
        }
        let silent = [(14, true), (15, false), (19, true), (20, true), (21, true)].map {
            roster.advance(to: at($0), hasLease: $1).map(\.id.low)
        }
        #expect(silent == [[], [], [], [0], []])
    }

    @Test func `a subscription gets only its tenant's lines, is bounded, and expires`() {
        var queues = WatchQueues()
        queues.subscribe(7, to: shop, now: at(1))
        queues.forward(Array("key=a".utf8), tenant: blog, host: "web1")
        queues.forward(Array("key=b".utf8), tenant: shop, host: "web2")
        let lines = queues.take(subscription: 7, to: shop)
        #expect(String(decoding: lines, as: UTF8.self) == "host=web2 key=b\n")
        for _ in 0..<1000 { queues.forward(Array(repeating: 0x61, count: 1000), tenant: shop, host: "web2") }
        let flood = queues.take(subscription: 7, to: shop)
        #expect(flood.count < WatchQueues.queueBytesMax + 2000)
        #expect(queues.statistics.skippedLines > 700)
        queues.subscribe(7, to: shop, now: at(5))
        queues.expireSubscriptions(now: at(9))
        #expect(queues.subscribedTenants == [shop])
        queues.expireSubscriptions(now: at(10))
        #expect(queues.topics.isEmpty)
    }
}
