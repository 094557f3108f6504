import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct `What a node wants recorded` {
    private let nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: 1), generation: 1)
    private let other = NodeGeneration(node: NodeID(high: 0, low: 2), generation: 1)
    private let table: SliceTable
    private let start = Instant(nanoseconds: 1 << 40)

    init() {
        var table = SliceTable(sliceCount: 20)
        var changed: [Int] = []
        table.apply(
            .startEmpty([SliceAssignment(0..<20, to: [nodeGeneration, other])], knownIndex: 1),
            at: 2,
            changed: &changed
        )
        self.table = table
    }

    @Test func `slices that want the same go together, and again until it is decided`() {
        var book = ProposalBook(ClusterLogConfiguration())
        let drop = ServingState.Proposal(.drop, 1, knownIndex: 2)
        for slice in [7, 3, 4, 5] { book.note(drop, of: slice, now: start) }
        book.note(ServingState.Proposal(.transfer, 1, knownIndex: 2), of: 9, now: start)
        func change(_ action: SliceChange.Action, _ slices: [Range<Int>]) -> TableEntry {
            .change(SliceChange(action, sender: nodeGeneration, knownIndex: 2, slices: slices))
        }
        let all = [change(.drop(other), [3..<6, 7..<8]), change(.transfer(to: other), [9..<10])]
        #expect(book.due(nodeGeneration, table, now: start) == all)
        #expect(book.due(nodeGeneration, table, now: start).isEmpty)
        #expect(book.nextDeadline == start.advanced(byMilliseconds: 200))
        // Noting the same proposal again does not make it due sooner.
        book.note(drop, of: 3, now: start.advanced(byMilliseconds: 100))
        #expect(book.due(nodeGeneration, table, now: start.advanced(byMilliseconds: 100)).isEmpty)
        for slice in [3, 7, 9] { book.note(nil, of: slice, now: start) }
        #expect(book.due(nodeGeneration, table, now: book.nextDeadline) == [change(.drop(other), [4..<6])])
        for slice in [4, 5] { book.note(nil, of: slice, now: start) }
        #expect(book.isEmpty && book.due(nodeGeneration, table, now: book.nextDeadline).isEmpty)
        #expect(book.nextDeadline == .distantFuture)
    }

    @Test func `no more slices are to move than may, and the next ones follow as soon as some have`() {
        var table = SliceTable(sliceCount: 600)
        var changed: [Int] = []
        table.apply(
            .startEmpty([SliceAssignment(0..<600, to: [nodeGeneration, other])], knownIndex: 1),
            at: 2,
            changed: &changed
        )
        var book = ProposalBook(ClusterLogConfiguration())
        let transfer = ServingState.Proposal(.transfer, 1, knownIndex: 2)
        for slice in 0..<600 { book.note(transfer, of: slice, now: start) }
        func slices(_ entries: [TableEntry]) -> [Range<Int>] {
            entries.flatMap { entry -> [Range<Int>] in if case .change(let change) = entry { change.slices } else { [] }
            }
        }
        let first = book.due(nodeGeneration, table, now: start)
        #expect(slices(first) == [0..<256])
        #expect(book.due(nodeGeneration, table, now: start).isEmpty)
        for entry in first { table.apply(entry, at: 3, changed: &changed) }
        for slice in 0..<256 { book.note(nil, of: slice, now: start) }
        #expect(book.nextDeadline == start)
        #expect(book.due(nodeGeneration, table, now: start).isEmpty, "these have not been let go")
        let settle = ServingState.Proposal(.settle, 0, knownIndex: 3)
        for slice in 0..<100 { book.note(settle, of: slice, now: start) }
        for entry in book.due(nodeGeneration, table, now: start) { table.apply(entry, at: 4, changed: &changed) }
        for slice in 0..<100 { book.note(nil, of: slice, now: start) }
        #expect(slices(book.due(nodeGeneration, table, now: start)) == [256..<356])
    }
}
