package import ClusterCore

/// A fork of the log: it continued from an entry with new voters, because the old ones had no quorum.
package struct Branch: Hashable, Comparable, Sendable {
    /// Index of the last entry that it shares with the branch before; 0 for the first one of a cluster.
    package var sharedIndex: UInt64
    /// Who began it. In the first branch of a cluster, the generation is the time of the bootstrap instead.
    package var founder: NodeGeneration

    package init(founder: NodeGeneration, sharedIndex: UInt64) {
        self.founder = founder
        self.sharedIndex = sharedIndex
    }

    /// The older one first.
    package static func < (left: Branch, right: Branch) -> Bool {
        (left.sharedIndex, left.founder) < (right.sharedIndex, right.founder)
    }

    /// When the cluster was bootstrapped, in milliseconds since 1970. It is 0, and so older than any other, for a
    /// bootstrap at cluster version 1 and for later branches.
    package var bootstrapTime: UInt64 { sharedIndex == 0 ? founder.generation : 0 }

    /// Names the branch in messages; above 0.
    package var branchID: UInt64 {
        var branchID = KeyHash.mix(sharedIndex + 1)
        for part in [founder.node.high, founder.node.low, founder.generation] {
            branchID = KeyHash.mix(branchID ^ part) + 1
        }
        return branchID | 1
    }
}

/// A table's branch history, and its records of meetings with other branches.
package struct BranchTable: Hashable, Sendable {
    /// This branch's weight when it met another. The heavier branch continues.
    package struct Weight: Hashable, Sendable {
        /// The other branch's id.
        package var other: UInt64
        package var slices: UInt32
    }

    /// The point at which two tables diverged.
    package struct Parting: Hashable, Sendable {
        /// Index of the last entry that both have; 0 where none is known.
        package var sharedIndex: UInt64
        /// The branch that each side started there; nil for a side that stayed in the shared branch.
        package var own: Branch?
        package var other: Branch?
    }

    /// The length of the history. Tables that diverged earlier count as unrelated clusters, which costs only the items
    /// of the side that ends.
    package static let branchesMax = 64

    /// Oldest first, the present one last.
    package private(set) var all: [Branch] = []
    package internal(set) var weights: [Weight] = []
    /// For each node its latest generation that came back from another branch.
    package internal(set) var returned: [NodeGeneration] = []

    package init() {}

    /// Keeps the newest `branchesMax` branches.
    init(_ branches: [Branch]) { all = Array(branches.suffix(Self.branchesMax)) }

    /// Names the present branch; 0 before there is any.
    package var branchID: UInt64 { all.last?.branchID ?? 0 }

    package func weight(against other: UInt64) -> UInt32? { weights.first { $0.other == other }?.slices }

    /// Where a table with that branch history diverged from this one.
    package func parting(from others: [Branch]) -> Parting {
        guard let last = all.lastIndex(where: { others.contains($0) }), let match = others.firstIndex(of: all[last])
        else {
            return Parting(sharedIndex: 0, own: all.first, other: others.first)
        }
        let own = all.dropFirst(last + 1).first
        let other = others.dropFirst(match + 1).first
        return Parting(sharedIndex: min(own?.sharedIndex ?? .max, other?.sharedIndex ?? .max), own: own, other: other)
    }

    /// The history with a new branch appended, without weights or returned generations.
    func branched(_ branch: Branch) -> BranchTable { BranchTable(all + [branch]) }

    /// Whether a generation, or a later one of its node, has come back.
    package func hasReturned(_ nodeGeneration: NodeGeneration) -> Bool {
        returned.contains { $0.node == nodeGeneration.node && $0.generation >= nodeGeneration.generation }
    }

    mutating func noteReturn(of nodeGeneration: NodeGeneration) {
        returned.removeAll { $0.node == nodeGeneration.node }
        returned.append(nodeGeneration)
    }
}
