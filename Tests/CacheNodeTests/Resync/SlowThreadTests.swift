import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// Replication with ticks and answers that come later than its timeouts.
@Suite struct SlowThreadTests {
    /// The primary of a slice has offered its replica a new stream, so the slice takes no writes.
    private func afterReset(losesWrite: Bool = false) throws -> TestCluster {
        let cluster = try TestCluster.pulling(.primaryReads)
        if losesWrite { cluster.request(0, .set, Keys.all[0], "a") }
        _ = cluster.take(to: 1)
        let replica = cluster.nodes[1].number
        cluster.change(0) { $0.interrupt(replica, &$1) }
        // Without a confirmation, the replica stays in sync.
        cluster.change(0) { shard, _ in shard.core.peers.removals.needsConfirmation = true }
        try #require(cluster.request(0, .set, Keys.all[1], "b") == .elsewhere(.none))
        return cluster
    }

    @Test(arguments: [false, true], [false, true])
    func `a repeated offer starts one stream, whether the first answer is late or lost`(
        losesWrite: Bool,
        losesAnswer: Bool
    ) throws {
        let cluster = try afterReset(losesWrite: losesWrite)
        let first = cluster.take(to: 1)
        for message in first { try cluster.deliver(message) }
        let answers = cluster.take(to: 0)
        cluster.pass(1100)
        cluster.advance(0)
        #expect(cluster.network.map(\.bytes) == first.map(\.bytes))
        if !losesAnswer { cluster.network += answers }
        try cluster.run()
        #expect(cluster.look(0) { $0.counters.refusals } == 0)
        #expect(cluster.request(0, .set, Keys.all[1], "b") == .pending)
    }

    @Test func `a confirmation removes a replica although it has expired before the next tick`() throws {
        let cluster = try afterReset()
        let replica = cluster.nodes[1].number
        cluster.pass(1100)
        cluster.advance(0)
        #expect(!cluster.recordProposals())
        let end = cluster.now.instant.advanced(byMilliseconds: 200)
        cluster.change(0) { shard, _ in shard.core.peers.removals.confirm(replica, until: end) }
        cluster.pass(1100)
        cluster.advance(0)
        #expect(cluster.look(0) { $0.proposal(of: Keys.slice) }?.kind == .drop)
    }

    @Test(arguments: [false, true])
    func `a slice counts as blocked once it has waited too long for a stream or a write`(hasStream: Bool) throws {
        let cluster = try hasStream ? TestCluster.pulling(.primaryReads) : afterReset()
        cluster.request(0, .set, Keys.all[0], "a")
        func blocked() -> BlockedWrites? {
            var waits = ReplicaWaits()
            cluster.change(0) { shard, turn in
                waits.add(shard.core, replying: shard.primary.replies.waiting, now: turn.now.instant)
            }
            return waits.blockedWrites
        }
        cluster.pass(2000)
        #expect(blocked() == nil)
        cluster.pass(1)
        let slot = try #require(cluster.table.slot(of: cluster.nodes[1].nodeGeneration))
        #expect(blocked() == BlockedWrites(slices: 1, replicaSlot: slot))
        try cluster.run()
        #expect(blocked() == nil)
    }

    @Test func `a late replica is removed although its mark expires between two ticks`() throws {
        let cluster = try TestCluster.pulling(.primaryReads)
        cluster.advance(0)
        cluster.request(0, .set, Keys.all[0], "a")
        cluster.pass(1100)
        cluster.advance(0)
        #expect(cluster.recordProposals())
        #expect(cluster.answers(0) == [.stored])
    }

    @Test func `a replica that has resynced is added while all resync slots are in use`() throws {
        var configuration = ReplicationConfiguration()
        configuration.resyncsMax = 1
        let cluster = TestCluster(2, configuration: configuration)
        let (replica, other) = (cluster.nodes[1].number, Keys.slice ^ 1)
        cluster.start([0])
        cluster.offer([0, 1])
        let offer = cluster.take(to: 1)
        // The offer to an in-sync replica takes a slot without waiting for one. It gets no answer.
        cluster.start([0, 1], [other])
        _ = cluster.take(to: 1)
        try #require(cluster.look(0) { $0.core.states.resyncTotal } == 2)
        cluster.network = offer
        try cluster.resync()
        #expect(cluster.look(0) { $0.replicas(of: Keys.slice) } == [replica])
    }

    @Test func `a request for a part is repeated after twice as long each time`() {
        var pulls = PullQueue()
        pulls.append(PullQueue.Resync(slice: 1, stream: 1))
        var times: [UInt64] = []
        for time: UInt64 in 0..<200 {
            let now = TestCluster.start.instant.advanced(byMilliseconds: time)
            pulls.expire(after: 10, now: now) { _ in false }
            guard let resync = pulls.takeNext(hasRoom: true) else { continue }
            pulls.noteRequest(resync, bytes: 1, now: now)
            times.append(time)
        }
        #expect(times == [0, 10, 30, 70, 150])
    }
}
