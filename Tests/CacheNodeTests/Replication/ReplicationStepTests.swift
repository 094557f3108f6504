import CacheStore
import ClusterCore
import SliceTable
import Testing

@testable import CacheNode

/// What a worker finds when it gets a shard between two steps of the replication thread.
@Suite struct ReplicationStepTests {
    /// `@unchecked Sendable`: the tests have one thread.
    final class Locks: ShardLocks, @unchecked Sendable {
        var isHeld = false
        var betweenSteps: () -> Void = {}
        func lock(_ shard: Int) { isHeld = true }
        func unlock(_ shard: Int) { isHeld = false }
        func admitWaiters(_ shard: Int) {
            #expect(!isHeld)
            betweenSteps()
        }
    }

    let cluster = TestCluster(1)
    let locks = Locks()
    let shards: ShardTable
    let changed = Array(0..<1000)

    init() {
        let store = StoreConfiguration(memoryBytes: 16 << 20)
        shards = ShardTable(count: 2, store: store, configuration: ReplicationConfiguration(), locks: locks)
        cluster.start([0], changed)
    }

    func makePlane() -> ReplicationPlane {
        ReplicationPlane(
            shards: shards,
            nodeGeneration: cluster.nodes[0].nodeGeneration,
            topology: cluster.topology(0, desired: [0]),
            configuration: ReplicationConfiguration()
        )
    }

    @Test func `a slice has the new log index exactly when it has the new view`() {
        var plane = makePlane()
        var turn = Turn(cluster.context)
        let newest = AppliedLog.Position(index: cluster.table.appliedIndex, logNumber: 1)
        var counts: [Int] = []
        locks.betweenSteps = {
            let withView = changed.filter { slice in shards.withShard(0) { $0.core.slice(slice).view.isPrimary } }
            let withIndex = changed.filter { slice in shards.withShard(0) { $0.core.applied[slice] == newest } }
            #expect(withView == withIndex)
            counts.append(withView.count)
        }
        defer { locks.betweenSteps = {} }
        plane.carryOut(.table(cluster.table, slices: changed, logNumber: 1), &turn)
        #expect(counts == [128, 256, 384, 512, 640, 768, 896, 1000])
        let ofUnchanged = shards.withShard(0) { $0.core.applied[5000] }
        #expect(ofUnchanged == newest)
    }

    @Test func `a tick after a new lease reaches every slice, in steps`() {
        var plane = makePlane()
        var turn = Turn(Context(now: cluster.now, leaseUntil: Instant(nanoseconds: 0)))
        plane.carryOut(.table(cluster.table, slices: changed, logNumber: 0), &turn)
        var served: Set<UInt64> = []
        locks.betweenSteps = { served.insert(shards.withShard(0) { $0.counters.begun }) }
        defer { locks.betweenSteps = {} }
        turn.context = cluster.context
        plane.advance(latencies: { Latencies() }, &turn)
        #expect(served.sorted() == [0, 128, 256, 384, 512, 640, 768, 896, 1000])
    }

    @Test func `resyncs have fewer slots for five seconds after a planned stop`() {
        var slots = ResyncSlots(slices: Slice.count / 4, totalMax: 256)
        var room = [slots.hasRoom(running: 32)]
        slots.notePlannedStop(now: cluster.now.instant)
        for milliseconds: UInt64 in [4999, 5000] {
            slots.advance(to: cluster.now.instant.advanced(byMilliseconds: milliseconds))
            room.append(slots.hasRoom(running: 32))
        }
        #expect(room == [true, false, true])
    }
}
