import CacheNode
import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct LifecycleConditionTests {
    @Test func `a node without a lease has not joined, accepts no clients and refuses a hot restart`() {
        let cluster = ClusterState.sample()
        var lifecycle = NodeLifecycle(ControlConfiguration())
        lifecycle.noteReplicasInSync()
        let hasJoined = lifecycle.hasJoined(cluster, now: .at(1))
        let mayOpen = lifecycle.mayOpen(cluster, TopologyPublisher(cluster), now: .at(1))
        let obstacle = lifecycle.restartObstacle(
            cluster,
            DrainLedger(),
            ShardSummary(),
            keepsStore: true,
            mayLoseItems: true
        )
        #expect(!hasJoined && !mayOpen && obstacle?.hasPrefix("the node does not serve clients yet") == true)
    }

    @Test func `the only member has nothing to hand off, and cannot forward`() throws {
        let node = try SoleNode()
        var lifecycle = NodeLifecycle(ControlConfiguration())
        let action = lifecycle.stop(ChangeableSettings(), now: .at(node.milliseconds))
        let progress = lifecycle.progress(node.plane.cluster, ShardSummary(), now: .at(node.milliseconds))
        #expect(action == .handOff && progress.isHandoffDone && !progress.canOnlyForward)
    }

    @Test func `a drain ends only when the shards have reported on the last table`() {
        let cluster = ClusterState.sample()
        var (drains, shards) = (DrainLedger(), ReplicationLink())
        let stamp = DrainStamp(number: 7, unixMilliseconds: 1, by: "an operator")
        drains.begin(DrainTask(node: "n1", stamp: stamp, total: 9, left: 9), bytes: 0, now: .at(0))
        shards.noteTableSent()
        var call = ControlCall(now: .at(1))
        let whileBehind = drains.advance(cluster, shards, &call)
        let whenCurrent = drains.advance(cluster, ReplicationLink(), &call)
        #expect(!whileBehind && whenCurrent && drains.own?.state == .done)
    }
}
