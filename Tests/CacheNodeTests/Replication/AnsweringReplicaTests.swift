import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// A replica acknowledges a write to its coordinator, in place of the primary.
@Suite struct AnsweringReplicaTests {
    private let keys = Keys.all

    /// Three nodes, of which the first serves the slice, and the second has a replica.
    private func cluster(_ configuration: ReplicationConfiguration = ReplicationConfiguration()) throws -> TestCluster {
        let cluster = TestCluster(3, configuration: configuration)
        cluster.start([0, 1])
        try cluster.run()
        try #require(cluster.isInSync(1))
        return cluster
    }

    @Test(arguments: [1, 2])
    func `the only replica answers, and the primary says nothing`(requester: Int) throws {
        let cluster = try cluster()
        #expect(cluster.request(0, .set, keys[0], "a", from: requester) == .pending)
        try cluster.run()
        #expect(cluster.answers(0).isEmpty)
        #expect(cluster.answers(1) == [.stored])
        let peer = requester == 1 ? PeerNumber.none : cluster.nodes[requester].number
        #expect(cluster.nodes[1].completions.map(\.origin) == [Origin(worker: 0, link: 0, id: 1, peer: peer)])
        #expect(cluster.request(0, .get, keys[0]) == .done(.hit, Array("a".utf8)))
    }

    @Test func `with two replicas the primary answers, and for its own clients always`() throws {
        var cluster = try TestCluster.inSync(3)
        #expect(cluster.request(0, .set, keys[0], "a", from: 1) == .pending)
        try cluster.run()
        #expect((cluster.answers(0), cluster.answers(1)) == ([.stored], []))
        cluster = try self.cluster()
        #expect(cluster.request(0, .set, keys[0], "a") == .pending)
        try cluster.run()
        #expect((cluster.answers(0), cluster.answers(1)) == ([.stored], []))
    }

    @Test func `where a read waits the replica is asked once what it has`() throws {
        let cluster = try cluster()
        cluster.request(0, .set, keys[0], "a", from: 2)
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        // Hold back the replica's acknowledgement, which is normally sent later with other frames.
        let word = try #require(cluster.take(to: 0).first)
        #expect(cluster.request(0, .get, keys[0]) == .pending)
        #expect(cluster.request(0, .get, keys[0]) == .pending)
        #expect(cluster.network.map(\.entry?.kind) == [.inquiry])
        try cluster.run()
        #expect(cluster.answers(0) == [.hit, .hit])
        try cluster.deliver(word)
        #expect(cluster.answers(0).count == 2)
    }

    @Test func `the primary answers where the replica was fenced`() throws {
        let cluster = try cluster()
        cluster.request(0, .set, keys[0], "a", from: 2)
        _ = cluster.take(to: 1)
        cluster.pass(200)
        cluster.advanceTwice(0)
        cluster.recordProposals()
        cluster.advance(0)
        #expect(cluster.answers(0) == [.stored])
        #expect(cluster.answers(1).isEmpty)
    }

    @Test func `the primary answers where the entry was lost with a connection`() throws {
        let cluster = try cluster()
        cluster.request(0, .set, keys[0], "a", from: 2)
        _ = cluster.take(to: 1)
        cluster.change(0) { $0.interrupt(cluster.nodes[1].number, &$1) }
        cluster.pass(20)
        cluster.advance(0)
        try cluster.run()
        #expect(cluster.isInSync(1) && cluster.answers(0) == [.stored] && cluster.answers(1).isEmpty)
    }

    /// If it were added earlier, it could become primary without the write after the other two fail.
    @Test(arguments: [false, true])
    func `a replica is added once it has what another may have answered`(isOff: Bool) throws {
        var configuration = ReplicationConfiguration()
        if isOff { configuration.rules = .without(\.countsReplicaReplies) }
        let cluster = try cluster(configuration)
        cluster.request(0, .set, keys[1], "b")
        try cluster.run()
        cluster.offer([0, 1, 2])
        // The third node resyncs. Before it reports completion, a write arrives, which the second acknowledges.
        var resynced: [TestCluster.Message] = []
        while resynced.isEmpty {
            for message in cluster.take(to: 2) { try cluster.deliver(message) }
            cluster.pull(2)
            let words = cluster.take(to: 0)
            if words.contains(where: { $0.kind == .acknowledgement }) {
                resynced = words
            } else {
                for message in words { try cluster.deliver(message) }
            }
        }
        cluster.request(0, .set, keys[0], "a", from: 1)
        let late = cluster.take(to: 2)
        for message in cluster.take(to: 1) { try cluster.deliver(message) }
        #expect(cluster.answers(1) == [.stored])
        let words = cluster.take(to: 0)
        for message in resynced { try cluster.deliver(message) }
        cluster.advance(0)
        #expect((cluster.look(0) { $0.proposal(of: cluster.slice)?.kind } == .add) == isOff)
        if isOff { return }
        for message in late + words { try cluster.deliver(message) }
        try cluster.run()
        cluster.advance(0)
        #expect(cluster.look(0) { $0.proposal(of: cluster.slice)?.kind } == .add)
    }
}
