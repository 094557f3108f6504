import CacheNode
import ClusterCore
import Testing

/// When frames to other nodes are held back until the next event-loop iteration.
@Suite struct LinkCorkTests {
    /// The decisions for consecutive iterations with these event counts. Each iteration lasts a quarter of the limit.
    private func decisions(_ eventCounts: [Int], bytes: Int = 100) -> [LinkCork.CorkDecision] {
        var cork = LinkCork()
        func begin(_ turn: Int) -> Instant { Instant(nanoseconds: UInt64(turn) * LinkCork.nanosecondsMax / 4) }
        return eventCounts.enumerated().map { turn, count in
            cork.endTurn(began: begin(turn), now: begin(turn + 1), eventCount: count, bytes: bytes)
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

    @Test func `an empty or a large output is not corked`() {
        #expect(decisions([9], bytes: 0) == [.send])
        #expect(decisions([9], bytes: LinkCork.bytesMax - 1) == [.wait])
        #expect(decisions([9], bytes: LinkCork.bytesMax) == [.limit])
    }
}
