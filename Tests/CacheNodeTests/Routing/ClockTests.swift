import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct ClockTests {
    private let keys = Array(Keys.all.prefix(3))
    private static let year: UInt64 = 365 * 86_400_000

    @Test func `a worker stops answering after a pause until there is a new lease`() {
        var reading = TestCluster.start
        let (instant, lease) = (reading.instant, reading.instant.advanced(byMilliseconds: 500))
        var setting = ClockSetting(origin: reading.origin)
        setting.wallOriginMax = reading.origin + 40
        var clock = WorkerClock(setting)
        clock.check(reading, setting)
        #expect(clock.context(at: instant, leaseUntil: lease).mayServe)

        reading.unixMilliseconds += 3000
        clock.check(reading, setting)
        let paused = clock.context(at: instant, leaseUntil: lease)
        #expect(!paused.mayServe && !paused.mayUsePermits)
        #expect(paused.now.unixMilliseconds == TestCluster.start.unixMilliseconds)

        (setting.wallOriginMax, setting.voidLeaseUntil) = (reading.origin + 40, lease)
        clock.check(reading, setting)
        #expect(!clock.context(at: instant, leaseUntil: lease).mayServe)
        #expect(clock.context(at: instant, leaseUntil: lease.advanced(byMilliseconds: 200)).mayServe)
    }

    @Test(arguments: [
        (HostReading(leadMilliseconds: 30), false), (HostReading(leadMilliseconds: 50), true),
        (HostReading(leadMilliseconds: -50), true), (HostReading(marker: 1), true), (HostReading.failed, true),
    ])
    func `the host shows a pause that the machine's own clocks have missed`(host: HostReading, isPause: Bool) {
        let (reading, lease) = (TestCluster.start, Instant.distantFuture)
        var setting = ClockSetting(origin: reading.origin)
        setting.host = HostReading()
        var clock = WorkerClock(setting)
        clock.check(reading, setting)
        clock.check(host: host)
        let context = clock.context(at: reading.instant, leaseUntil: lease)
        #expect(context.mayServe == !isPause && context.mayUsePermits == !isPause)
        #expect((context.wallMilliseconds &- reading.unixMilliseconds < LocalLease.milliseconds) == !isPause)

        setting.host = host
        clock.check(reading, setting)
        clock.check(host: host)
        let later = clock.context(at: reading.instant, leaseUntil: lease)
        #expect(later.mayServe && later.mayUsePermits == !host.hasFailed)
    }

    @Test(arguments: [(false, false, true), (true, false, false), (false, true, false)])
    func `no lease is asked for beyond loopback or without memory, where those are needed`(
        needsLoopback: Bool,
        awaitsMemory: Bool,
        asks: Bool
    ) {
        var configuration = DataPlaneConfiguration()
        (configuration.near.memoryBytes, configuration.near.localAfterMilliseconds) = (1 << 20, 0)
        (configuration.near.needsLoopback, configuration.near.awaitsMemory) = (needsLoopback, awaitsMemory)
        let gateway = TestWorker.gateway(configuration: configuration)
        func sendsMoreThanRead(_ key: String) -> Bool {
            gateway.turn.removeAll()
            TestClient(gateway).send("get \(key)\r\n")
            return gateway.turn.sends.count > 1
        }
        #expect(sendsMoreThanRead("a") == asks)
        guard awaitsMemory else { return }
        gateway.plane.openNearCache()
        #expect(sendsMoreThanRead("b"))
    }

    /// Node 0 is the primary. It writes one key while its clock is a year ahead, and then gets `flush_all 2`.
    private func flushAfterFutureWrite(_ cluster: TestCluster) throws {
        cluster.now.unixMilliseconds += Self.year
        cluster.request(0, .set, keys[0], "future")
        try cluster.run()
        cluster.now.unixMilliseconds -= Self.year
        let flush = SliceFlush(exptime: 2, tenant: nil, cluster.now)
        cluster.change(0) { _ = $0.flush(Keys.slice, flush, origin: Origin(worker: 0, link: 0, id: 999), &$1) }
        try cluster.run()
    }

    private func liveKeys(_ cluster: TestCluster, at index: Int) -> [Bool] {
        cluster.change(index) { shard, turn in
            keys.map { key in
                key.withUnsafeBytes { shard.store.peek(hash: KeyHash.hash($0), key: $0, now: turn.now) != nil }
            }
        }
    }

    @Test(arguments: [false, true])
    func `a delayed flush keeps its deadline although versions are from the future`(joinsLater: Bool) throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        try cluster.settle(joinsLater ? [0] : [0, 1])
        try flushAfterFutureWrite(cluster)
        if joinsLater { try cluster.settle([0, 1]) }
        cluster.pass(500)
        cluster.request(0, .set, keys[1], "before")
        try cluster.run()
        for index in 0...1 { #expect(liveKeys(cluster, at: index) == [true, true, false]) }
        cluster.pass(1500)
        for index in 0...1 { #expect(liveKeys(cluster, at: index) == [false, false, false]) }
        cluster.request(0, .set, keys[2], "after")
        try cluster.run()
        for index in 0...1 { #expect(liveKeys(cluster, at: index) == [false, false, true]) }
    }

    @Test func `expired items do not return when the time is set back`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        try cluster.settle([0])
        cluster.request(0, .set, keys[0], "expires", exptime: 1)
        cluster.request(0, .set, keys[1], "stays")
        cluster.pass(2000)
        cluster.now.unixMilliseconds -= Self.year
        cluster.change(0) { shard, _ in shard.store.discard(slice: Keys.slice, expiringFrom: 1) }
        #expect(liveKeys(cluster, at: 0) == [false, true, false])
    }
}
