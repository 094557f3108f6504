import ClusterCore
import Testing

@testable import SliceTable

@Suite struct `Bytes of the table` {
    private static func nodeGeneration(_ node: UInt64, _ generation: UInt64 = 1) -> NodeGeneration {
        NodeGeneration(node: NodeID(high: 7, low: node), generation: generation)
    }

    private static func change(_ action: SliceChange.Action) -> TableEntry {
        .change(SliceChange(action, sender: nodeGeneration(1), knownIndex: 4, slices: [0..<1, 9000..<Slice.count]))
    }

    private static let assignments = [
        SliceAssignment(0..<4, to: [nodeGeneration(1), nodeGeneration(2)]), SliceAssignment(4..<9, to: []),
    ]

    private static let entries: [TableEntry] = [
        .startEmpty(
            [SliceAssignment(0..<Slice.count, to: [nodeGeneration(1), nodeGeneration(2), nodeGeneration(3)])],
            knownIndex: 0
        ),
        change(.drop(nodeGeneration(2))), change(.add(nodeGeneration(2))), change(.transfer(to: nodeGeneration(3))),
        change(.settle),
        .end(nodeGeneration(3), isOver: false, reassignments: assignments), .over(nodeGeneration(2)),
        .resume(nodeGeneration(3, 2), after: 1),
        .begin(nodeGeneration(4)), .weigh(77, slices: 5),
        .configure(
            ClusterProfile(
                version: .second,
                id: 9,
                settings: ClusterSettings(replicas: 2, partitionCode: 1, fenceDelayMilliseconds: 1500)
            )
        ),
        .comeBack(
            nodeGeneration(5, 3),
            emptied: [2..<7, 10..<11],
            lost: [SliceLoss([7..<9, 20..<30], of: [nodeGeneration(1), nodeGeneration(6)])]
        ),
    ]

    private func encoded(_ entries: [TableEntry]) -> [UInt8] {
        var buffer = ByteBuffer()
        for entry in entries { entry.encode(into: &buffer) }
        return buffer.array()
    }

    private func entries(_ bytes: [UInt8]) -> [TableEntry]? {
        bytes.withUnsafeBytes { try? TableEntry.entries(decoding: $0) }
    }

    private func encoded(_ table: SliceTable) -> [UInt8] {
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        return buffer.array()
    }

    private func table(_ bytes: [UInt8]) -> SliceTable? {
        bytes.withUnsafeBytes { try? SliceTable(decoding: $0) }
    }

    @Test func `a command has several entries, and none that is cut off`() {
        #expect(entries(encoded(Self.entries)) == Self.entries && entries([]) == [])
        for entry in Self.entries {
            let bytes = encoded([entry])
            for count in 1..<bytes.count where entries(Array(bytes[..<count])) != nil {
                Issue.record("\(count) of \(bytes.count) bytes are read: \(entry)")
            }
        }
        // An empty range of slices, 1..<1, is malformed.
        #expect(entries(encoded([Self.change(.settle)]).dropLast(4) + [1, 0, 1, 0]) == nil)
    }

    @Test func `mutated entries are an error or do no harm to a table`() {
        var random = Xoshiro256(seed: 2)
        var table = SliceTable(sliceCount: 300)
        var changed: [Int] = []
        var readCount = 0
        for round in 0..<3000 {
            var bytes = encoded([Self.entries[round % Self.entries.count]])
            for _ in 0..<Int.random(in: 0...2, using: &random) {
                let place = Int.random(in: bytes.indices, using: &random)
                bytes[place] =
                    [0, 1, 2, 255, UInt8.random(in: 0...255, using: &random)]
                    .randomElement(using: &random) ?? 0
            }
            guard let read = entries(bytes) else { continue }
            readCount += 1
            #expect(entries(encoded(read)) == read)
            for entry in read { table.apply(entry, at: table.appliedIndex + 1, changed: &changed) }
        }
        #expect(readCount > 1000)
        #expect(self.table(encoded(table)) == table)
    }

    @Test func `a snapshot is the table`() {
        var table = SliceTable()
        var changed: [Int] = []
        for entry in Self.entries { table.apply(entry, at: table.appliedIndex + 3, changed: &changed) }
        let bytes = encoded(table)
        #expect(self.table(bytes) == table)
        #expect(self.table(bytes + [0]) == nil)
        print("a snapshot has \(bytes.count) bytes")
    }

    @Test func `a mutated snapshot is an error or another table`() {
        var random = Xoshiro256(seed: 3)
        var table = SliceTable(sliceCount: 3)
        var changed: [Int] = []
        for entry in Self.entries { table.apply(entry, at: table.appliedIndex + 1, changed: &changed) }
        let bytes = encoded(table)
        for count in bytes.indices where self.table(Array(bytes[..<count])) != nil {
            Issue.record("\(count) of \(bytes.count) bytes are read")
        }
        for _ in 0..<2000 {
            var mutated = bytes
            mutated[Int.random(in: bytes.indices, using: &random)] = UInt8.random(in: 0...255, using: &random)
            guard var read = self.table(mutated) else { continue }
            #expect(self.table(encoded(read)) == read)
            guard read.appliedIndex < 1 << 60 else { continue }
            for entry in Self.entries { read.apply(entry, at: read.appliedIndex + 1, changed: &changed) }
        }
    }
}
