import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// `verify` notices each column that a transition has failed to refresh, and each broken invariant.
@Suite struct ShardVerificationTests {
    private let cluster: TestCluster
    private let primary = 0
    private let replica = 1

    init() throws {
        cluster = try TestCluster.inSync(2)
        for index in 0..<2 { cluster.advance(index) }
    }

    /// What a node's shard breaks after an edit of its slice that refreshes nothing.
    private func broken(at index: Int, after edit: (inout SliceState) -> Void) -> [ShardInvariant] {
        cluster.nodes[index].shards.withShard(0) { shard in
            let change = shard.core.slice(Keys.slice).beginChange()
            edit(&change.state)
            change.endWithCurrentSummary()
            do throws(ShardViolation) {
                try shard.verify(isComplete: true)
                return []
            } catch {
                return error.invariants
            }
        }
    }

    @Test func `a primary and its replica break nothing`() {
        #expect(broken(at: primary) { _ in } == [])
        #expect(broken(at: replica) { _ in } == [])
    }

    @Test(arguments: ShardInvariant.Column.allCases)
    func `a column that is out of date is noticed`(_ column: ShardInvariant.Column) {
        let now = cluster.now.instant
        let found =
            switch column {
            case .level, .listener: broken(at: primary) { $0.endStream(at: 0) }
            case .epoch: broken(at: primary) { $0.keeper = SliceKeeper() }
            case .answerer, .roles: broken(at: primary) { $0.view.own = nil }
            case .involved, .inSyncCount: broken(at: replica) { $0 = SliceState() }
            case .resyncCount:
                broken(at: primary) { $0.streams.open(9, to: 9, peer: PeerNumber(9), at: StreamWatermark(), now: now) }
            case .source, .readSource: broken(at: replica) { $0.source = nil }
            case .areEntriesTentative: broken(at: primary) { $0.streams.areEntriesTentative = true }
            }
        #expect(found.contains(.isCurrent(column)), "\(found)")
    }

    @Test func `a follower without a stream is noticed`() {
        #expect(broken(at: primary) { $0.streams.removeAll() }.contains(.followersHaveStreams))
    }

    @Test func `a stream without a follower is noticed`() {
        let found = broken(at: primary) { state in
            let replica = state.streams.all[0].replica
            state.keeper.interrupt(replica)
        }
        #expect(found.contains(.streamsHaveFollowers))
    }

    @Test func `a primary that the log does not name is noticed`() {
        #expect(broken(at: primary) { $0.view = SliceView() }.contains(.logNamesPrimary))
    }

    @Test func `a primary that follows a stream is noticed`() {
        let found = broken(at: primary) { $0.source = InStream(peer: PeerNumber(2), id: 1) }
        #expect(found.contains(.primaryFollowsNoStream))
    }

    @Test func `replies that outlive the service or its watermark are noticed`() {
        #expect(cluster.request(primary, .set, Keys.all[0], "a") == .pending)
        let found = broken(at: primary) { $0.keeper = SliceKeeper() }
        #expect(found.contains(.onlyPrimaryHoldsReplies) && found.contains(.repliesAreOrdered))
    }

    @Test func `a reply that the shard's list has lost track of is noticed`() {
        #expect(cluster.request(primary, .set, Keys.all[0], "a") == .pending)
        #expect(broken(at: primary) { $0.answers = PendingReplies.Queue() } == [.oldestVersionIsCurrent])
    }

    @Test func `a held entry that is miscounted or applied is noticed`() throws {
        for key in 0..<2 { cluster.request(primary, .set, Keys.all[key], "a") }
        try cluster.deliver(cluster.take(to: replica)[1])
        var held = ReorderBuffer.Queue()
        #expect(broken(at: replica) { held = $0.source?.early.take() ?? held } == [.totalsAreCurrent])
        let found = broken(at: replica) { state in
            state.source?.early = held
            for _ in 0..<2 { state.source?.skipEntry() }
        }
        #expect(found == [.heldEntriesAreUnapplied])
    }

    @Test func `an offer that waits for an epoch which has come is noticed`() {
        let offer = StreamOffer(
            peer: PeerNumber(1),
            epoch: 1,
            stream: 9,
            watermark: StreamWatermark(),
            size: SliceSize(items: 0, bytes: 0)
        )
        #expect(broken(at: replica) { $0.earlyOffer = offer } == [.earlyOfferAwaitsLog])
    }
}

extension ReorderBuffer.Queue {
    fileprivate mutating func take() -> Self { exchange(&self, with: Self()) }
}

extension InStream {
    fileprivate mutating func skipEntry() { noteApplied(applied + 1) }
}
