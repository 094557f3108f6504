import ClusterCore

/// One of two running processes that use the same node id.
struct IdentityClaim: Sendable {
    var isMember: Bool
    var generation: UInt64
    var address: Endpoint

    /// Whether this process keeps the id: a member before a node that still seeks, then the one that started first.
    func wins(against other: IdentityClaim) -> Bool {
        if isMember != other.isMember { return isMember }
        if generation != other.generation { return generation < other.generation }
        return address < other.address
    }
}
