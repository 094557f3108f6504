import Testing

@testable import Simulation

/// Row 1 is queried at 10, invalidated by 20, and stored by 30.
@Suite struct RowHistoryTests {
    private let overlap = RowHistory.Overlap(began: 10)

    private func failure(
        readAt time: UInt64,
        isDedicated: Bool = true,
        invalidated key: Int? = 1,
        since: UInt64 = 0,
        window: UInt64 = 100
    ) -> String? {
        var rows = RowHistory()
        let version = rows.query(1)
        rows.acknowledge(rows.commit(key, at: 15), at: 20)
        let value = rows.begin(
            RowHistory.Refill(key: 1, version: version, missedAt: 10, overlap: overlap, isDedicated: isDedicated)
        )
        rows.noteStored(value, by: 30)
        let promises = RowHistory.Promises(since: since, windowNanoseconds: window, staleNanosecondsMax: 50)
        return rows.read(1, "\(value)", during: time...max(time, 35), promises)
    }

    @Test func `a row is stale once a delete or flush of a later commit is acknowledged`() {
        #expect(failure(readAt: 21)?.hasPrefix("STALE ROW") == true)
        #expect(failure(readAt: 21, invalidated: nil)?.hasPrefix("STALE ROW") == true)
        #expect(failure(readAt: 19) == nil)
        #expect(failure(readAt: 21, invalidated: 2) == nil)
    }

    @Test func `a pool's stale row may be read for a while after its refill`() {
        #expect(failure(readAt: 80, isDedicated: false) == nil)
        #expect(failure(readAt: 81, isDedicated: false)?.hasPrefix("LASTING STALE ROW") == true)
    }

    @Test func `a retry on a new connection counts as a pool's only beside another thread`() {
        (overlap.hasMoved, overlap.count) = (true, 1)
        #expect(failure(readAt: 40) != nil)
        overlap.count = 2
        #expect(failure(readAt: 40) == nil)
    }

    @Test func `a row that was loaded early is stale only for a hold-off, if it was stored within one`() {
        func fails(storedBy: UInt64, readAt time: UInt64) -> Bool {
            var rows = RowHistory()
            let value = rows.beginUpdate(1, at: 10)
            rows.acknowledge(rows.commit(1, at: 15), at: 20)
            rows.noteStored(value, by: storedBy)
            var promises = RowHistory.Promises(since: 0, windowNanoseconds: 1000, staleNanosecondsMax: 50)
            (promises.holdOffNanoseconds, promises.holdOffSince) = (100, 0)
            return rows.read(1, "\(value)", during: time...time, promises) != nil
        }
        #expect(!fails(storedBy: 30, readAt: 180))
        #expect(fails(storedBy: 30, readAt: 181))
        #expect(!fails(storedBy: 116, readAt: 900))
    }

    @Test func `nothing is promised after the window, or for a miss from before the setting`() {
        #expect(failure(readAt: 40, window: 19) == nil)
        #expect(failure(readAt: 40, since: 11) == nil)
    }
}
