import ClusterCore
import Testing

@testable import SliceTable

/// Finding the point at which two tables forked, from the history that they keep.
@Suite struct BranchTableTests {
    private func branch(_ founder: UInt64, at index: UInt64) -> Branch {
        Branch(founder: NodeGeneration(node: NodeID(high: 0, low: founder), generation: 1), sharedIndex: index)
    }

    /// A table that has gone through one fork for each founder, ten entries apart.
    private func table(_ founders: [UInt64]) -> BranchTable {
        founders.enumerated().reduce(BranchTable()) { $0.branched(branch($1.element, at: UInt64($1.offset * 10))) }
    }

    @Test func `two branches share what was there before the first of them began`() {
        let parting = table([1, 2, 3]).parting(from: table([1, 2, 4, 5]).all)
        #expect(parting == .init(sharedIndex: 20, own: branch(3, at: 20), other: branch(4, at: 20)))
    }

    @Test func `one may have gone on as it was`() {
        let parting = table([1, 2]).parting(from: table([1, 2, 3]).all)
        #expect(parting == .init(sharedIndex: 20, own: nil, other: branch(3, at: 20)))
    }

    @Test func `strangers share nothing`() {
        #expect(table([1, 2]).parting(from: table([3, 4]).all).sharedIndex == 0)
        #expect(table([1, 2]).parting(from: []).sharedIndex == 0)
    }

    @Test func `the oldest branches are forgotten, and the later ones still tell`() {
        let many = Array(1...UInt64(BranchTable.branchesMax))
        let long = table(many + [100])
        #expect(long.all.count == BranchTable.branchesMax)
        #expect(long.all.first == branch(2, at: 10))
        let parting = long.parting(from: table(many).all)
        #expect(parting == .init(sharedIndex: UInt64(many.count * 10), own: long.all.last, other: nil))
        #expect(long.parting(from: table([1]).all).sharedIndex == 0, "that one is forgotten")
    }
}
