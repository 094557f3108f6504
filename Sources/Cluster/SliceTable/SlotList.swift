/// An ordered list of a slice's nodes. It does not allocate, because scans create one for each of thousands of slices.
package struct SlotList: RandomAccessCollection, Sendable {
    /// Room for a slice's replicas, and for as many prospective ones.
    package static let countMax = 2 * SlotSet.countMax

    private var slots = InlineArray<16, NodeSlot>(repeating: 0)
    package private(set) var endIndex = 0

    package var startIndex: Int { 0 }

    package init() {}

    package init(_ slots: some Sequence<NodeSlot>) {
        for slot in slots { append(slot) }
    }

    /// `first`, followed by the other members of the set.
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
