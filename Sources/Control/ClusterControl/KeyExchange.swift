import CacheNode
import ClusterCore
package import Encryption
import Membership
import PeerProtocol

// The key ring of the cluster, as this node has it.
//
// An operator's change at one node spreads to all. A node that receives a ring with newer information merges and
// persists it, and only then uses and announces it, so that a crash cannot lose a key that others count on. Two nodes
// exchange rings whenever they connect.

/// What an operator does to the key ring.
package enum KeyRingChange: Hashable, Sendable {
    case install(ClusterKey)
    /// `isForced`: even if live members lack the key. They are cut off until they have it.
    case use(ClusterKeyID, isForced: Bool)
    /// `isForced`: even if members do not use the active key yet. Those without another key cannot rejoin.
    case remove(ClusterKeyID, isForced: Bool)
}

/// The keys of each member.
package struct KeyRingView: Hashable, Sendable {
    package struct Member: Hashable, Sendable {
        package var name: String
        package var isLiving: Bool
        /// The keys that the member has reported, its active one first; nil if it has reported none.
        package var keys: [ClusterKeyID]?
    }

    /// This node's keys, the one that it encrypts with first.
    package var keys: [ClusterKeyID]
    /// Sorted by name, this node included.
    package var members: [Member]

    /// The members that have not reported that key.
    package func lacking(_ key: ClusterKeyID) -> [Member] {
        members.filter { $0.keys?.contains(key) != true }
    }
}

/// The ring in use, the one that is being stored, and the keys that other members have reported.
struct KeyExchange: Sendable {
    /// Nil where the cluster has no key.
    private(set) var ring: KeyRing?
    private var storing: KeyRing?
    private var told: [PeerNumber: [ClusterKeyID]] = [:]

    /// The base for the next change, which must not undo one that is being stored.
    private var newest: KeyRing? { storing ?? ring }

    mutating func begin(with ring: KeyRing) {
        precondition(self.ring == nil, "a node begins with one key ring")
        self.ring = ring
    }

    /// The keys that a member has reported, its active one first; nil if it has reported none.
    func keys(of peer: PeerNumber) -> [ClusterKeyID]? { told[peer] }

    /// Forgets the keys of a generation that has ended.
    mutating func forget(_ peer: PeerNumber) { told[peer] = nil }

    /// Carries out an operator's change.
    ///
    /// - Returns: the ring that is to be stored; nil where nothing changes.
    mutating func change(_ change: KeyRingChange, _ view: KeyRingView) throws(AdminRefusal) -> KeyRing? {
        guard var ring = newest else { return nil }
        if let refusal = objection(to: change, ring, view) { throw refusal }
        do throws(KeyRingError) {
            switch change {
            case .install(let key): try ring.install(key)
            case .use(let id, _): try ring.use(id)
            case .remove(let id, _): try ring.remove(id)
            }
        } catch {
            throw .keyRing(error)
        }
        return store(ring)
    }

    /// Refuses an unforced change that would cut members off.
    private func objection(to change: KeyRingChange, _ ring: KeyRing, _ view: KeyRingView) -> AdminRefusal? {
        switch change {
        case .install, .use(_, isForced: true), .remove(_, isForced: true): return nil
        case .use(let id, _):
            let lacking = view.lacking(id).filter(\.isLiving)
            if ring[id] == nil || lacking.isEmpty { return nil }
            return .keyNotInstalled(id, on: lacking)
        case .remove(let id, _):
            let lacking = view.members.filter { $0.keys?.first != ring.active }
            if id == ring.active || ring[id] == nil || lacking.isEmpty { return nil }
            return .keyNotInUse(ring.active, on: lacking)
        }
    }

    /// Takes a member's ring.
    ///
    /// - Returns: the merged ring to store if `other` adds anything, and whether this node's ring has anything that
    ///   `other` lacks.
    mutating func receive(_ other: KeyRing, from peer: PeerNumber) -> (toStore: KeyRing?, knowsMore: Bool) {
        // Without a key the frame would be unencrypted, so no member sends it.
        guard let ring, var merged = newest else { return (nil, false) }
        told[peer] = other.ids
        merged.merge(other)
        var answer = ring
        answer.merge(other)
        return (store(merged), answer != other)
    }

    private mutating func store(_ ring: KeyRing) -> KeyRing? {
        guard ring != newest else { return nil }
        storing = ring
        return ring
    }

    /// A ring is on disk, and is used from now on. False where it was in use already.
    mutating func stored(_ ring: KeyRing) -> Bool {
        if storing == ring { storing = nil }
        guard self.ring != ring else { return false }
        self.ring = ring
        return true
    }

    // MARK: - Members

    /// The keys and who has them; nil if the cluster has none.
    func view(_ peers: PeerTable) -> KeyRingView? {
        guard let ring else { return nil }
        var members: [KeyRingView.Member] = []
        for index in peers.indices where index > 0 && !peers[index].isGone {
            guard let record = peers[index].record, !record.isTombstone else { continue }
            let isOwn = index == PeerTable.ownIndex
            members.append(
                KeyRingView.Member(
                    name: record.name,
                    isLiving: isOwn || record.isLiving,
                    keys: isOwn ? ring.ids : keys(of: PeerNumber(UInt32(index)))
                )
            )
        }
        members.sort { $0.name < $1.name }
        return KeyRingView(keys: ring.ids, members: members)
    }

    /// Applies an operator's change on this node, from which it spreads to the others.
    mutating func change(_ change: KeyRingChange, _ peers: PeerTable, _ call: inout ControlCall) -> OrderOutcome {
        guard let view = view(peers) else { return .refused(.noClusterKey) }
        do throws(AdminRefusal) {
            if let ring = try self.change(change, view) { call.effects.append(.storeKeys(ring)) }
            return .accepted
        } catch {
            return .refused(error)
        }
    }

    /// Takes a member's ring, and answers if this node's ring has more.
    mutating func receive(_ ring: KeyRing, from peer: PeerNumber, _ peers: PeerTable, _ call: inout ControlCall) {
        let (toStore, knowsMore) = receive(ring, from: peer)
        if let toStore { call.effects.append(.storeKeys(toStore)) }
        if knowsMore { send(to: Int(peer.value), peers, &call.turn) }
    }

    /// Sends this node's keys to a member.
    func send(to index: Int, _ peers: PeerTable, _ turn: inout Turn) {
        guard let ring, peers[index].isControlConnected, !peers[index].isGone else { return }
        turn.send(.keyRing(ring), to: PeerNumber(UInt32(index)))
    }
}
