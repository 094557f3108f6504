import ClusterCore

/// A set of members that is queried for every forwarded request.
///
/// A hash table lookup costs about 12 ns. Most requests go to a few members, so a small direct-mapped cache of known
/// members serves most queries.
struct PeerSet: ~Copyable {
    private static let recentCount = 512

    private var all: Set<PeerNumber> = []
    /// Members known to be in the set, indexed by the low bits of their number; `none` in unused entries.
    private let recent: UnsafeMutablePointer<PeerNumber>

    init() {
        recent = .allocate(capacity: Self.recentCount)
        recent.initialize(repeating: .none, count: Self.recentCount)
    }

    deinit {
        recent.deallocate()
    }

    private static func place(of peer: PeerNumber) -> Int { Int(peer.value) & (recentCount &- 1) }

    mutating func insert(_ peer: PeerNumber) {
        all.insert(peer)
    }

    mutating func remove(_ peer: PeerNumber) {
        all.remove(peer)
        if recent[Self.place(of: peer)] == peer { recent[Self.place(of: peer)] = .none }
    }

    /// `none` is never in the set.
    func contains(_ peer: PeerNumber) -> Bool {
        let place = Self.place(of: peer)
        if recent[place] == peer { return peer != .none }
        guard all.contains(peer) else { return false }
        recent[place] = peer
        return true
    }
}
