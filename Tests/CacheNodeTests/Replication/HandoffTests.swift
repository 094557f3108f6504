import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// Changes of primary, driven by log entries.
@Suite struct HandoffTests {
    private let keys = Keys.all

    @Test func `the preferred primary gets the slice, with all that is in it`() throws {
        let cluster = try TestCluster.inSync(3)
        for (number, key) in keys.enumerated() { cluster.request(0, .set, key, "\(number)") }
        try cluster.run()
        try cluster.settle([1, 0, 2])
        #expect(cluster.serves(1) && !cluster.serves(0))
        #expect(cluster.request(0, .get, keys[0]) == .elsewhere(PeerNumber(2)), "it says who has it now")
        for (number, key) in keys.enumerated() {
            #expect(cluster.request(1, .get, key) == .done(.hit, Array("\(number)".utf8)))
        }
        #expect(cluster.request(1, .set, keys[0], "b") == .pending)
        try cluster.run()
        for index in [0, 2] {
            #expect(cluster.isInSync(index))
            #expect(cluster.content(index) == cluster.content(1))
            #expect(cluster.look(index) { $0.counters.resynced } == 0, "nothing has to be learned again")
        }
    }

    @Test func `a handoff waits for what is under way, and new writes for the handoff`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        let entries = cluster.take(to: 1)
        cluster.want([1, 0])
        cluster.advance(0)
        #expect(cluster.recordProposals())
        #expect(cluster.serves(0) && !cluster.serves(1))
        #expect(cluster.request(0, .set, keys[0], "b") == .elsewhere(.none))
        #expect(cluster.request(0, .get, keys[1]) == .done(.miss, []))
        // This read would return the write in flight, so it waits.
        #expect(cluster.request(0, .get, keys[0]) == .pending)
        for message in entries { try cluster.deliver(message) }
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .hit])
        #expect(cluster.serves(1) && !cluster.serves(0))
        #expect(cluster.content(1) == cluster.content(0))
    }

    /// The second node has become primary, and its offer to the first has been in flight for 300 ms.
    private func handOffToNodeWithStalledReplica() throws -> TestCluster {
        let cluster = try TestCluster.inSync(2)
        cluster.want([1, 0])
        cluster.advance(0)
        #expect(cluster.recordProposals())
        for message in cluster.take(to: 1) { try cluster.deliver(message) }
        #expect(cluster.recordProposals() && cluster.serves(1))
        cluster.pass(300)
        return cluster
    }

    private func dropsReplica(_ cluster: TestCluster) -> Bool {
        cluster.advanceTwice(1)
        return cluster.look(1) { $0.proposal(of: Keys.slice) }?.kind == .drop
    }

    @Test func `a replica that stalls after a handoff keeps a slice that nobody writes to`() throws {
        let cluster = try handOffToNodeWithStalledReplica()
        #expect(!dropsReplica(cluster))
        cluster.pass(2000)
        #expect(dropsReplica(cluster))
    }

    @Test func `after a handoff a write waits for a busy replica, and not for a silent one`() throws {
        let cluster = try handOffToNodeWithStalledReplica()
        #expect(cluster.request(1, .set, keys[0], "a") == .elsewhere(.none))
        cluster.change(1) { shard, turn in shard.core.peers.recordProgress(of: PeerNumber(1), turn.now.instant) }
        #expect(!dropsReplica(cluster))
        cluster.pass(100)
        #expect(dropsReplica(cluster))
    }

    @Test func `who goes waits for no owner that is away`() throws {
        let cluster = TestCluster(3)
        cluster.start([0, 1])
        try cluster.run()
        for (number, key) in keys.enumerated() { cluster.request(0, .set, key, "\(number)") }
        try cluster.run()
        cluster.record(.end(cluster.nodes[1].nodeGeneration, isOver: true, reassignments: []))
        cluster.setPeer(cluster.nodes[0], cluster.nodes[1], isReachable: false)
        try cluster.settle([0, 1])
        #expect(cluster.serves(0), "it stays where it is wanted")
        try cluster.settle([1, 2])
        #expect(cluster.serves(2) && cluster.content(2) == cluster.content(0))
    }

    @Test func `nothing is served without a lease`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.leaseUntil = cluster.now.instant
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: true, reassignments: []))
        cluster.advance(1)
        #expect(!cluster.serves(1))
        cluster.leaseUntil = .distantFuture
        cluster.advance(1)
        #expect(cluster.serves(1))
    }

    @Test func `a replica takes over once the last lease is over, and makes the others equal first`() throws {
        let cluster = try TestCluster.inSync(3)
        cluster.request(0, .set, keys[0], "a")
        // The second node has the write, the third does not, and the client has no acknowledgement.
        for message in cluster.take(to: 1) { try cluster.deliver(message) }
        _ = cluster.take(to: 0)
        _ = cluster.take(to: 2)
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: false, reassignments: []))
        try cluster.run()
        #expect(!cluster.serves(1) && !cluster.serves(2), "the lease may last")
        #expect(cluster.answers(0) == [.unknown])
        cluster.record(.over(cluster.nodes[0].nodeGeneration))
        #expect(!cluster.serves(1), "the third lacks something")
        try cluster.run()
        #expect(cluster.serves(1))
        #expect(cluster.isInSync(2))
        #expect(cluster.content(2) == cluster.content(1))
        #expect(cluster.request(1, .get, keys[0]) == .done(.hit, Array("a".utf8)))
    }

    @Test func `what an ended primary wrote alone never passes for what its successor wrote`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "never acknowledged")
        _ = cluster.take(to: 1)
        cluster.record(.end(cluster.nodes[0].nodeGeneration, isOver: true, reassignments: []))
        // This write has the same millisecond and the same predecessor as the unacknowledged one.
        #expect(cluster.request(1, .set, keys[0], "acknowledged") == .done(.stored, []))
        cluster.begin(0, generation: 2)
        try cluster.settle([1, 0])
        #expect(cluster.isInSync(0))
        #expect(cluster.content(0) == cluster.content(1))
    }

    @Test func `writes that nobody was told of make a replica another than all`() throws {
        let cluster = try TestCluster.inSync(2, configuration: .primaryReads)
        cluster.record(.end(cluster.nodes[1].nodeGeneration, isOver: true, reassignments: []))
        #expect(cluster.request(0, .set, keys[0], "alone") == .done(.stored, []))
        cluster.begin(1, generation: 2)
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `a slice that begins with nothing shows nothing of the past, at the primary or at a replica`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "of the past")
        try cluster.run()
        for node in cluster.nodes { cluster.record(.end(node.nodeGeneration, isOver: true, reassignments: [])) }
        cluster.begin(0, generation: 2)
        cluster.begin(1, generation: 2)
        cluster.start([0, 1])
        try cluster.run()
        #expect(cluster.content(0).isEmpty && cluster.content(1).isEmpty)
        #expect(cluster.request(0, .get, keys[0]) == .done(.miss, []))
    }

    @Test func `what is written alone after the slice was emptied reaches the next replica`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        cluster.record(.begin(cluster.nodes[1].nodeGeneration))
        cluster.record(
            .comeBack(cluster.nodes[1].nodeGeneration, emptied: [cluster.slice..<(cluster.slice + 1)], lost: [])
        )
        #expect(cluster.request(0, .set, keys[0], "a") == .done(.stored, []))
        cluster.begin(1, generation: 2)
        try cluster.settle([0, 1])
        #expect(cluster.isInSync(1))
        #expect(cluster.content(1) == cluster.content(0))
    }

    @Test func `a slice that is written to without pause gets its replica`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        try cluster.run()
        cluster.want([0, 1])
        /// Writes whose replies had to wait, in order.
        var waited: [Int] = []
        var underWay: [TestCluster.Message] = []
        for number in 1...30 where cluster.table[cluster.slice].inSync.slots.count == 1 {
            if cluster.request(0, .set, keys[0], "\(number)") == .pending { waited.append(number) }
            // The newest write is always in flight.
            let newest = cluster.take(to: 1)
            for message in underWay { try cluster.deliver(message) }
            underWay = newest
            cluster.pull(1)
            for message in cluster.take(to: 0) { try cluster.deliver(message) }
            cluster.advance(0)
            cluster.recordProposals()
        }
        #expect(cluster.table[cluster.slice].inSync.slots.count == 2)
        let copied = try #require(cluster.content(1).values.first?.split(separator: "@").first.flatMap { Int($0) })
        let firstWaiting = try #require(waited.first, "answers wait for the new copy")
        #expect(copied >= firstWaiting - 1)
    }

    @Test func `who lacks what clients have seen is not added while another replica's stream begins anew`() throws {
        let cluster = TestCluster(3)
        cluster.start([0, 1])
        try cluster.run()
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.offer([0, 1, 2])
        // Deliver the offer, the resync request and the resync data.
        for index in [2, 0, 2] { for message in cluster.take(to: index) { try cluster.deliver(message) } }
        let acknowledgement = cluster.take(to: 0)
        cluster.request(0, .set, keys[0], "b")
        let entries = cluster.take(to: 2)
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .stored])
        let second = cluster.nodes[1].number
        cluster.change(0) { $0.interrupt(second, &$1) }
        let offers = cluster.take(to: 1)
        for message in acknowledgement { try cluster.deliver(message) }
        #expect(!cluster.recordProposals())
        for message in offers + entries { try cluster.deliver(message) }
        try cluster.run()
        // A stream that was refused is offered again after a while.
        cluster.pass(20)
        try cluster.settle([0, 1, 2])
        #expect(cluster.isInSync(1) && cluster.isInSync(2))
    }

    @Test(arguments: [(90, false), (110, true)])
    func `a replica is in doubt where its primary outlived the connection long enough to go on without`(
        _ milliseconds: UInt64,
        _ isDoubtful: Bool
    ) throws {
        let cluster = try TestCluster.inSync(2)
        let primary = cluster.nodes[0].number
        cluster.change(1) { $0.interrupt(primary, &$1) }
        cluster.pass(milliseconds)
        cluster.setPeer(cluster.nodes[1], cluster.nodes[0], isReachable: false)
        var doubtful: [Int] = []
        cluster.look(1) { $0.doubtful(cluster.now.instant) { doubtful.append($0) } }
        #expect(doubtful == (isDoubtful ? [cluster.slice] : []))
    }

    @Test func `a replica that the ring does not want goes once the desired one is there, and drops its content`()
        throws
    {
        let cluster = try TestCluster.inSync(2)
        let third = TestCluster(3)
        third.start([0, 1])
        try third.run()
        third.request(0, .set, keys[0], "a")
        try third.run()
        third.setPeer(third.nodes[0], third.nodes[2], isReachable: false)
        third.want([0, 2])
        third.advance(0)
        #expect(!third.recordProposals(), "the wanted one cannot be reached")
        third.setPeer(third.nodes[0], third.nodes[2], isReachable: true)
        try third.settle([0, 2])
        #expect(third.isInSync(2) && !third.isInSync(1))
        for _ in 0..<3 { third.advance(1) }
        #expect(third.content(1).isEmpty)
        #expect(cluster.isInSync(1))
    }

    @Test func `a node that ends gives its slices to who has them`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.request(0, .set, keys[0], "a")
        try cluster.run()
        cluster.stop(0)
        for _ in 0..<3 {
            cluster.advance(0)
            cluster.recordProposals()
            try cluster.run()
        }
        #expect(cluster.serves(1) && !cluster.serves(0))
        #expect(cluster.request(1, .get, keys[0]) == .done(.hit, Array("a".utf8)))
    }

    /// Dropping it would take as long as detecting a late replica, and writes would wait meanwhile.
    @Test func `who stops is a replica of what it gave away until it has ended`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.want([0, 1])
        cluster.stop(0)
        for _ in 0..<3 {
            for index in 0...1 { cluster.advance(index) }
            cluster.recordProposals()
            try cluster.run()
        }
        #expect(cluster.serves(1) && cluster.isInSync(0))
        #expect(cluster.request(1, .set, keys[0], "a") == .pending)
        try cluster.run()
        #expect(cluster.answers(1) == [.stored])
        #expect(cluster.content(0) == cluster.content(1))
        cluster.pass(1000)
        cluster.advanceTwice(1)
        #expect(!cluster.recordProposals(), "it neither drops the copy nor gives the slice back")
    }

    @Test func `who stops gets no replicas`() throws {
        let cluster = TestCluster(3)
        cluster.start([1, 2])
        try cluster.run()
        cluster.stop(0)
        try cluster.settle([0, 1])
        #expect(cluster.serves(1) && cluster.isInSync(2) && !cluster.isInSync(0))
    }
}
