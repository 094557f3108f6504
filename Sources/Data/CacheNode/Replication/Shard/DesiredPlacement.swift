import ClusterCore
import SliceTable

/// Decides where a shard's slices should be: where the ring puts them or, once this node is stopping, on any node that can
/// take them.
struct DesiredPlacement {
    /// The desired placement; nil until this node has received one.
    private var desired: (own: PeerNumber, ownerCount: Int, owners: [PeerNumber])?
    /// The node is shutting down, and hands off its slices.
    private(set) var isStopping = false
    /// A quarantined node also hands off its slices, but keeps their items as the base of a later resync.
    var isQuarantined = false
    private let substitutesOwners: Bool
    /// The members of the ring, while this node is stopping.
    private var members: [PeerNumber] = []

    init(_ configuration: ReplicationConfiguration) {
        substitutesOwners = configuration.clusterRules.substitutesOwners
    }

    /// Takes a new ring.
    ///
    /// - Parameter owners: `ownerCount` nodes for each slice of the cluster, the preferred primary first.
    mutating func follow(own: PeerNumber, ownerCount: Int, owners: [PeerNumber]) {
        desired = (own, ownerCount, owners)
        if isStopping { listMembers() }
    }

    /// Hands off every slice from now on.
    mutating func stop() {
        isStopping = true
        listMembers()
    }

    private mutating func listMembers() {
        let owners = desired?.owners ?? []
        var isListed = [Bool](repeating: false, count: Int(owners.max()?.value ?? 0) + 1)
        members = owners.filter { !exchange(&isListed[Int($0.value)], with: true) }
    }

    var isHandingOff: Bool { isStopping || isQuarantined }

    var hasRing: Bool { desired != nil }

    /// Whether the ring gives each slice more than one node.
    var wantsReplicas: Bool { (desired?.ownerCount ?? 1) > 1 }

    /// Whether the ring puts all slices on the same node.
    var hasOneNode: Bool { desired.map { ring in ring.owners.allSatisfy { $0 == ring.owners[0] } } ?? false }

    /// Whether the ring puts the slice on this node; true while there is no ring.
    func isOwner(_ slice: Int) -> Bool {
        guard let desired else { return true }
        return (0..<desired.ownerCount).contains { desired.owners[slice * desired.ownerCount + $0] == desired.own }
    }

    /// Whether the ring puts the slice on one of these members.
    func isOwner(_ slice: Int, anyOf peers: [PeerNumber]) -> Bool {
        guard let desired else { return false }
        return (0..<desired.ownerCount).contains { peers.contains(desired.owners[slice * desired.ownerCount + $0]) }
    }

    /// Whether the ring puts the slice on another member that meets a condition.
    func hasOtherOwner(_ slice: Int, where condition: (PeerNumber) -> Bool) -> Bool {
        guard let desired else { return false }
        let owners = desired.owners[(slice * desired.ownerCount)..<((slice + 1) * desired.ownerCount)]
        return owners.contains { $0 != desired.own && condition($0) }
    }

    /// The slices whose owners differ between two rings by more than members that the table does not name. Nil stands for all.
    func changedSlices(since other: DesiredPlacement, in slices: Range<Int>, _ peers: PeerDirectory) -> [Int]? {
        guard let new = desired, let old = other.desired, new.own == old.own, new.ownerCount == old.ownerCount else {
            return nil
        }
        func isUnnamed(_ peer: PeerNumber) -> Bool { peer != .none && peer != new.own && peers.slot(of: peer) == nil }
        return slices.filter { slice in
            ((slice * new.ownerCount)..<((slice + 1) * new.ownerCount)).contains { place in
                new.owners[place] != old.owners[place]
                    && !(isUnnamed(new.owners[place]) && isUnnamed(old.owners[place]))
            }
        }
    }

    /// The desired owners as slots of the log, starting with the preferred primary. While the log does not know all
    /// of them, the slice keeps its primary and its replicas, and the known owners are added.
    func owners(of slice: Int, _ own: NodeSlot, inSync: SlotSet, _ peers: PeerDirectory) -> SlotList {
        // A stopping node hands the slice to an in-sync replica, if there is one.
        if isHandingOff, let nextPrimary = inSync.first(where: { $0 != own && peers[slot: $0].canResync }) {
            return SlotList(first: nextPrimary, inSync.removing(own))
        }
        guard let desired else { return SlotList(first: own, inSync) }
        let mayGo = isQuarantined || !isOwner(slice)
        var (owners, lacksOwner) = (SlotList(), false)
        for place in (slice * desired.ownerCount)..<((slice + 1) * desired.ownerCount) {
            let peer = desired.owners[place]
            if peer == .none || (isQuarantined && peer == desired.own) { continue }
            if peer == desired.own {
                owners.append(own)
            } else if let slot = peers.slot(of: peer) {
                owners.append(slot)
            } else if !mayGo || peers[peer]?.canResync == true {
                lacksOwner = true
            }
        }
        if lacksOwner {
            // A dead owner stays in the ring for the re-replication delay. Another that was dropped must not wait for that.
            var present = SlotList(first: own, inSync)
            for owner in owners where !isHandingOff && !present.contains(owner) { present.append(owner) }
            return present
        }
        let isTaken = owners.contains { $0 == own ? !isStopping : peers[slot: $0].canResync }
        if !isTaken, mayGo, isHandingOff, let substitute = substitute(for: slice, peers) {
            return SlotList(first: substitute, SlotSet())
        }
        return owners.isEmpty ? SlotList(first: own, inSync) : owners
    }

    /// The next live member of the ring, for a slice whose owners are all gone or stopping.
    private func substitute(for slice: Int, _ peers: PeerDirectory) -> NodeSlot? {
        guard let desired, substitutesOwners else { return nil }
        // The owners of the following slices are a sample of the ring, so the search is short and spreads the load.
        let start = (slice + 1) * desired.ownerCount
        for place in start..<(start + Self.substituteSearchMax) {
            guard let slot = peers.slot(of: desired.owners[place % desired.owners.count]) else { continue }
            if peers[slot: slot].canResync { return slot }
        }
        // Those that stay may own next to nothing.
        let staying = members.compactMap(peers.slot(of:)).filter { peers[slot: $0].canResync }
        return staying.isEmpty ? nil : staying[slice % staying.count]
    }

    /// With a tenth of the ring alive, a search of this length fails for fewer than one slice in 100 billion.
    private static let substituteSearchMax = 256
}
