import CacheNode
import ClusterCore
import Testing

/// When frames to other nodes are held back until the next event-loop iteration.
@Suite struct LinkCorkTests {
    /// The decisions for consecutive iterations with these event counts. Each iteration lasts a quarter of the lowest limit.
    private func decisions(_ eventCounts: [Int], bytes: Int = 100, links: Int = 1) -> [LinkCork.CorkDecision] {
        var cork = LinkCork()
        let limit = LinkCork.nanosecondsMax(linkCount: 1)
        func begin(_ turn: Int) -> Instant { Instant(nanoseconds: UInt64(turn) * limit / 4) }
        return eventCounts.enumerated().map { turn, count in
            cork.endTurn(began: begin(turn), now: begin(turn + 1), eventCount: count, bytes: bytes, linkCount: links)
        }
    }

    @Test func `a worker with one thing to do at a time sends at once`() {
        #expect(decisions([1, 1, 0]) == [.send, .send, .send])
    }

    @Test func `a busy worker sends as soon as it finds nothing to do`() {
        #expect(decisions([2, 1, 0, 1]) == [.wait, .wait, .send, .send])
    }

    @Test func `a worker that is never idle sends when the oldest frame has waited long enough`() {
        #expect(decisions([9, 9, 9, 9, 9]) == [.wait, .wait, .wait, .limit, .wait])
    }

    @Test(arguments: [(10, 3), (20, 7), (40, 15), (99, 15)])
    func `with more links, only a worker that is never idle waits longer`(links: Int, waits: Int) {
        #expect(decisions(Array(repeating: 9, count: 20), links: links).firstIndex(of: .limit) == waits)
        #expect(decisions([1, 2, 0], links: links) == [.send, .wait, .send])
    }

    @Test func `an empty or a large output is not corked`() {
        #expect(decisions([9], bytes: 0) == [.send])
        #expect(decisions([9], bytes: LinkCork.bytesMax - 1) == [.wait])
        #expect(decisions([9], bytes: LinkCork.bytesMax) == [.limit])
    }
}
