import ClusterCore
package import Encryption

// The key ring of the cluster, as this node has it.
//
// A change that an operator makes at one node goes to all: whoever hears of a ring that says more than its own merges
// it, has it stored, and only then uses it and tells the others, so that nobody is counted as having a key that a crash
// takes from it. Two nodes exchange rings whenever a connection between them begins.

/// What an operator does to the key ring.
package enum KeyRingChange: Hashable, Sendable {
    case install(ClusterKey)
    /// `isForced`: also where living members lack the key, which then lose touch until they have it.
    case use(ClusterKeyID, isForced: Bool)
    /// `isForced`: also where members have nothing else, which then do not find back.
    case remove(ClusterKeyID, isForced: Bool)
}

/// Who has which keys.
package struct KeyRingView: Hashable, Sendable {
    package struct Member: Hashable, Sendable {
        package var name: String
        package var isLiving: Bool
        /// The keys that it said it has, the one that it encrypts with first; nil where it has not said so far.
        package var keys: [ClusterKeyID]?
    }

    /// This node's keys, the one that it encrypts with first.
    package var keys: [ClusterKeyID]
    /// By name, this node included.
    package var members: [Member]

    /// The members that have not said that they have that key.
    package func lacking(_ key: ClusterKeyID) -> [Member] {
        members.filter { $0.keys?.contains(key) != true }
    }
}

/// The ring in use, the one that is being stored, and what others said they have.
struct KeyExchange: Sendable {
    /// Nil where the cluster has no key.
    private(set) var ring: KeyRing?
    private var storing: KeyRing?
    private var told: [PeerNumber: [ClusterKeyID]] = [:]

    /// With what a change begins: it must not undo one that is being stored.
    private var newest: KeyRing? { storing ?? ring }

    mutating func begin(with ring: KeyRing) {
        precondition(self.ring == nil, "a node begins with one key ring")
        self.ring = ring
    }

    /// The keys that a member said it has, the one that it encrypts with first; nil where it has not said so far.
    func keys(of peer: PeerNumber) -> [ClusterKeyID]? { told[peer] }

    /// That generation of a member is over.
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
    /// - Returns: the ring that is to be stored, where that one says more than this node's, and whether this node's says
    ///   more than that one.
    mutating func receive(_ other: KeyRing, from peer: PeerNumber) -> (toStore: KeyRing?, knowsMore: Bool) {
        // Without a key there is nothing that keeps the frame from other eyes, and no member sends it.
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
}
