import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode
@testable import CacheStore

/// The rules of flushes by prefix at a primary and its replica.
@Suite struct FlushRuleTests {
    private let keys = Keys.all

    /// Matches the key with that index, and no other of `keys`.
    private func filter(_ index: Int) -> FlushFilter {
        FlushFilter(except: keys.indices.filter { $0 != index }.map { String(decoding: keys[$0], as: UTF8.self) })
    }

    @discardableResult
    private func flush(_ cluster: TestCluster, _ filter: FlushFilter) -> FlushExecution {
        cluster.change(0) { $0.flush(Keys.slice, SliceFlush(filter), origin: Origin(worker: 0, link: 0, id: 999), &$1) }
    }

    private func filled(onDisk: Bool, _ configuration: ReplicationConfiguration = .init()) throws -> TestCluster {
        let cluster = try TestCluster.pulling(configuration, hasDisks: onDisk)
        for key in keys { cluster.request(0, .set, key, String(repeating: "v", count: 1000)) }
        try cluster.run()
        for index in 0..<2 where onDisk { cluster.demote(index, keys) }
        return cluster
    }

    private func ruleCount(_ cluster: TestCluster, _ index: Int) -> Int {
        cluster.look(index) { $0.store.flushRules.count }
    }

    private func itemCount(_ cluster: TestCluster, _ index: Int) -> Int {
        cluster.look(index) { $0.storeStatistics.items }
    }

    private func sweep(_ cluster: TestCluster, _ index: Int, ticks: Int = 10, isReading: Bool = true) {
        for _ in 0..<ticks {
            cluster.pass(10)
            cluster.advance(index)
            for _ in 0..<2 { cluster.advanceDisk(index, isReading: isReading) }
        }
    }

    @Test(arguments: [false, true])
    func `a rule hides older matching items at once, and goes when they are swept`(onDisk: Bool) throws {
        let cluster = try filled(onDisk: onDisk)
        #expect(flush(cluster, filter(0)) == .awaitsReplicas)
        flush(cluster, filter(1))
        cluster.request(0, .set, keys[1], "later")
        try cluster.run()
        let expected = cluster.content(0)
        #expect(Set(expected.keys) == Set(keys.dropFirst().map { String(decoding: $0, as: UTF8.self) }))
        for index in 0..<2 {
            #expect(cluster.content(index) == expected)
            #expect(ruleCount(cluster, index) == 2 && itemCount(cluster, index) == keys.count)
            sweep(cluster, index)
            #expect(cluster.content(index) == expected)
            #expect(ruleCount(cluster, index) == 0 && itemCount(cluster, index) == keys.count - 1)
        }
    }

    @Test(arguments: [false, true])
    func `a miss waits until the replica has the rule`(onDisk: Bool) throws {
        let cluster = try filled(onDisk: onDisk)
        flush(cluster, filter(0))
        func read() -> Result { cluster.request(0, .get, keys[0]) }
        #expect((onDisk ? cluster.withRecord(0, keys[0], read) : read()) == .pending)
        try cluster.run()
        #expect(cluster.answers(0).suffix(2) == [.done, .miss])
    }

    @Test func `a write that needs a flushed item on disk finds none`() throws {
        let cluster = try filled(onDisk: true)
        flush(cluster, filter(0))
        #expect(cluster.request(0, .add, keys[0], "new") == .awaitsItem)
        _ = cluster.withRecord(0, keys[0]) { cluster.request(0, .add, keys[0], "new") }
        try cluster.run()
        #expect(cluster.answers(0).last == .stored)
    }

    @Test func `a rule stays while the disk does not answer`() throws {
        let cluster = try filled(onDisk: true)
        flush(cluster, filter(0))
        sweep(cluster, 0, ticks: 550, isReading: false)
        #expect(ruleCount(cluster, 0) == 1)
        sweep(cluster, 0, ticks: 200)
        #expect(ruleCount(cluster, 0) == 0 && itemCount(cluster, 0) == keys.count - 1)
    }

    @Test func `a further flush waits for the sweep, unless it repeats an earlier one`() throws {
        let cluster = try filled(onDisk: false)
        for index in 0..<FlushRules.admittedMax { #expect(flush(cluster, filter(index)) == .awaitsReplicas) }
        #expect(flush(cluster, filter(FlushRules.admittedMax)) == .awaitsSweep)
        #expect(flush(cluster, filter(0)) == .awaitsReplicas)
        #expect(ruleCount(cluster, 0) == FlushRules.admittedMax)
        try cluster.run()
        sweep(cluster, 0)
        #expect(flush(cluster, filter(FlushRules.admittedMax)) == .awaitsReplicas)
    }

    @Test(arguments: [false, true])
    func `a replica that does not sweep keeps few rules, and no flushed item`(onDisk: Bool) throws {
        let cluster = try filled(onDisk: onDisk)
        for number in 0...FlushRules.countMax {
            #expect(flush(cluster, number == 0 ? filter(0) : FlushFilter(prefixes: ["\(number)"])) == .awaitsReplicas)
            try cluster.run()
            sweep(cluster, 0, ticks: 3)
        }
        #expect(ruleCount(cluster, 1) == FlushRules.countMax)
        #expect(itemCount(cluster, 1) == (onDisk ? 0 : keys.count - 1))
    }

    @Test(arguments: [true, false])
    func `a returning replica gets the rule although the primary sweeps during the resync`(isOn: Bool) throws {
        var configuration = ReplicationConfiguration()
        (configuration.inventoryMax, configuration.rules.resyncsCarryFlushRules) = (2, isOn)
        let cluster = try TestCluster.pulling(configuration, hasDisks: true)
        try cluster.fillAndFence()
        cluster.demote(0, keys)
        flush(cluster, FlushFilter(prefixes: ["key"]))
        try cluster.offerAgain()
        for _ in 0..<3 { try cluster.pullOnce() }
        #expect(ruleCount(cluster, 0) == 1)
        sweep(cluster, 0)
        #expect(ruleCount(cluster, 0) == 0)
        // The comparison that follows a resync would remove the items too, but the replica may take over before it.
        for _ in 0..<30 where !cluster.isInSync(1) {
            try cluster.pullOnce()
            _ = cluster.recordProposals()
        }
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1).isEmpty == isOn)
    }

    @Test func `a rule of the log spares sessions and later writes, whichever node applies it first`() throws {
        let cluster = try filled(onDisk: false)
        let sessions = SessionPrefixes([String(decoding: keys[0], as: UTF8.self)])
        // The leader's clock is ahead.
        let rule = FlushRule(
            filter: FlushFilter(sparing: sessions),
            version: (cluster.now.unixMilliseconds + 500) << 16
        )
        cluster.change(0) { $0.flush(by: rule, &$1) }
        cluster.request(0, .set, keys[1], "later")
        try cluster.run()
        #expect(cluster.content(1).count == 2)
        for index in 0..<2 { cluster.change(index) { $0.flush(by: rule, &$1) } }
        try cluster.run()
        for index in 0..<2 {
            sweep(cluster, index)
            #expect(Set(cluster.content(index).keys) == Set(keys.prefix(2).map { String(decoding: $0, as: UTF8.self) }))
        }
    }
}
