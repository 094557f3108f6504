package import ClusterCore

/// Who votes: one list of nodes, or two while the voters change.
///
/// The change is *joint consensus* (Ongaro, 2014, section 4.3): while there are two lists, elections and entries need a
/// majority of each, so one voter can become three in a single step and no two majorities miss each other.
package struct VoterLists: Hashable, Sendable {
    /// The voters, sorted by id, each once. Empty at a node that has no log yet.
    package let current: [NodeID]
    /// The new voters during a change, sorted by id, each once; otherwise nil.
    package let next: [NodeID]?

    /// Sorts the lists and leaves out what is there twice.
    package init(_ current: [NodeID], next: [NodeID]? = nil) {
        self.current = Self.normalized(current)
        self.next = next.map(Self.normalized)
    }

    private static func normalized(_ list: [NodeID]) -> [NodeID] {
        var result: [NodeID] = []
        for id in list.sorted() where result.last != id { result.append(id) }
        return result
    }

    /// Whether two lists count.
    package var isJoint: Bool { next != nil }

    /// The voters of both lists, sorted by id, each once.
    package var all: [NodeID] { next.map { Self.normalized(current + $0) } ?? current }

    package func contains(_ id: NodeID) -> Bool {
        current.contains(id) || next?.contains(id) == true
    }

    /// Whether those nodes are a majority of each list. Always false for an empty list.
    package func isQuorum(_ isIncluded: (NodeID) -> Bool) -> Bool {
        func isMajority(_ list: [NodeID]) -> Bool { list.count(where: isIncluded) * 2 > list.count }
        return isMajority(current) && (next.map(isMajority) ?? true)
    }

    /// The greatest value that a majority of each list has or exceeds: an index that is stored, an instant at which the
    /// voter was heard. Nil where a list is empty.
    package func quorumValue<Value: Comparable>(_ value: (NodeID) -> Value) -> Value? {
        func majorityValue(_ list: [NodeID]) -> Value? {
            list.isEmpty ? nil : list.map(value).sorted()[(list.count - 1) / 2]
        }
        guard let first = majorityValue(current) else { return nil }
        guard let next else { return first }
        return majorityValue(next).map { min(first, $0) }
    }
}
