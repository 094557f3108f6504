import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

@Suite struct StreamTests {
    private let keys = Keys.all

    @Test func `a primary without replicas answers at once`() throws {
        let cluster = TestCluster(1)
        cluster.start([0])
        #expect(cluster.request(0, .set, keys[0], "a") == .done(.stored, []))
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("a".utf8)))
        #expect(cluster.network.isEmpty)
    }

    @Test func `a write is answered when the replica has it, and not before`() throws {
        let cluster = try TestCluster.inSync(2)
        #expect(cluster.request(0, .set, keys[0], "a") == .pending)
        #expect(cluster.answers(0).isEmpty)
        let entry = try #require(cluster.take(to: 1).first)
        try cluster.deliver(entry)
        #expect(cluster.content(1) == cluster.content(0))
        #expect(cluster.answers(0).isEmpty, "the acknowledgement is under way")
        try cluster.run()
        #expect(cluster.answers(0) == [.stored])
        #expect(cluster.nodes[0].completions.first?.origin.id == 1)
    }

    @Test func `a write waits for every replica`() throws {
        let cluster = try TestCluster.inSync(3)
        #expect(cluster.request(0, .set, keys[0], "a") == .pending)
        let slow = cluster.take(to: 2)
        try cluster.run()
        #expect(cluster.answers(0).isEmpty)
        for message in slow { try cluster.deliver(message) }
        try cluster.run()
        #expect(cluster.answers(0) == [.stored])
    }

    @Test func `writes are answered in their order, one acknowledgement for several`() throws {
        let cluster = try TestCluster.inSync(2)
        for index in 0..<4 { #expect(cluster.request(0, .set, keys[index], "a") == .pending) }
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        // Only the last of the four acknowledgements arrives.
        let acknowledgements = cluster.take(to: 0)
        #expect(acknowledgements.count == 4)
        try cluster.deliver(try #require(acknowledgements.last))
        #expect(cluster.nodes[0].completions.map(\.origin.id) == [1, 2, 3, 4])
        // The others come late and change nothing.
        for acknowledgement in acknowledgements { try cluster.deliver(acknowledgement) }
        #expect(cluster.nodes[0].completions.count == 4)
    }

    @Test func `what changes nothing is answered at once and sends nothing`() throws {
        let cluster = try TestCluster.inSync(2)
        // Without a tombstone, a refusal removes the key at the replica.
        cluster.request(0, .delete, keys[0])
        try cluster.run()
        #expect(cluster.request(0, .replace, keys[0], "a") == .done(.notStored, []))
        #expect(cluster.request(0, .increment, keys[0], delta: 1) == .done(.notFound, []))
        #expect(cluster.request(0, .touch, keys[0]) == .done(.notFound, []))
        #expect(cluster.request(0, .get, keys[0]) == .done(.miss, []))
        #expect(cluster.network.isEmpty)
    }

    @Test func `an answer comes no earlier than the write that it shows`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "old")
        cluster.request(0, .set, keys[1], "old")
        try cluster.run()
        cluster.nodes[0].completions = []
        // If the primary failed now, both of these writes would be lost.
        cluster.request(0, .set, keys[0], "new")
        cluster.request(0, .delete, keys[1])
        let verbs: [(RequestFrame.Verb, [UInt8], ReplyStatus)] = [
            (.get, keys[0], .hit), (.add, keys[0], .notStored), (.compareAndSet, keys[0], .exists),
            (.get, keys[1], .miss), (.replace, keys[1], .notStored), (.touch, keys[1], .notFound),
        ]
        for (verb, key, _) in verbs { #expect(cluster.request(0, verb, key, "x") == .pending, "\(verb)") }
        // A read that depends on neither write does not wait.
        #expect(cluster.request(0, .get, keys[2]) == .done(.miss, []))
        #expect(cluster.answers(0).isEmpty)
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .deleted] + verbs.map(\.2))
        #expect(cluster.nodes[0].completions[2].reply.withValue { Array($0) } == Array("new".utf8))
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("new".utf8)))
    }

    @Test func `a miss waits for the flush that it shows`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.request(0, .flush, keys[0])
        #expect(cluster.request(0, .get, keys[0]) == .pending)
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .done, .miss])
    }

    @Test func `nobody is answered without a lease, and all are once it is back`() throws {
        let cluster = try TestCluster.inSync(2)
        #expect(cluster.request(0, .set, keys[0], "a") == .pending)
        cluster.leaseUntil = cluster.now.instant
        try cluster.run()
        #expect(cluster.answers(0).isEmpty, "a takeover may have happened")
        #expect(cluster.request(0, .get, keys[0]) == .elsewhere(.none))
        #expect(cluster.request(0, .set, keys[0], "b") == .elsewhere(.none))
        cluster.leaseUntil = .distantFuture
        cluster.advance(0)
        #expect(cluster.answers(0) == [.stored])
    }

    @Test func `too many waiting writes are refused`() throws {
        var configuration = ReplicationConfiguration()
        configuration.pendingWritesMax = 2
        let cluster = try TestCluster.inSync(2, configuration: configuration)
        #expect(cluster.request(0, .set, keys[0], "a") == .pending)
        #expect(cluster.request(0, .set, keys[1], "a") == .pending)
        #expect(cluster.request(0, .set, keys[2], "a") == .later)
        // A read that would have to wait for one of them is refused too.
        #expect(cluster.request(0, .get, keys[0]) == .later)
        #expect(cluster.request(0, .get, keys[2]) == .done(.miss, []))
        try cluster.run()
        #expect(cluster.request(0, .set, keys[2], "a") == .pending)
    }

    // MARK: - What is replicated

    @Test func `the delete of an absent key is replicated`() throws {
        let cluster = try TestCluster.inSync(2)
        // The primary has evicted it, the replica has not.
        cluster.plant(1, keys[0], "old", version: 5)
        #expect(cluster.request(0, .delete, keys[0]) == .pending)
        try cluster.run()
        #expect(cluster.answers(0) == [.notFound])
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `a store that has expired at once removes the key everywhere`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        #expect(cluster.content(1).count == 1)
        #expect(cluster.request(0, .set, keys[0], "b", exptime: -1) == .pending)
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .stored])
        #expect(cluster.content(0).isEmpty)
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `a store that expires in this very second removes the key everywhere`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.request(0, .set, keys[0], "b", exptime: Int64(cluster.now.unixSeconds))
        try cluster.run()
        #expect(cluster.content(0).isEmpty)
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `a touch travels with the value, and keeps the unique`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        #expect(cluster.request(0, .touch, keys[0], exptime: 100) == .pending)
        try cluster.run()
        #expect(cluster.content(1) == cluster.content(0))
        cluster.pass(101_000)
        #expect(cluster.content(0).isEmpty)
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `counters and joined values arrive as results`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "9")
        cluster.request(0, .increment, keys[0], delta: 3)
        cluster.request(0, .append, keys[0], "5")
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .number, .stored])
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("125".utf8)))
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `a change that leaves the value sends replicas none`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], String(repeating: "v", count: 5000))
        try cluster.run()
        let changes: [(RequestFrame.Verb, OperationParameters.Options)] = [
            (.touch, []), (.getAndTouch, []), (.metaGet, .touches), (.delete, .invalidates), (.metaGet, []),
        ]
        for (verb, options) in changes {
            cluster.request(0, verb, keys[0], exptime: 1000, options: options)
            let entries = cluster.take(to: 1)
            #expect(entries.count == 1, "\(verb)")
            for entry in entries {
                #expect(entry.bytes.count < 300, "\(verb) sent \(entry.bytes.count) bytes")
                try cluster.deliver(entry)
            }
            try cluster.run()
            #expect(cluster.content(1) == cluster.content(0), "\(verb)")
        }
        #expect(cluster.answers(0).count == 6)
        #expect(cluster.metaFlags(1, keys[0]) == [.stale, .won])
    }

    @Test func `an item that was altered elsewhere never shows an older value`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "new")
        try cluster.run()
        cluster.plant(1, keys[0], "old", version: 5)
        cluster.request(0, .touch, keys[0], exptime: 1000)
        try cluster.run()
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `a flush travels`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        #expect(cluster.request(0, .flush, []) == .pending)
        #expect(cluster.content(0).isEmpty)
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .done])
        #expect(cluster.content(1).isEmpty)
        cluster.request(0, .set, keys[0], "b")
        try cluster.run()
        #expect(cluster.content(1).count == 1)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `a delayed flush travels, and comes due everywhere`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.request(0, .flush, [], exptime: 10)
        try cluster.run()
        #expect(cluster.content(1).count == 1)
        cluster.pass(11_000)
        #expect(cluster.content(0).isEmpty)
        #expect(cluster.content(1).isEmpty)
    }

    @Test func `what a delayed flush took stays gone where the next primary has a slower clock`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.request(0, .flush, [], exptime: 10)
        cluster.pass(11_000)
        cluster.request(0, .set, keys[1], "b")
        try cluster.run()
        cluster.now.unixMilliseconds -= 5000
        try cluster.settle([1, 0])
        #expect(cluster.request(1, .get, keys[0]) == .done(.miss, []))
        cluster.request(1, .touch, keys[0], exptime: 100)
        try cluster.run()
        cluster.pass(6000)
        #expect(cluster.request(1, .get, keys[0]) == .done(.miss, []))
        #expect(cluster.request(1, .get, keys[1]) == .done(.hit, Array("b".utf8)))
    }

    @Test func `a flush takes the place of one that was to come later`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .flush, [], exptime: 10)
        cluster.request(0, .flush, [])
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.pass(11_000)
        #expect(cluster.content(0).count == 1)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `versions rise also where the wall clock goes back`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.now.unixMilliseconds -= 3_600_000
        cluster.request(0, .set, keys[0], "b")
        try cluster.run()
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("b".utf8)))
        #expect(cluster.content(1) == cluster.content(0))
    }

    // MARK: - Order

    @Test func `entries that come out of order are applied in order`() throws {
        for seed in 1...30 as ClosedRange<UInt64> {
            var random = Xoshiro256(seed: seed)
            let cluster = try TestCluster.inSync(2)
            for step in 0..<40 {
                let key = keys[Int.random(in: 0..<4, using: &random)]
                switch Int.random(in: 0..<4, using: &random) {
                case 0: cluster.request(0, .delete, key)
                case 1: cluster.request(0, .append, key, "\(step)")
                default: cluster.request(0, .set, key, "\(step)")
                }
            }
            for entry in cluster.take(to: 1).shuffled(using: &random) { try cluster.deliver(entry) }
            try cluster.run()
            #expect(cluster.content(1) == cluster.content(0), "seed \(seed)")
            #expect(cluster.look(0) { $0.primary.replies.count } == 0, "seed \(seed)")
            #expect(cluster.look(1) { $0.replica.heldEntryCount } == 0, "seed \(seed)")
        }
    }

    @Test func `an entry behind a gap is not acknowledged`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.request(0, .set, keys[1], "b")
        let entries = cluster.take(to: 1)
        try cluster.deliver(entries[1])
        #expect(cluster.network.isEmpty)
        #expect(cluster.content(1).isEmpty)
        try cluster.deliver(entries[0])
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .stored])
    }

    @Test func `an entry that comes twice is applied once`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        let first = cluster.take(to: 1)
        for message in first { try cluster.deliver(message) }
        try cluster.run()
        cluster.request(0, .set, keys[0], "b")
        try cluster.run()
        for message in first { try cluster.deliver(message) }
        try cluster.run()
        #expect(cluster.content(1) == cluster.content(0))
        #expect(cluster.answers(0) == [.stored, .stored])
    }

    @Test func `an early entry that comes twice takes one place`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        cluster.request(0, .set, keys[1], "b")
        let entries = cluster.take(to: 1)
        for _ in 0..<3 { try cluster.deliver(entries[1]) }
        #expect(cluster.look(1) { $0.replica.heldEntryCount } == 1)
        try cluster.deliver(entries[0])
        try cluster.run()
        #expect(cluster.look(1) { $0.replica.heldEntryCount } == 0)
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `a replica that holds back too much resyncs, and answers wait for it`() throws {
        var configuration = ReplicationConfiguration()
        configuration.earlyEntriesMax = 3
        let cluster = try TestCluster.inSync(2, configuration: configuration)
        for index in 0..<6 { cluster.request(0, .set, keys[index], "a") }
        // The first is lost.
        for message in cluster.take(to: 1).dropFirst() { try cluster.deliver(message) }
        #expect(!cluster.isInSync(1))
        try cluster.run()
        #expect(cluster.look(1) { $0.replica.heldEntryCount } == 0)
        #expect(cluster.answers(0).isEmpty)
        cluster.pass(20)
        try cluster.settle([0, 1])
        #expect(cluster.answers(0) == Array(repeating: .stored, count: 6))
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `an entry of a stream that is unknown is refused`() throws {
        let cluster = try TestCluster.inSync(3)
        cluster.request(0, .set, keys[0], "a")
        var entry = try #require(cluster.take(to: 1).first)
        _ = cluster.take(to: 2)
        entry.from = 2
        try cluster.deliver(entry)
        #expect(cluster.take(to: 2).map(\.kind) == [.refusal])
        #expect(cluster.content(1).isEmpty)
    }

    /// The offer may come from an abandoned fork of the log, in which another node is primary in the same epoch.
    @Test func `an offer of the slice's epoch counts from its primary alone`() throws {
        let cluster = TestCluster(3)
        cluster.start([0, 1, 2])
        let offers = cluster.take(to: 1)
        #expect(!offers.isEmpty)
        let slice = cluster.slice
        let other = SliceMessage.offer(
            slice: slice,
            epoch: cluster.table[slice].epoch,
            stream: 1,
            watermark: StreamWatermark(position: 7, sum: 7),
            size: SliceSize(items: 0, bytes: 0)
        )
        cluster.change(1) { shard, turn in
            let third = PeerNumber(3)
            shard.receive(other, from: third, target: .peer(third), &turn)
        }
        #expect(cluster.take(to: 2).map(\.kind).contains(.refusal))
        for message in offers { try cluster.deliver(message) }
        try cluster.run()
        #expect(cluster.isInSync(1))
    }

    // MARK: - Dropping replicas

    @Test func `a replica that is late is dropped by the log, and only then writes go on without it`() throws {
        let cluster = try TestCluster.inSync(3, configuration: .primaryReads)
        cluster.want([0, 1, 2])
        cluster.request(0, .set, keys[0], "a")
        let lost = cluster.take(to: 2)
        try cluster.run()
        cluster.pass(99)
        #expect(cluster.advance(0).isEmpty)
        cluster.pass(1)
        #expect(cluster.advance(0) == [PeerNumber(3)])
        cluster.advanceTwice(0)
        #expect(cluster.answers(0).isEmpty)
        #expect(cluster.recordProposals())
        #expect(cluster.answers(0) == [.stored])
        #expect(cluster.look(0) { $0.replicas(of: cluster.slice) } == [PeerNumber(2)])
        // Its stream continues, so it is in sync again as soon as it has caught up, without a resync.
        for message in lost { try cluster.deliver(message) }
        try cluster.run()
        cluster.pass(300)
        try cluster.settle([0, 1, 2])
        #expect(cluster.isInSync(2))
        #expect(cluster.look(2) { $0.counters.resynced } == 0)
    }

    @Test func `a distant replica has two round trips more before it is late`() throws {
        let cluster = try TestCluster.inSync(3, configuration: .primaryReads)
        cluster.want([0, 1, 2])
        cluster.change(0) { shard, _ in shard.core.peers.roundTrips = [PeerNumber(3): 150] }
        cluster.request(0, .set, keys[0], "a")
        _ = cluster.take(to: 2)
        try cluster.run()
        cluster.pass(399)
        #expect(cluster.advance(0).isEmpty)
        #expect(!cluster.recordProposals())
        cluster.pass(1)
        #expect(cluster.advance(0) == [PeerNumber(3)])
        cluster.advanceTwice(0)
        #expect(cluster.recordProposals())
        #expect(cluster.answers(0) == [.stored])
    }

    @Test func `who was late is waited for a moment only, and stays a replica of what nobody writes`() throws {
        let cluster = try TestCluster.inSync(3, configuration: .primaryReads)
        cluster.want([0, 1, 2])
        cluster.change(0) { shard, _ in shard.noteLate(PeerNumber(3), now: cluster.now.instant) }
        cluster.advance(0)
        #expect(!cluster.recordProposals())
        cluster.request(0, .set, keys[0], "a")
        _ = cluster.take(to: 2)
        try cluster.run()
        cluster.pass(9)
        #expect(cluster.advance(0).isEmpty)
        #expect(!cluster.recordProposals())
        cluster.pass(1)
        #expect(cluster.advance(0) == [PeerNumber(3)])
        #expect(cluster.answers(0).isEmpty)
        #expect(cluster.recordProposals())
        #expect(cluster.answers(0) == [.stored])
        #expect(cluster.look(0) { $0.replicas(of: cluster.slice) } == [PeerNumber(2)])
    }

    @Test func `who is cut off itself drops nobody`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.leaseUntil = cluster.now.instant.advanced(byMilliseconds: 650)
        cluster.request(0, .set, keys[0], "a")
        _ = cluster.take(to: 1)
        cluster.pass(200)
        cluster.advanceTwice(0)
        #expect(!cluster.recordProposals(), "no voter has answered since")
        #expect(cluster.change(0) { shard, _ in shard.core.peers.takeWantsLease() })
        cluster.leaseUntil = cluster.now.instant.advanced(byMilliseconds: 700)
        cluster.advance(0)
        #expect(cluster.recordProposals())
        #expect(cluster.answers(0) == [.stored])
    }

    @Test func `a broken connection costs a replica nothing where nothing was lost with it`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.change(0) { $0.interrupt(PeerNumber(2), &$1) }
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("a".utf8)))
        #expect(cluster.request(0, .set, keys[0], "b") == .elsewhere(.none), "nobody knows what the copy has")
        try cluster.run()
        #expect(cluster.request(0, .set, keys[0], "b") == .pending)
        try cluster.run()
        #expect(cluster.look(1) { $0.counters.resynced } == 0)
        #expect(cluster.content(1) == cluster.content(0))
    }
}
