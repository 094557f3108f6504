import ClusterCore
import Testing

@testable import SliceTable

@Suite struct `The table of slices` {
    private func nodeGeneration(_ node: UInt64, _ generation: UInt64 = 1) -> NodeGeneration {
        NodeGeneration(node: NodeID(high: 0, low: node), generation: generation)
    }

    /// Nodes 1 to 3 store all slices, and each is the primary of a third.
    private struct Course {
        var table = SliceTable()
        var changed: [Int] = []

        /// Applies an entry as the next one; returns how many slices it changed.
        @discardableResult
        mutating func apply(_ entry: TableEntry) -> Int {
            changed = []
            table.apply(entry, at: table.appliedIndex + 1, changed: &changed)
            // The other slices in `changed` have only stopped waiting for a lease to expire.
            return Set(changed).count { table[$0].revision == table.appliedIndex }
        }

        @discardableResult
        mutating func apply(
            _ action: SliceChange.Action,
            by sender: NodeGeneration,
            knownIndex: UInt64? = nil,
            _ slices: Range<Int>...
        ) -> Int {
            let known = knownIndex ?? table.appliedIndex
            return apply(.change(SliceChange(action, sender: sender, knownIndex: known, slices: slices)))
        }
    }

    private func course() -> Course {
        var course = Course()
        let nodeGenerations = [nodeGeneration(1), nodeGeneration(2), nodeGeneration(3)]
        let assignments = [0..<5000, 5000..<10_000, 10_000..<Slice.count].enumerated().map { index, slices in
            SliceAssignment(slices, to: Array(nodeGenerations[index...] + nodeGenerations[..<index]))
        }
        #expect(course.apply(.startEmpty(assignments, knownIndex: 0)) == Slice.count)
        return course
    }

    @Test func `slices that nobody has begin empty, with all owners as replicas`() {
        var course = course()
        let row = course.table[5000]
        #expect(row.primary == course.table.slot(of: nodeGeneration(2)) && row.inSync.count == 3)
        #expect(row.epoch == 1 && row.emptyEpoch == 1 && row.previous == nil)
        // Slices that already have owners do not start empty again.
        #expect(course.apply(.startEmpty([SliceAssignment(0..<9, to: [nodeGeneration(3)])], knownIndex: 1)) == 0)
        #expect(SliceTable()[9].primary == nil)
    }

