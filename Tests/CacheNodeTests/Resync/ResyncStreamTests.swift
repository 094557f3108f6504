import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

@Suite struct ResyncStreamTests {
    private let keys = Keys.all

    /// Counts the items in the parts in flight.
    private func sentItems(_ cluster: TestCluster) throws -> Int {
        var count = 0
        for message in cluster.network where message.entry?.kind == .part {
            try message.bytes.withUnsafeBytes { raw in
                let entry = try EntryFrame(UnsafeRawBufferPointer(rebasing: raw[Frame.headerBytes...]))
                var reader = ByteReader(entry.payload)
                var items = ByteReader(try ResyncPart(&reader).items)
                while items.remaining > 0 {
                    _ = try WireItem(&items)
                    count += 1
                }
            }
        }
        return count
    }

    @Test func `a resyncing replica takes the differences and drops what the primary does not have`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        for index in 0..<6 { cluster.request(0, .set, keys[index], "new\(index)") }
        // Kept from an earlier generation: three that are equal, one that is older, and two that were deleted since.
        for index in 0..<3 {
            let text = try #require(cluster.content(0)[String(decoding: keys[index], as: UTF8.self)])
            let version = try #require(UInt64(text.split(separator: "@")[1]))
            cluster.plant(1, keys[index], "new\(index)", version: version)
        }
        // These versions are above the primary's initial one, so no flush removes the items.
        let later = cluster.now.unixMilliseconds << 16 + 1
        cluster.plant(1, keys[3], "old", version: later)
        cluster.plant(1, keys[8], "deleted", version: later)
        cluster.plant(1, keys[9], "deleted", version: later + 1)
        #expect(cluster.content(1).count == 6)

        cluster.offer([0, 1])
        #expect(cluster.network.map(\.kind) == [.offer])
        try cluster.deliver(cluster.network.removeFirst())
        try cluster.run()
        var sent = 0
        while cluster.look(1, { $0.replica.resyncs.pulls.resyncCount }) > 0 {
            cluster.pull(1)
            try cluster.deliver(cluster.network.removeFirst())
            sent += try sentItems(cluster)
            try cluster.run()
        }
        #expect(sent == 3)
        #expect(cluster.recordProposals())
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
        #expect(cluster.look(1) { $0.counters.resynced } == 1)
    }

    @Test func `the large values of a part are compressed ahead, and arrive whole`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        cluster.nodes[1].shards.withEach { $0.store.compression = .always }
        for (index, count) in [30_000, 100, 40_000].enumerated() {
            cluster.request(0, .set, keys[index], String(repeating: "\(index)", count: count))
        }
        cluster.offer([0, 1])
        try cluster.run()
        var largeCount = 0
        while cluster.look(1, { $0.replica.resyncs.pulls.resyncCount }) > 0 {
            cluster.pull(1)
            try cluster.deliver(cluster.network.removeFirst())
            for message in cluster.network where message.entry?.kind == .part {
                largeCount += try message.bytes.withUnsafeBytes { raw in
                    try EntryFrame(UnsafeRawBufferPointer(rebasing: raw[Frame.headerBytes...])).largeWrites.count
                }
            }
            try cluster.run()
        }
        let isEqual = cluster.content(1) == cluster.content(0)
        #expect(largeCount == 2 && isEqual)
    }

    @Test func `a resyncing replica whose inventory is too long for one part resyncs all the same`() throws {
        var configuration = ReplicationConfiguration()
        configuration.inventoryMax = 2
        let cluster = TestCluster(2, configuration: configuration)
        cluster.start([0])
        for index in 0..<4 {
            cluster.request(0, .set, keys[index], "a")
            cluster.plant(1, keys[index], "old", version: 7)
        }
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `writes while a replica resyncs do not wait for it, and reach it`() throws {
        for seed in 1...30 as ClosedRange<UInt64> {
            var random = Xoshiro256(seed: seed)
            var configuration = ReplicationConfiguration()
            configuration.snapshotBytesMax = 150
            let cluster = TestCluster(2, configuration: configuration)
            cluster.start([0])
            for key in keys.prefix(8) { cluster.request(0, .set, key, String(repeating: "a", count: 60)) }
            for key in keys.suffix(6) { cluster.plant(1, key, "old", version: 7) }
            cluster.offer([0, 1])
            var steps = 0
            while !cluster.isInSync(1) {
                if cluster.network.isEmpty || Int.random(in: 0..<8, using: &random) == 0 {
                    try cluster.run()
                    cluster.pull(1)
                    cluster.advance(0)
                    cluster.recordProposals()
                }
                try #require(steps < 1000, "seed \(seed)")
                steps += 1
                let key = keys[Int.random(in: 0..<keys.count, using: &random)]
                let choice = Int.random(in: 0..<6, using: &random)
                // A flush right after another would change nothing, and wait for nobody.
                if choice == 2 { cluster.request(0, .set, key, "flushed") }
                let result =
                    switch choice {
                    case 0: cluster.request(0, .delete, key)
                    case 1: cluster.request(0, .set, key, "b\(steps)")
                    case 2: cluster.request(0, .flush, [])
                    default: Result.later
                    }
                let isRequired = cluster.look(0) { $0.replicas(of: cluster.slice) } == [PeerNumber(2)]
                // A delete that finds a tombstone writes nothing.
                let isWrite = result != .later && result != .done(.notFound, [])
                #expect((result == .pending) == (isWrite && isRequired), "seed \(seed): \(result)")
                if !cluster.network.isEmpty { try cluster.deliver(cluster.network.removeFirst()) }
            }
            try cluster.run()
            #expect(cluster.content(1) == cluster.content(0), "seed \(seed)")
        }
    }

    @Test func `an offer that is not taken is made again`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        cluster.offer([0, 1])
        #expect(cluster.take(to: 1).count == 1)
        cluster.offer([0, 1])
        #expect(cluster.network.isEmpty)
        cluster.pass(1000)
        cluster.advance(0)
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
    }

    @Test func `nothing is offered to a peer that cannot be reached`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        cluster.setPeer(cluster.nodes[0], cluster.nodes[1], isReachable: false)
        cluster.offer([0, 1])
        #expect(cluster.network.isEmpty)
        cluster.setPeer(cluster.nodes[0], cluster.nodes[1], isReachable: true)
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
    }

    @Test func `an empty slice begins with nothing that was seen in it before`() throws {
        let cluster = TestCluster(1)
        cluster.plant(0, keys[0], "of the past", version: 7)
        cluster.start([0])
        #expect(cluster.request(0, .get, keys[0]) == .done(.miss, []))
        #expect(cluster.request(0, .add, keys[0], "new") == .done(.stored, []))
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("new".utf8)))
    }

    @Test func `who resyncs by an offer that is over is told, and leaves`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        cluster.request(0, .set, keys[0], "a")
        cluster.offer([0, 1])
        let offer = cluster.network.removeFirst()
        let replica = cluster.nodes[1].number
        cluster.change(0) { $0.interrupt(replica, &$1) }
        let again = cluster.take(to: 1)
        try cluster.deliver(offer)
        #expect(cluster.network.map(\.kind) == [.comparison, .pull])
        try cluster.run()
        #expect(!cluster.look(1) { $0.isEqual(cluster.slice) })
        for message in again { try cluster.deliver(message) }
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
        // An abandoned connection may deliver its last frames after those of its replacement.
        try cluster.deliver(offer)
        try cluster.run()
        #expect(cluster.isInSync(1))
    }
}
