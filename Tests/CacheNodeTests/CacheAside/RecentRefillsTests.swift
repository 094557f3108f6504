import Testing

@testable import CacheNode

@Suite struct RecentRefillsTests {
    private let refill = RecentRefills.Refill(connection: 1, bound: 5)

    @Test func `a refill is known for one window after it was last noted`() {
        var refills = RecentRefills(capacity: 4)
        for now: UInt64 in [1000, 1500] { refills.note(refill, id: 7, group: 1, now: now, windowMilliseconds: 1000) }
        refills.advance(to: 2499, windowMilliseconds: 1000)
        #expect(refills[7] == .found(refill) && refills[8] == .none)
        refills.advance(to: 2500, windowMilliseconds: 1000)
        #expect(refills[7] == .none)
    }

    @Test func `a full list doubts only the refills that it has dropped, and not for ever`() {
        var refills = RecentRefills(capacity: 2)
        for id: UInt64 in 1...3 { refills.note(refill, id: id, group: 1, now: 1000, windowMilliseconds: 1000) }
        #expect([1, 2, 4].map { refills[$0] } == [.unknown, .found(refill), .none])
        refills.advance(to: 3000, windowMilliseconds: 1000)
        #expect(refills[1] == .none)
    }
}
