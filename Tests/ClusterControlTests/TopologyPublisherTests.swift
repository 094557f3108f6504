import CacheNode
import ClusterCore
import Membership
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct TopologyPublisherTests {
    private func publish(_ publisher: inout TopologyPublisher, _ peers: PeerTable, at time: UInt64) -> Topology {
        let ring = DesiredRing(rebalancePauseMilliseconds: 0, now: .at(0))
        let now = Now(instant: .at(time), unixMilliseconds: time)
        return publisher.publish(peers: peers, ring: ring, clusterVersion: .newest, replicas: 1, now: now)
    }

    @Test func `a change waits for the interval, unless it is urgent`() {
        var publisher = TopologyPublisher(own: PeerNumber(1), version: .newest, replicas: 1)
        _ = publish(&publisher, .sample(members: 2), at: 10)
        #expect(publisher.nextDeadline == .distantFuture)
        publisher.invalidate()
        #expect(publisher.nextDeadline == .at(10 + TopologyPublisher.intervalMilliseconds))
        publisher.invalidate(dueAt: .at(10))
        #expect(publisher.nextDeadline == .at(10))
    }

    @Test func `changes show in the next topology, and leave the published one as it is`() {
        var publisher = TopologyPublisher(own: PeerNumber(1), version: .newest, replicas: 1)
        var peers = PeerTable.sample(members: 3)
        let first = publish(&publisher, peers, at: 10)
        publisher.setPrimary(PeerNumber(2), epoch: 4, of: 7)
        peers.retire(3)
        let second = publish(&publisher, peers, at: 20)
        #expect(first.primaries[7] == PeerNumber.none)
        #expect(second.primaries[7] == PeerNumber(2) && second.epochs[7] == 4)
        #expect(second.peers.map(\.name) == ["n1", "n2"])
        #expect(second.version == first.version + 1)
    }

    @Test(arguments: [true, false]) func `a node that joins lets only primaries respond`(isJoining: Bool) {
        var publisher = TopologyPublisher(own: PeerNumber(1), version: .newest, replicas: 1)
        var peers = PeerTable.sample(members: 3)
        var own = MemberRecord.sample(1)
        own.lifecycle = isJoining ? .joining : .up
        peers.update(PeerTable.ownIndex, record: own, now: .at(0))
        #expect(publish(&publisher, peers, at: 10).needsPrimaryResponses == isJoining)
    }

    @Test func `a topology is published once, and again when the disk tier has a size`() {
        var cluster = ClusterState.sample()
        var publisher = TopologyPublisher(cluster)
        var versions: [UInt64] = []
        for time: UInt64 in [10, 20, 30] {
            if time == 30 { cluster.peers.note(diskTier: DiskTierReport(sizeBytes: 1 << 30)) }
            var call = ControlCall(now: .at(time))
            publisher.publishIfDue(cluster, isDeparting: false, &call)
            versions.append(publisher.topology.version)
        }
        #expect(versions == [1, 1, 2])
    }
}
