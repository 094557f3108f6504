import ClusterCore
import MembershipSimulation
import Testing

@testable import Membership

@Suite struct GroupHistoryTests {
    /// Whether machine 0 counts as omitted so long after the first answer, which the second has followed at once.
    private func omits(first: Range<Int>, second: Range<Int>, living: Range<Int>, after milliseconds: UInt64) -> Bool {
        let start = Instant(nanoseconds: 1_000_000_000)
        var history = GroupHistory()
        for answer in [first, second] { history.note(answer.map(GossipSimulator.endpoint), now: start) }
        return history.omits(
            GossipSimulator.endpoint(0),
            living: living.map(GossipSimulator.endpoint),
            now: start.advanced(byMilliseconds: milliseconds)
        )
    }

    @Test func `a complete answer counts at once`() {
        #expect(omits(first: 0..<3, second: 2..<3, living: 2..<3, after: 0))
        #expect(omits(first: 2..<5, second: 2..<5, living: 2..<5, after: 0))
        #expect(!omits(first: 0..<3, second: 0..<3, living: 2..<3, after: 60_000))
    }

    @Test(arguments: [9, 11])
    func `partial answers must omit a machine for a while`(end: Int) {
        let wait = 4000 * UInt64(end - 1)
        #expect(!omits(first: 0..<8, second: 1..<9, living: 1..<end, after: wait - 1))
        #expect(omits(first: 0..<8, second: 1..<9, living: 1..<end, after: wait))
    }

    @Test func `a failed lookup and the name of one machine say nothing`() {
        #expect(!omits(first: 0..<3, second: 0..<0, living: 2..<3, after: 60_000))
        #expect(!omits(first: 1..<2, second: 1..<2, living: 1..<2, after: 60_000))
    }
}
