import ClusterCore
import Membership
import PeerProtocol
import SliceTable

/// Compares the copies that slices have with those that the ring wants, for a node that starts or restarts.
struct SliceCopies {
    private static let own = PeerNumber(UInt32(PeerTable.ownIndex))

    private let table: SliceTable
    private let ring: DesiredRing
    private let peers: PeerTable

    init(_ table: SliceTable, _ ring: DesiredRing, _ peers: PeerTable) {
        (self.table, self.ring, self.peers) = (table, ring, peers)
    }

    /// Whether all owners of a slice are in sync, except absent ones.
    func hasReplicas(_ slice: Int, primary: PeerNumber) -> Bool {
        let inSync = table[slice].inSync
        return ring.owners(of: slice).allSatisfy { owner in
            owner == primary || slot(of: owner).map(inSync.contains) == true || !peers.isOwnerExpected(owner)
        }
    }

    /// Whether each other member of the ring has the memory for its share of this node's items.
    var othersHaveRoom: Bool {
        let takers = ring.numbers.filter { $0 != Self.own && peers.isOwnerExpected($0) }.map { peers[$0] }
        // One of them may have failed unnoticed, or be about to stop.
        let share = peers.own.report.storedBytes / UInt64(max(1, takers.count - 1))
        return takers.allSatisfy { taker in
            taker.record.map { RoomEstimate.memoryRoom($0, taker.report) >= share } ?? false
        }
    }

    /// Whether this node is the primary only of slices that no replica can take over.
    ///
    /// A failed replica must have left the in-sync set. Otherwise it would become the primary when this generation ends, and
    /// the slice would start empty.
    ///
    /// - Parameter awaitsStopping: whether the same goes for a replica that is stopping.
    func servesOnlyLastCopies(awaitsStopping: Bool) -> Bool {
        guard let own = slot(of: Self.own) else { return false }
        let stopping = awaitsStopping ? [] : peers.others.filter { peers[$0].isStopping && peers.isReachable($0) }
        let leaving = stopping.compactMap { table.slot(of: peers[$0].nodeGeneration) }
        return (0..<Slice.count).allSatisfy { slice in
            let row = table[slice]
            guard row.primary == own else { return row.previous != own }
            return row.inSync.allSatisfy { $0 == own || leaving.contains($0) } && !mayGetReplica(slice)
        }
    }

    /// A primary adds no replica while the log lacks one of the slice's owners; see `DesiredPlacement`.
    private func mayGetReplica(_ slice: Int) -> Bool {
        let others = ring.owners(of: slice).filter { $0 != Self.own }
        return others.allSatisfy { slot(of: $0) != nil }
            && others.contains {
                peers.isOwnerExpected($0) && peers.isReachable(Int($0.value)) && !peers[$0].isStopping
            }
    }

    private func slot(of peer: PeerNumber) -> NodeSlot? { table.slot(of: peers[peer].nodeGeneration) }
}
