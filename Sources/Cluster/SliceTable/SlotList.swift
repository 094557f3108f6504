/// Some nodes of a slice in an order, without memory of its own: whoever looks at thousands of slices makes one for each.
package struct SlotList: RandomAccessCollection, Sendable {
    /// The replicas that a slice can have, and as many that are to get one.
    package static let countMax = 2 * SlotSet.countMax

    private var slots = InlineArray<16, NodeSlot>(repeating: 0)
    package private(set) var endIndex = 0

    package var startIndex: Int { 0 }

    package init() {}

    package init(_ slots: some Sequence<NodeSlot>) {
        for slot in slots { append(slot) }
    }

    /// One, and whoever else is in a set.
    package init(first: NodeSlot, _ others: SlotSet) {
        append(first)
        for slot in others where slot != first { append(slot) }
    }

    package subscript(index: Int) -> NodeSlot {
        precondition(index < endIndex, "there are only \(endIndex) slots")
        return slots[index]
    }

    package mutating func append(_ slot: NodeSlot) {
        precondition(endIndex < Self.countMax, "a slice concerns \(Self.countMax) nodes at most")
        slots[endIndex] = slot
        endIndex += 1
    }
}