    @Test func `an entry names many slices, and only who serves them changes them`() {
        var course = course()
        #expect(course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), 0..<10, 4990..<5010) == 20)
        #expect(course.changed == Array(0..<10) + Array(4990..<5000))
        #expect(course.table[0].inSync.count == 2 && course.table[5000].inSync.count == 3)
        #expect(
            course.apply(.add(nodeGeneration(3)), by: nodeGeneration(1), 0..<1) == 1
                && course.table[0].inSync.count == 3
        )
        #expect(course.apply(.add(nodeGeneration(4)), by: nodeGeneration(4), 0..<1) == 0)
        // Parts of a range outside the valid slices are ignored.
        #expect(course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), -5..<1, 16_380..<99_999) == 1)
    }

    @Test func `an entry that comes late or twice does nothing`() {
        var course = course()
        let add = TableEntry.change(
            SliceChange(.add(nodeGeneration(4)), sender: nodeGeneration(1), knownIndex: 1, slices: [0..<2])
        )
        #expect(course.apply(.drop(nodeGeneration(2)), by: nodeGeneration(1), 0..<1) == 1)
        #expect(course.apply(add) == 1 && course.changed == [1])
        #expect(course.apply(.drop(nodeGeneration(4)), by: nodeGeneration(1), 1..<2) == 1)
        #expect(course.apply(add) == 0)
    }

    /// Otherwise its sender could not know whether a duplicate may still take effect.
    @Test func `a refused entry counts as the last one`() {
        var course = course()
        #expect(course.apply(.end(nodeGeneration(4), isOver: true, reassignments: [])) == 0)
        let add = SliceChange(.add(nodeGeneration(4)), sender: nodeGeneration(1), knownIndex: 2, slices: [0..<1])
        #expect(course.apply(.change(add)) == 1)
        #expect(course.table[0].inSync.count == 3 && course.table[0].revision == 3)
        #expect(course.apply(.change(add)) == 0)
    }

    @Test func `a handoff has a next and a previous primary until it is settled`() {
        var course = course()
        let first = course.table.slot(of: nodeGeneration(1))
        let second = course.table.slot(of: nodeGeneration(2))
        course.apply(.transfer(to: nodeGeneration(2)), by: nodeGeneration(1), 0..<3)
        #expect(course.table[0].primary == second && course.table[0].previous == first && course.table[0].epoch == 2)
        course.apply(.settle, by: nodeGeneration(1), 0..<1)
        #expect(course.table[0].previous == nil && course.table[0].epoch == 2)
        // Any other entry of the new primary settles it too.
        course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(2), 1..<2)
        #expect(course.table[1].previous == nil && course.table[1].primary == second)
        // The previous primary may cancel the handoff until it has released the slice.
        course.apply(.drop(nodeGeneration(2)), by: nodeGeneration(1), 2..<3)
        #expect(course.table[2].primary == first && course.table[2].epoch == 3 && course.table[2].inSync.count == 2)
    }

    @Test func `so many slices of a node are on their way at a time`() {
        var course = course()
        course.apply(.transfer(to: nodeGeneration(2)), by: nodeGeneration(1), 0..<200)
        course.apply(.transfer(to: nodeGeneration(3)), by: nodeGeneration(1), 200..<400)
        let moving = (0..<Slice.count).count { course.table[$0].previous != nil }
        #expect(moving == SliceTable.transfersMax)
        course.apply(.settle, by: nodeGeneration(1), 0..<100)
        course.apply(.transfer(to: nodeGeneration(3)), by: nodeGeneration(1), 300..<400)
        #expect((0..<Slice.count).count { course.table[$0].previous != nil } == SliceTable.transfersMax)
    }

    @Test func `the slices of a generation that ends go to assigned nodes that have a replica`() {
        var course = course()
        course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), 0..<1)
        course.apply(.transfer(to: nodeGeneration(2)), by: nodeGeneration(1), 1..<2)
        course.apply(.transfer(to: nodeGeneration(1)), by: nodeGeneration(2), 5000..<5001)
        let reassignments = [SliceAssignment(0..<4000, to: [nodeGeneration(3)])]
        // Every slice had a replica on that node.
        #expect(course.apply(.end(nodeGeneration(1), isOver: false, reassignments: reassignments)) == Slice.count)
        let slots = [nodeGeneration(2), nodeGeneration(3)].map { course.table.slot(of: $0) }
        #expect(course.table[0].primary == slots[0] && course.table[2].primary == slots[1])
        #expect(course.table[4000].primary == slots[0] && course.table[4000].epoch == 2)
        // A handoff to the fenced node reverts to the previous primary; a handoff from it stands.
        #expect(course.table[5000].primary == slots[0] && course.table[5000].epoch == 3)
        #expect(course.table[1].primary == slots[0] && course.table[1].epoch == 2)
        #expect(course.table.hasEnded(nodeGeneration(1)) && course.table.unfinishedEnds == [nodeGeneration(1)])
        #expect(!course.table.view(of: 0, as: nodeGeneration(2)).areEarlierOver)
        // The fenced node never served this slice.
        #expect(course.table.view(of: 6000, as: nodeGeneration(2)).areEarlierOver)
        course.apply(.over(nodeGeneration(1)))
        #expect(course.table.view(of: 0, as: nodeGeneration(2)).areEarlierOver)
        #expect(course.apply(.end(nodeGeneration(1), isOver: false, reassignments: [])) == 0)
    }

    @Test func `where no replica is left, the next generation in the same process goes on`() {
        var course = course()
        for other in [2, 3] as [UInt64] { course.apply(.drop(nodeGeneration(other)), by: nodeGeneration(1), 0..<2) }
        course.apply(.end(nodeGeneration(1), isOver: false, reassignments: []))
        #expect(course.table[0].inSync.isEmpty)
        // The generation in between ran in another process, and had no items.
        #expect(course.apply(.resume(nodeGeneration(1, 3), after: 0)) == 0)
        #expect(course.apply(.resume(nodeGeneration(1, 2), after: 1)) == 2)
        #expect(course.table[0].epoch == 2 && course.table[0].emptyEpoch == 1 && course.table.unfinishedEnds.isEmpty)
        #expect(course.table.slot(of: nodeGeneration(1, 2)) == course.table[0].primary)
        // The table remembers that the previous generation was fenced.
        #expect(course.table.hasEnded(nodeGeneration(1)) && !course.table.hasEnded(nodeGeneration(1, 2)))
        #expect(course.apply(.add(nodeGeneration(1)), by: nodeGeneration(2), 5000..<5001) == 1)
        #expect(course.table[5000].inSync.count == 2)
    }

    @Test func `a node's next process has nothing of what the last one had`() {
        var course = course()
        for other in [2, 3] as [UInt64] { course.apply(.drop(nodeGeneration(other)), by: nodeGeneration(1), 0..<2) }
        course.apply(.end(nodeGeneration(1), isOver: true, reassignments: []))
        #expect(course.apply(.begin(nodeGeneration(1, 2))) == 2)
        #expect(course.table[0].primary == nil)
        // So the generation after that one has no items to resume with.
        course.apply(.end(nodeGeneration(1, 2), isOver: false, reassignments: []))
        #expect(course.apply(.resume(nodeGeneration(1, 3), after: 2)) == 0)
    }

    @Test func `the end of a generation that had nothing gives the next one nothing`() {
        var course = course()
        for other in [2, 3] as [UInt64] { course.apply(.drop(nodeGeneration(other)), by: nodeGeneration(1), 0..<2) }
        // The second generation is fenced before the log has recorded its beginning.
        #expect(course.apply(.end(nodeGeneration(1, 2), isOver: false, reassignments: [])) > 0)
        #expect(course.table[0].primary == nil && course.apply(.resume(nodeGeneration(1, 3), after: 2)) == 0)
    }

    @Test func `a generation has a slot from its beginning to its end`() {
        var course = course()
        #expect(course.table.slot(of: nodeGeneration(4)) == nil)
        course.apply(.begin(nodeGeneration(4)))
        let slot = course.table.slot(of: nodeGeneration(4))
        #expect(slot == 3 && course.table.nodeGeneration(in: 3) == nodeGeneration(4))
        // The next generation gets the slot only after this one is fenced.
        course.apply(.begin(nodeGeneration(4, 2)))
        #expect(course.table.slot(of: nodeGeneration(4, 2)) == nil && course.table.slot(of: nodeGeneration(4)) == slot)
        course.apply(.end(nodeGeneration(4), isOver: false, reassignments: []))
        #expect(course.table.slot(of: nodeGeneration(4)) == nil && course.table.unfinishedEnds == [nodeGeneration(4)])
        course.apply(.begin(nodeGeneration(4)))
        course.apply(.begin(nodeGeneration(4, 2)))
        #expect(course.table.slot(of: nodeGeneration(4, 2)) == slot && course.table.unfinishedEnds.isEmpty)
    }

    @Test func `what a branch lost is emptied in the other one, unless who had it is there`() throws {
        var course = course()
        let slices = 0..<10
        func lose(_ nodeGenerations: NodeGeneration...) {
            for nodeGeneration in nodeGenerations {
                course.apply(.end(nodeGeneration, isOver: true, reassignments: []))
            }
        }
        func losses(after index: UInt64 = 1, there: NodeGeneration...) -> [SliceLoss] {
            let losses = course.table.losses(after: index, isThere: there.contains)
            return losses.ended + losses.unreachable
        }
        course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), slices)
        // After nodes 1 and 2 are lost, the first ten slices have no replica; the others have one on node 3 only.
        #expect(losses(there: nodeGeneration(1), nodeGeneration(2), nodeGeneration(3)).isEmpty)
        lose(nodeGeneration(1), nodeGeneration(2))
        #expect(losses(there: nodeGeneration(3)) == [SliceLoss([slices], of: [nodeGeneration(2)])])
        #expect(
            Set(losses()) == [
                SliceLoss([slices], of: [nodeGeneration(2)]), SliceLoss([10..<Slice.count], of: [nodeGeneration(3)]),
            ]
        )
        // Losses from before the fork are not reported to the other side.
        #expect(losses(after: course.table.appliedIndex, there: nodeGeneration(3)).isEmpty)
        course.apply(
            .startEmpty([SliceAssignment(slices, to: [nodeGeneration(3)])], knownIndex: course.table.appliedIndex)
        )
        #expect(losses(there: nodeGeneration(3)) == [SliceLoss([slices], of: [nodeGeneration(2)])])
        course.apply(
            .startEmpty([SliceAssignment(slices, to: [nodeGeneration(3)])], knownIndex: course.table.appliedIndex)
        )
        lose(nodeGeneration(3))
        #expect(losses().first == SliceLoss([slices], of: []))

        var other = self.course()
        let lost = [
            SliceLoss([0..<3], of: [nodeGeneration(2)]), SliceLoss([3..<5], of: [nodeGeneration(4)]),
            SliceLoss([5..<6], of: []),
        ]
        #expect(other.apply(.comeBack(nodeGeneration(1, 2), emptied: [8..<9], lost: lost)) > 0)
        #expect((0..<10).filter { other.table[$0].emptyIndex == other.table.appliedIndex } == [3, 4, 5, 8])
    }

    @Test(arguments: [ClusterVersion.fourth, .fifth])
    func `a slice that the other branch has written does not resume, except in a log of version 4`(
        version: ClusterVersion
    ) throws {
        var course = course()
        let settings = ClusterSettings(replicas: 2, partitionCode: 2, fenceDelayMilliseconds: 600)
        course.apply(.configure(ClusterProfile(version: version, id: 9, settings: settings)))
        course.apply(.drop(nodeGeneration(2)), by: nodeGeneration(1), 0..<2)
        course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), 0..<2)
        course.apply(.end(nodeGeneration(1), isOver: true, reassignments: []))
        course.apply(.comeBack(nodeGeneration(2), emptied: [0..<1], lost: []))
        course.apply(.resume(nodeGeneration(1, 2), after: 1))
        let resumed = try #require(course.table.slot(of: nodeGeneration(1, 2)))
        #expect((0..<2).map { course.table[$0].inSync.contains(resumed) } == [version == .fourth, true])
    }

    @Test func `a replica that has joined the other branch first has reported its slices itself`() {
        var leaving = course()
        leaving.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), 0..<10)
        let losses = leaving.table.losses(after: 1) { $0 == nodeGeneration(3) }
        func unreported(_ losses: BranchLosses, afterReturnOf returned: NodeGeneration) -> [Range<Int>]? {
            var other = course()
            other.apply(.comeBack(returned, emptied: [], lost: []))
            return losses.report(to: other.table, waitedMilliseconds: .max)?.flatMap(\.slices)
        }
        #expect(unreported(losses, afterReturnOf: nodeGeneration(2)) == [])
        #expect(unreported(losses, afterReturnOf: nodeGeneration(3)) == [0..<10])
        #expect(
            unreported(losses, afterReturnOf: nodeGeneration(2, 2)) == [0..<10],
            "it was restarted before it joined"
        )
        #expect(losses.report(to: SliceTable(), waitedMilliseconds: 0) == nil, "its report may be in a later entry")
        #expect(losses.report(to: SliceTable(), waitedMilliseconds: BranchLosses.patienceMilliseconds)?.count == 1)

        // The table does not record which generation of the last replica had the writes.
        for nodeGeneration in [nodeGeneration(1), nodeGeneration(2)] {
            leaving.apply(.end(nodeGeneration, isOver: true, reassignments: []))
        }
        #expect(
            unreported(leaving.table.losses(after: 1) { $0 == nodeGeneration(3) }, afterReturnOf: nodeGeneration(2))
                == [0..<10]
        )
    }

    @Test func `a copy of the table keeps what it had`() {
        var course = course()
        let old = course.table
        course.apply(.drop(nodeGeneration(3)), by: nodeGeneration(1), 0..<1)
        #expect(old[0].inSync.count == 3 && course.table[0].inSync.count == 2 && old[1] == course.table[1])
        print("a row has \(MemoryLayout<SliceRow>.stride) bytes, a tenure \(MemoryLayout<ServingState>.stride)")
    }
}

@Suite struct `A set of replicas` {
    @Test func `it is what a sorted list would be`() {
        var random = Xoshiro256(seed: 1)
        for _ in 0..<200 {
            var set = SlotSet()
            var list: [NodeSlot] = []
            for _ in 0..<20 {
                let slot =
                    [0, 1, 2, 300, 65_534, NodeSlot.random(in: 0...9, using: &random)]
                    .randomElement(using: &random) ?? 0
                if Bool.random(using: &random) {
                    let hasRoom = list.count < SlotSet.countMax || list.contains(slot)
                    #expect(set.insert(slot) == hasRoom)
                    if hasRoom, !list.contains(slot) { list = (list + [slot]).sorted() }
                } else {
                    set.remove(slot)
                    list.removeAll { $0 == slot }
                }
                #expect(set.slots == list && set.count == list.count && set.first == list.first)
                #expect(set == SlotSet(list.reversed()) && set.isEmpty == list.isEmpty)
            }
            #expect(set.isSubset(of: set) && SlotSet().isSubset(of: set))
            if let first = set.first { #expect(!set.isSubset(of: set.removing(first))) }
        }
    }
}
