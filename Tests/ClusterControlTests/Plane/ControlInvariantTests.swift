import ClusterCore
import Membership
import Testing

@testable import ClusterControl

/// `SoleNode` checks that `verify` passes during a start. Each test here breaks one invariant afterwards.
@Suite struct ControlInvariantTests {
    private func broken(_ node: SoleNode, isComplete: Bool = true) -> [ControlInvariant]? {
        do {
            try node.plane.verify(isComplete: isComplete)
            return []
        } catch {
            return (error as? ControlViolation)?.invariants
        }
    }

    @Test func `a lease that outlasts the log's is found`() throws {
        let node = try SoleNode()
        var shards = ReplicationLink()
        _ = node.plane.cluster.lease.follow(.at(1_000_000), &shards, awaitsShards: false, &node.call)
        #expect(broken(node, isComplete: false) == [.leaseIsWithinLog])
    }

    @Test func `a quarantine that only the peer table has is found`() throws {
        let node = try SoleNode()
        node.plane.cluster.peers.note(quarantined: [MemberRecord.sample(2).id])
        #expect(broken(node, isComplete: false) == [.quarantinesAreCurrent])
    }

    @Test func `a member that the topology lacks is found, unless a publication is scheduled`() throws {
        let node = try SoleNode()
        let record = MemberRecord.sample(2)
        let number = node.plane.cluster.peers.number(for: NodeGeneration(node: record.id, generation: 1))
        node.plane.cluster.peers.update(Int(number.value), record: record, now: .at(node.milliseconds))
        #expect(broken(node) == [.topologyIsCurrent])
        node.plane.publisher.invalidate()
        #expect(broken(node) == [])
    }

    @Test func `a settled ring that lacks a member is found, unless a refresh is scheduled`() throws {
        let node = try SoleNode()
        node.plane.cluster.ring = DesiredRing(rebalancePauseMilliseconds: 0, now: .at(0))
        node.plane.publisher.invalidate()
        #expect(broken(node) == [.settledRingIsCurrent])
        node.plane.tickSoon(.at(node.milliseconds))
        #expect(broken(node) == [])
    }
}
