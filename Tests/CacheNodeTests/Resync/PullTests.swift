import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

extension TestCluster {
    /// Two nodes; the first serves the slice, and the second is its replica.
    static func pulling(
        _ configuration: ReplicationConfiguration = .init(),
        hasDisks: Bool = false
    ) throws -> TestCluster {
        let cluster = TestCluster(2, configuration: configuration, hasDisks: hasDisks)
        cluster.want([0, 1])
        cluster.start([0, 1])
        try cluster.run()
        try #require(cluster.isInSync(1))
        return cluster
    }

    /// Lets the second node ask for one part, and delivers everything. Returns whether it asked.
    @discardableResult
    func pullOnce() throws -> Bool {
        var allowance = 1
        change(1) { $0.pullParts(allowance: &allowance, &$1) }
        try run()
        return allowance != 1
    }

    /// Fills the slice, and fences the second node, which keeps its items.
    func fillAndFence() throws {
        for key in Keys.all { request(0, .set, key, String(repeating: "v", count: 1000)) }
        try run()
        setPeer(nodes[0], nodes[1], isReachable: false)
        record(.end(nodes[1].nodeGeneration, isOver: true, reassignments: []))
        change(0) { $0.interrupt(nodes[1].number, &$1) }
        try run()
    }

    /// The second node returns, and is offered the slice.
    func offerAgain() throws {
        begin(1, generation: 2)
        setPeer(nodes[0], nodes[1], isReachable: true)
        advance(0)
        try run()
    }
}

@Suite struct PullTests {
    private let keys = Keys.all

    private func abandoned(_ configuration: ReplicationConfiguration = .init()) throws -> TestCluster {
        let cluster = try TestCluster.pulling(configuration)
        try cluster.fillAndFence()
        return cluster
    }

    /// Returns the number of parts of the resync. The comparison does not run, because it could hide resync bugs.
    private func finish(_ cluster: TestCluster) throws -> Int {
        var parts = 0
        while parts < 100, !cluster.look(1, { $0.isEqual(cluster.slice) }), try cluster.pullOnce() { parts += 1 }
        #expect(cluster.recordProposals())
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
        return parts
    }

    @Test func `a slice that was not written needs no resync`() throws {
        let cluster = try abandoned()
        try cluster.offerAgain()
        #expect(try finish(cluster) == 0)
    }

    @Test(arguments: [0, 1, 2])
    func `a resync removes what the primary has evicted`(writeCount: Int) throws {
        let cluster = try abandoned()
        let (hash, now) = (KeyHash.hash(keys[0]), cluster.now)
        cluster.change(0) { shard, _ in
            var version: UInt64 = 0
            shard.store.visit(hash: hash, now: now) { version = $0.version }
            _ = shard.store.evict(Eviction(hash: hash, version: version), keepsRead: false, isRecorded: true, now: now)
        }
        cluster.advance(0)
        for _ in 0..<writeCount { cluster.request(0, .set, keys[1], "new") }
        try cluster.offerAgain()
        #expect(try finish(cluster) == min(writeCount, 1))
        #expect(cluster.content(1).count == keys.count - 1)
    }

    @Test func `a replica fetches only the changed keys, and counts only once the log has added it`() throws {
        let cluster = try abandoned()
        cluster.request(0, .set, keys[0], "new")
        cluster.request(0, .delete, keys[1])
        try cluster.offerAgain()
        #expect(!cluster.isInSync(1))
        #expect(try finish(cluster) == 1)
        #expect(cluster.content(1).count == keys.count - 1)
        #expect(cluster.look(1) { $0.counters.repaired } == 1)
        #expect(cluster.look(0) { $0.counters.snapshotBytes } < 500)
    }

    @Test func `after an overflow the inventory goes in parts, and only differences travel`() throws {
        var configuration = ReplicationConfiguration()
        (configuration.changedKeysMax, configuration.inventoryMax) = (2, 3)
        let cluster = try abandoned(configuration)
        for key in keys.prefix(2) { cluster.request(0, .delete, key) }
        cluster.request(0, .set, keys[2], "new")
        // The primary evicts the key, which leaves no tombstone.
        cluster.change(0) { shard, _ in shard.store.remove(hash: KeyHash.hash(keys[0])) }
        try cluster.offerAgain()
        #expect(try finish(cluster) >= 1 + keys.count / 3)
        #expect(cluster.look(1) { [$0.counters.repaired, $0.counters.repairsUnavailable] } == [0, 1])
        #expect(cluster.look(0) { $0.counters.snapshotBytes } < 1000)
    }

