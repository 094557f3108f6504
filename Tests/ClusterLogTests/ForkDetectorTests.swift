import ClusterCore
import SliceTable
import Testing

@testable import ClusterLog

@Suite struct ForkDetectorTests {
    private let own = NodeID(high: 0, low: 1)
    private let other = NodeID(high: 0, low: 2)

    /// Has applied the entries 10 to 20, each with its index as the digest. The other node is in generation 5.
    private func compare(
        _ index: UInt64,
        digest: UInt64,
        generation: UInt64 = 5,
        disputed: LogStamp.Point? = nil
    )
        -> ForkDetector.Finding
    {
        var detector = ForkDetector(at: .init(index: 10, digest: 10))
        for index in 11...20 as ClosedRange<UInt64> { detector.note(.init(index: index, digest: index)) }
        var table = SliceTable(sliceCount: 4)
        var changed: [Int] = []
        table.apply(.begin(NodeGeneration(node: other, generation: 5)), at: 1, changed: &changed)
        var stamp = LogStamp(applied: .init(index: index, digest: digest))
        stamp.senderGeneration = generation
        stamp.disputed = disputed
        return detector.compare(stamp, from: other, own: own, table)
    }

    @Test func `a remembered index is compared by its digest`() {
        #expect(compare(10, digest: 10) == .same && compare(20, digest: 20) == .same)
        #expect(compare(15, digest: 99) == .forked)
        #expect(compare(0, digest: 99) == .unknown, "a node without a log")
    }

    @Test func `beyond the remembered indices, generations must not fall along the log`() {
        #expect(compare(30, digest: 0, generation: 6) == .unknown)
        #expect(compare(30, digest: 0, generation: 4) == .forked)
        #expect(compare(3, digest: 0, generation: 4) == .unknown)
        #expect(compare(3, digest: 0, generation: 6) == .forked)
    }

    @Test func `a dispute counts only if it is about this node's present history`() {
        #expect(compare(30, digest: 0, disputed: .init(index: 20, digest: 20)) == .forked)
        #expect(compare(30, digest: 0, disputed: .init(index: 20, digest: 7)) == .unknown)
    }

    @Test func `a voter that lacks applied entries grants no lease`() {
        var detector = ForkDetector(at: .init(index: 10, digest: 0))
        detector.notePing(1)
        detector.note(.init(index: 11, digest: 0))
        detector.notePing(2)
        var stamp = LogStamp(applied: .init(index: 8, digest: 0))
        stamp.lastIndex = 10
        #expect(detector.mayCount(answerTo: 1, stamp))
        #expect(!detector.mayCount(answerTo: 2, stamp))
    }

    @Test func `old digests are dropped`() {
        var detector = ForkDetector(at: .init(index: 1, digest: 1))
        let last = UInt64(ForkDetector.digestsMax) + 1
        for index in 2...last { detector.note(.init(index: index, digest: index)) }
        func compare(_ index: UInt64) -> ForkDetector.Finding {
            let stamp = LogStamp(applied: .init(index: index, digest: index))
            return detector.compare(stamp, from: other, own: own, SliceTable(sliceCount: 4))
        }
        #expect(compare(1) == .unknown && compare(last - 100) == .same && compare(last) == .same)
    }
}
