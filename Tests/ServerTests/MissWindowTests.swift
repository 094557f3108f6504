import ClusterCore
import Testing

@testable import CacheStore
@testable import NodeAdmin

@Suite struct MissWindowTests {
    @Test func `rates cover the last 10 to 20 seconds of one tenant`() {
        func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }
        var window = MissWindow(now: at(0))
        var counts = MissCounts()
        counts.add(30, tenant: 1, reason: .tooLarge)
        counts.add(99, tenant: 2, reason: .expired)
        for second in UInt64(1)...15 { window.advance(to: at(second), counts: counts) }
        #expect(window.rates(of: 1, counts: counts, now: at(15)) == ["too_large": 2])
        counts.add(50, tenant: 1, reason: .evicted)
        window.advance(to: at(20), counts: counts)
        #expect(window.rates(of: 1, counts: counts, now: at(20)) == ["evicted": 5])
    }
}
