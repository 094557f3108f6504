import ClusterCore
import Raft
import SliceTable

@testable import ClusterLog

// Short names for the values that the tests of the log's parts share.

func node(_ number: UInt64) -> NodeID { NodeID(high: 0, low: number) }

func process(_ number: UInt64, generation: UInt64 = 1) -> NodeGeneration {
    NodeGeneration(node: node(number), generation: generation)
}

func voters(_ numbers: UInt64...) -> VoterLists { VoterLists(numbers.map(node)) }

/// An instant long after zero, which the log uses for "never".
func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: (100_000 + milliseconds) * 1_000_000) }

/// Nodes 1 to `count`, as node 1 sees them.
func memberList(_ count: UInt64, down: [UInt64] = []) -> MemberList {
    MemberList(own: node(1), (1...count).map { LogMember(nodeGeneration: process($0), isDown: down.contains($0)) })
}

func command(_ entries: TableEntry...) -> LogEntry {
    var buffer = ByteBuffer()
    for entry in entries { entry.encode(into: &buffer) }
    return LogEntry(term: 1, content: .command(buffer.array()))
}

/// A table of 16 slices, founded by node 1 at index 1, that has applied these entries from index 2 on.
func makeTable(_ entries: TableEntry...) -> SliceTable {
    var table = SliceTable(sliceCount: 16).branched(by: process(1, generation: 0), at: 0, present: [], emptied: [])
    for entry in entries { table.append(entry) }
    return table
}

extension SliceTable {
    mutating func append(_ entry: TableEntry) {
        var changed: [Int] = []
        _ = apply(entry, at: appliedIndex + 1, changed: &changed)
    }
}

extension TableEntry {
    static func assign(_ slices: Range<Int>, to numbers: UInt64...) -> TableEntry {
        .startEmpty([SliceAssignment(slices, to: numbers.map { process($0) })], knownIndex: .max)
    }

    static func fence(_ number: UInt64) -> TableEntry { .end(process(number), isOver: false, reassignments: []) }
}

extension ClusterLogConfiguration {
    /// The defaults with 16 slices.
    static var small: ClusterLogConfiguration {
        var configuration = ClusterLogConfiguration()
        configuration.sliceCount = 16
        return configuration
    }
}

extension LogStamp {
    init(index: UInt64 = 1, _ change: (inout LogStamp) -> Void) {
        self.init(applied: Point(index: index, digest: 0))
        change(&self)
    }
}
