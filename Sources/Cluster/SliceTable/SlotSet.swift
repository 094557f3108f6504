/// A node's number in the table: small, and the same on every node, since all give it by the same entries.
package typealias NodeSlot = UInt16

/// The nodes that have a replica of a slice, eight at most, in one word.
package struct SlotSet: Hashable, Sendable, Sequence {
    package struct Iterator: IteratorProtocol {
        fileprivate var lanes: UInt128

        package mutating func next() -> NodeSlot? {
            if lanes == 0 { return nil }
            defer { lanes >>= 16 }
            return NodeSlot(truncatingIfNeeded: lanes) - 1
        }
    }

    package static let countMax = 8

    /// Lanes of 16 bits from the lowest on, each a slot plus one, rising; 0 where there is none.
    private var lanes: UInt128 = 0

    package init() {}

    /// Slots beyond the eighth are left out.
    package init(_ slots: some Sequence<NodeSlot>) {
        for slot in slots { insert(slot) }
    }

    package var isEmpty: Bool { lanes == 0 }

    package var count: Int { (128 - lanes.leadingZeroBitCount + 15) / 16 }

    /// The lowest slot.
    package var first: NodeSlot? { isEmpty ? nil : NodeSlot(truncatingIfNeeded: lanes) - 1 }

    /// The slots, rising.
    package var slots: [NodeSlot] { Array(self) }

    package func makeIterator() -> Iterator { Iterator(lanes: lanes) }

    package func contains(_ slot: NodeSlot) -> Bool {
        var rest = lanes
        while rest != 0 {
            if NodeSlot(truncatingIfNeeded: rest) == slot + 1 { return true }
            rest >>= 16
        }
        return false
    }

    package func isSubset(of other: SlotSet) -> Bool {
        allSatisfy { other.contains($0) }
    }

    /// Returns whether there was room for it, or it was there.
    @discardableResult
    package mutating func insert(_ slot: NodeSlot) -> Bool {
        precondition(slot < .max, "slot \(slot) is no node's")
        if contains(slot) { return true }
        if count == Self.countMax { return false }
        var place: UInt128 = 0
        while place < 128, lanes >> place != 0, NodeSlot(truncatingIfNeeded: lanes >> place) < slot + 1 { place += 16 }
        let below: UInt128 = (1 << place) - 1
        lanes = (lanes & below) | (UInt128(slot + 1) << place) | ((lanes & ~below) << 16)
        return true
    }

    package mutating func remove(_ slot: NodeSlot) {
        var place: UInt128 = 0
        while place < 128, lanes >> place != 0 {
            if NodeSlot(truncatingIfNeeded: lanes >> place) == slot + 1 {
                let below: UInt128 = (1 << place) - 1
                lanes = (lanes & below) | ((lanes >> 16) & ~below)
                return
            }
            place += 16
        }
    }

    package func removing(_ slot: NodeSlot) -> SlotSet {
        var result = self
        result.remove(slot)
        return result
    }
}