    @Test(arguments: [false, true])
    func `a returning replica learns which items were read in its absence`(isWritten: Bool) throws {
        let cluster = try abandoned()
        cluster.request(0, .get, keys[0])
        if isWritten { cluster.request(0, .set, keys[2], "new") }
        cluster.advance(0)
        try cluster.offerAgain()
        _ = try finish(cluster)
        let read = keys.filter { key in
            cluster.look(1) { $0.store.hasReadItem(hash: KeyHash.hash(key), now: cluster.now) }
        }
        // An overwrite is no read.
        #expect(read == [keys[0]])
    }

    enum EvictionTime: CaseIterable {
        case beforeEqualOffer, beforeOffer, duringResync, beforeLogEntry
    }

    @Test(arguments: EvictionTime.allCases)
    func `a returning replica gets back the read items that it has evicted`(time: EvictionTime) throws {
        let cluster = try abandoned()
        let (read, unread, now) = (KeyHash.hash(keys[0]), KeyHash.hash(keys[1]), cluster.now)
        func evict(at times: EvictionTime...) throws {
            guard times.contains(time) else { return }
            for hash in [read, unread] {
                cluster.change(1) { shard, _ in
                    var eviction = Eviction(hash: hash, version: 0)
                    shard.store.visit(hash: hash, now: now) { eviction.version = $0.version }
                    _ = shard.store.evict(eviction, keepsRead: false, isRecorded: true, now: now)
                }
            }
            cluster.advance(1)
            try cluster.run()
        }
        cluster.request(0, .get, keys[0])
        if time != .beforeEqualOffer { cluster.request(0, .set, keys[2], "new") }
        try evict(at: .beforeEqualOffer, .beforeOffer)
        try cluster.offerAgain()
        try evict(at: .duringResync)
        try cluster.pullOnce()
        try evict(at: .beforeLogEntry)
        #expect(cluster.recordProposals())
        #expect(cluster.look(1) { $0.store.hasReadItem(hash: read, now: now) })
        #expect(cluster.content(0).count == keys.count)
        #expect(cluster.content(1).count == keys.count - 1)
    }

    @Test func `a flush voids the changed keys`() throws {
        let cluster = try abandoned()
        cluster.request(0, .flush, [])
        cluster.request(0, .set, keys[0], "new")
        try cluster.offerAgain()
        _ = try finish(cluster)
        #expect(cluster.content(1).count == 1)
        #expect(cluster.look(1) { $0.counters.repairsUnavailable } == 1)
    }

    @Test func `writes between the parts reach the replica`() throws {
        var configuration = ReplicationConfiguration()
        configuration.snapshotBytesMax = 1
        let cluster = try abandoned(configuration)
        for key in keys { cluster.request(0, .set, key, "second") }
        try cluster.offerAgain()
        for (index, key) in keys.prefix(6).enumerated() {
            #expect(try cluster.pullOnce())
            cluster.request(0, index.isMultiple(of: 2) ? .delete : .append, key, "+")
        }
        _ = try finish(cluster)
    }

    @Test func `a request without a reply frees the window and is repeated`() throws {
        let cluster = try abandoned()
        cluster.request(0, .set, keys[0], "new")
        try cluster.offerAgain()
        var allowance = 1
        cluster.change(1) { $0.pullParts(allowance: &allowance, &$1) }
        #expect(cluster.take(to: 0).map(\.kind) == [.pull])
        #expect(cluster.look(1) { $0.replica.resyncs.pulls.requestedBytes } > 0)
        cluster.pass(ReplicationConfiguration().pullMilliseconds)
        cluster.advance(1)
        #expect(cluster.look(1) { $0.replica.resyncs.pulls.requestedBytes } == 0)
        #expect(try finish(cluster) == 1)
    }
}
