import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

@Suite struct PendingRepliesTests {
    /// A primary's slice with one in-sync replica, and room for two pending replies.
    private final class Fixture {
        var replies: PendingReplies
        private let pointer = UnsafeMutablePointer<SliceState>.allocate(capacity: 1)
        var peers = PeerDirectory(ReplicationConfiguration())
        var turn = Turn(Context(now: TestCluster.start, leaseUntil: .distantFuture))

        init(_ state: SliceState) {
            var configuration = ReplicationConfiguration()
            configuration.pendingWritesMax = 2
            replies = PendingReplies(slices: 1, configuration)
            pointer.initialize(to: state)
        }

        deinit {
            pointer.deinitialize(count: 1)
            pointer.deallocate()
        }

        var reference: ShardSlice { ShardSlice(0, 0, state: pointer) }
        var state: SliceState { pointer.pointee }

        var sent: [UInt64] { turn.completions.map(\.origin.id) }

        func write(version: UInt64, isAnsweredByReplica: Bool = false) {
            reference.countWrite(version, isAnsweredByReplica: false)
            let (origin, now) = (Origin(worker: 0, link: 0, id: version), turn.now.instant)
            let answerer = isAnsweredByReplica ? state.streams.all[0].replica : nil
            replies.suspend(reference, version, Reply(ReplyHead(.done)), origin, now, answerer: answerer)
        }

        func acknowledge(position: UInt64) {
            _ = reference.acknowledge(position, on: 0)
            replies.complete(reference, by: state.streams.all[0].replica, &peers, &turn)
        }
    }

    private let slice: Fixture

    init() throws {
        slice = Fixture(try TestCluster.inSync(2).look(0) { $0.core.slice(Keys.slice).state })
    }

    @Test func `replies leave in order as the replica acknowledges their writes`() {
        for version: UInt64 in [10, 20] { slice.write(version: version) }
        #expect(slice.replies.hasRoom == false)
        #expect(slice.replies.oldestVersion() == 10)
        slice.acknowledge(position: 1)
        #expect(slice.sent == [10])
        #expect(slice.replies.oldestVersion() == 20)
        slice.acknowledge(position: 2)
        #expect(slice.sent == [10, 20])
        #expect(slice.replies.isReplicated(0) == true)
        slice.replies.unlistReplicated()
        #expect(slice.replies.waiting == [])
    }

    @Test func `no reply leaves without a lease`() {
        slice.write(version: 10)
        slice.turn.context.leaseUntil = TestCluster.start.instant
        slice.acknowledge(position: 1)
        #expect(slice.sent.isEmpty)
        #expect(slice.replies.count == 1)
    }

    @Test func `a reply that the replica has sent is not repeated`() {
        slice.write(version: 10, isAnsweredByReplica: true)
        #expect(slice.reference.answers.takeDelayingReplica() == slice.state.streams.all[0].replica)
        #expect(slice.reference.answers.takeDelayingReplica() == nil)
        slice.acknowledge(position: 1)
        #expect(slice.sent.isEmpty)
        #expect(slice.replies.count == 0)
    }

    @Test func `the writes of a lost slice have an unknown outcome`() {
        for version: UInt64 in [10, 20] { slice.write(version: version) }
        #expect(slice.replies.abandon(slice.reference, &slice.turn) == 2)
        #expect(slice.turn.completions.map(\.reply.head.status) == [.unknown, .unknown])
        #expect(slice.replies.count == 0)
        #expect(slice.replies.oldestVersion(0) == .max)
    }
}
