import CacheNode
import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct HealthWatchTests {
    @Test func `a review is due every 100 ms`() {
        let cluster = ClusterState.sample()
        var watch = HealthWatch()
        var reviews: [Bool] = []
        for time: UInt64 in [1, 100, 101] {
            var call = ControlCall(now: .at(time))
            reviews.append(watch.review(cluster, disk: DiskEvidence(), &call))
        }
        #expect(reviews == [true, false, true])
    }

    @Test func `a late member is no suspect without three voters`() {
        var watch = HealthWatch()
        watch.suspect(PeerNumber(2), .sample(), now: .at(1))
        #expect(watch.board.isEmpty)
    }

    @Test func `a probe about a suspect is passed on, and its echo takes the probe's connection`() {
        let cluster = ClusterState.sample()
        var (watch, probe) = (HealthWatch(), HealthProbe(number: 1, isFullSize: false))
        probe.suspect = cluster.peers[3].nodeGeneration.node
        var call = ControlCall(now: .at(1000))
        watch.receive(probe, from: PeerNumber(2), link: 8, runningTime: .at(1000), cluster, &call)
        let targets = call.turn.sends.map(\.target)
        #expect(targets == [.peer(PeerNumber(3)), .link(8)])
    }
}
