import ClusterCore
import SliceTable
import Testing

@testable import CacheNode

@Suite struct DesiredPlacementTests {
    /// Nodes 1 to 3 in the slots 1 to 3; this node is number 1.
    private func peers(stopping: NodeSlot? = nil) -> PeerDirectory {
        var peers = PeerDirectory(ReplicationConfiguration())
        for slot: NodeSlot in [2, 3] {
            _ = peers.update(
                PeerNumber(UInt32(slot)),
                NodeGeneration(node: NodeID(high: 0, low: UInt64(slot)), generation: 1),
                slot: slot,
                isReachable: true,
                isStopping: slot == stopping,
                now: TestCluster.start.instant
            )
        }
        return peers
    }

    private func placement(ring: [UInt32], ownerCount: Int) -> DesiredPlacement {
        var placement = DesiredPlacement(ReplicationConfiguration())
        placement.follow(own: PeerNumber(1), ownerCount: ownerCount, owners: ring.map { PeerNumber($0) })
        return placement
    }

    @Test func `a slice stays where it is until the ring and all of its nodes are known`() {
        for placement in [DesiredPlacement(ReplicationConfiguration()), placement(ring: [9, 1], ownerCount: 2)] {
            #expect(placement.isOwner(0))
            #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1, 2]), peers())) == [1, 2])
        }
    }

    @Test func `an owner returns to a slice while another is fenced, and nothing else moves`() {
        let placement = placement(ring: [3, 9, 1], ownerCount: 3)
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1]), peers())) == [1, 3])
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1, 2]), peers())) == [1, 2, 3])
    }

    @Test func `rings are equivalent if they differ only in members that the table does not name`() {
        func isEquivalent(_ old: [UInt32], _ new: [UInt32]) -> Bool {
            placement(ring: new, ownerCount: 2).changedSlices(
                since: placement(ring: old, ownerCount: 2),
                in: 0..<1,
                peers()
            ) == []
        }
        #expect(isEquivalent([1, 2], [1, 2]) && isEquivalent([8, 1], [9, 1]))
        #expect(!isEquivalent([8, 1], [2, 1]) && !isEquivalent([2, 1], [9, 1]))
        #expect(!isEquivalent([8, 1], [1, 8]) && !isEquivalent([1, 8], [1, 0]))
    }

    @Test func `a stopping node prefers an existing replica to the ring's choice`() {
        var placement = placement(ring: [1, 3], ownerCount: 2)
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1, 2]), peers())) == [1, 3])
        placement.stop()
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1, 2]), peers())) == [2])
    }

    @Test func `a stopping node finds a substitute if the ring's choice is stopping too`() {
        var placement = placement(ring: [2, 3], ownerCount: 1)
        #expect(!placement.isOwner(0))
        placement.stop()
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1]), peers())) == [2])
        #expect(Array(placement.owners(of: 0, 1, inSync: SlotSet([1]), peers(stopping: 2))) == [3])
    }
}
