import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct SlicePlannerTests {
    /// A planner for three members, with the same desired owners for all slices.
    private func planner(
        _ table: SliceTable,
        owners: [UInt64],
        down: [UInt64] = [],
        savedSlices: SavedSliceWait = SavedSliceWait()
    ) -> SlicePlanner {
        let places = (0..<16).flatMap { _ in owners.indices.map { UInt16($0) } }
        return SlicePlanner(
            table: table,
            members: memberList(3, down: down),
            desired: DesiredOwners(owners: owners.map { process($0) }, width: owners.count, places: places),
            savedSlices: savedSlices,
            configuration: .small
        )
    }

    private func emptyStarts(_ planner: SlicePlanner) -> [TableEntry] {
        planner.emptyStarts(appliedIndex: .max, syncMilliseconds: 0)
    }

    @Test func `unassigned slices go to their live owners in one run`() {
        let table = makeTable(.assign(0..<4, to: 1))
        #expect(emptyStarts(planner(table, owners: [3, 2, 1], down: [2])) == [.assign(4..<16, to: 3, 1)])
    }

    @Test func `a slice waits for its last replica while that node is alive or may have saved its store`() {
        let table = makeTable(.assign(0..<16, to: 2), .end(process(2), isOver: true, reassignments: []))
        #expect(emptyStarts(planner(table, owners: [1])) == [])
        #expect(emptyStarts(planner(table, owners: [1], down: [2], savedSlices: SavedSliceWait(until: at(0)))) == [])
        #expect(emptyStarts(planner(table, owners: [1], down: [2])) == [.assign(0..<16, to: 1)])
    }

    @Test func `the ring chooses the next primary only if several replicas are left`() {
        let table = makeTable(.assign(0..<4, to: 1, 2, 3), .assign(4..<16, to: 1, 2))
        let reassignments = planner(table, owners: [1, 3, 2]).reassignments(of: process(1))
        #expect(reassignments == [SliceAssignment(0..<4, to: [process(3)])])
    }

    @Test func `a new cluster lacks its first owners until the live ones have registered`() {
        let table = makeTable(.begin(process(1)))
        #expect(planner(table, owners: [1, 2]).lacksFirstOwners)
        #expect(!planner(table, owners: [1, 2], down: [2]).lacksFirstOwners)
    }
}
