import ClusterCore

@testable import HashRing

/// Members with random ids; weights and zones as a function of their number.
func randomMembers(
    _ count: Int,
    seed: UInt64,
    weight: (Int) -> UInt32 = { _ in 1000 },
    zone: (Int) -> String = { _ in "" }
) -> [RingMember] {
    var random = Xoshiro256(seed: seed)
    return (0..<count).map { RingMember(id: NodeID(using: &random), weight: weight($0), zone: zone($0)) }
}

extension Ring {
    /// The first owner of a slice as an index into `members`; nil without members.
    func preferredPrimary(of slice: Int) -> UInt16? { owners(of: slice).first }

    /// The members' shares of all replicas, in 65,536ths of a slice; what `ownedSlices(of:)` approximates.
    func fairShares() -> [UInt64] {
        guard !members.isEmpty else { return [] }
        return FairShare.ownedSlices(
            weights: members.map { UInt64($0.weight) },
            zones: Placement.zoneNumbers(of: members),
            ownerCount: ownerCount
        )
    }
}

/// The replicas that a change of the ring copies.
struct RingDifference {
    let replicasMoved: Int
    /// Those that bring every node from its old fair share to its new one.
    ///
    /// Counts stray up to 3 % from fair shares, so `replicasMoved` may be a little less.
    let replicasMovedMin: Int

    init(from old: Ring, to new: Ring) {
        replicasMoved = (0..<Slice.count).reduce(0) { sum, slice in
            let before = old.owners(of: slice).map { old.members[Int($0)].id }
            return sum + new.owners(of: slice).count { !before.contains(new.members[Int($0)].id) }
        }
        let oldShares = Dictionary(uniqueKeysWithValues: zip(old.members.map(\.id), old.fairShares()))
        let gained = zip(new.members, new.fairShares()).map { $1 - min($1, oldShares[$0.id] ?? 0) }.reduce(0, +)
        replicasMovedMin = Int((gained + 32_768) / 65_536)
    }
}

/// The smallest and largest load of any member relative to its fair share, for primaries and for all replicas.
struct LoadSpread {
    var primaries = (least: Double.infinity, most: 0.0)
    var ownedSlices = (least: Double.infinity, most: 0.0)

    init(_ ring: Ring) {
        let weightSum = ring.members.reduce(0.0) { $0 + Double($1.weight) }
        for (index, share) in ring.fairShares().enumerated() {
            let primaries = Double(Slice.count) * Double(ring.members[index].weight) / weightSum
            add(Double(ring.preferredPrimaries(of: index)) / primaries, to: \.primaries)
            add(Double(ring.ownedSlices(of: index)) * 65_536 / Double(share), to: \.ownedSlices)
        }
    }

    private mutating func add(_ ratio: Double, to spread: WritableKeyPath<Self, (least: Double, most: Double)>) {
        self[keyPath: spread].least = min(self[keyPath: spread].least, ratio)
        self[keyPath: spread].most = max(self[keyPath: spread].most, ratio)
    }

    /// Whether every load deviates from the fair share by at most this fraction.
    func isWithin(_ part: Double) -> Bool {
        [primaries, ownedSlices].allSatisfy { $0.least >= 1 - part && $0.most <= 1 + part }
    }
}

/// A hash of all owners of a ring, for test vectors.
func digest(_ ring: Ring) -> UInt64 {
    (0..<Slice.count).reduce(0) { digest, slice in
        ring.owners(of: slice).reduce(digest) { KeyHash.mix($0 &* 31 &+ UInt64($1) &+ 1) }
    }
}

/// How many slices have two owners in one zone.
func slicesWithSharedZone(_ ring: Ring) -> Int {
    (0..<Slice.count).count { slice in
        let zones = ring.owners(of: slice).map { ring.members[Int($0)].zone }
        return Set(zones).count < zones.count
    }
}
