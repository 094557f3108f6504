import PeerProtocol

// The nodes of a slice share their evictions, so the smallest of them decides how much the others keep.

extension ClusterCondition {
    /// A member's memory and disk tier together.
    struct Capacity: Hashable, Sendable {
        var bytes: UInt64 = 0
        var usedBytes: UInt64 = 0
        var slices: UInt32 = 0

        var bytesPerSlice: UInt64 { bytes / UInt64(max(1, slices)) }
    }

    /// Without a lease, nothing is re-replicated.
    var capacityWarnings: [String] { (hasLease ? evictionWarning.map { [$0] } ?? [] : []) + smallMemberWarnings }

    /// Warnings about members that are at least half full, and have less than two thirds of the others' median room for
    /// a slice.
    private var smallMemberWarnings: [String] {
        let storing = members.filter { $0.isLiving && $0.capacity.slices > 0 }
        guard replicas > 0, unsettled == 0, storing.count > 1 else { return [] }
        let usual = storing.map(\.capacity.bytesPerSlice).sorted()[storing.count / 2]
        let small = storing.filter {
            $0.capacity.bytesPerSlice < usual / 3 * 2 && $0.capacity.usedBytes >= $0.capacity.bytes / 2
        }
        guard let least = small.map(\.capacity.bytesPerSlice).min() else { return [] }
        let hasTiers = storing.contains { $0.diskTier != nil }
        return [
            """
            the \(hasTiers ? "memory and disk" : "memory") on \(Self.list(small)) can hold only \
            \(Int(Double(least) / Double(usual) * 100))% as much of a slice as on other nodes, and what is evicted \
            there is evicted on its peers too: raise \(hasTiers ? "disk.size" : "store.memory") there, or lower its weight
            """
        ]
    }
}
