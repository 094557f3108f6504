import CacheStore
import ClusterCore
import Testing

@testable import CacheNode

@Suite struct VersionStampsTests {
    private let now = TestCluster.start

    private func next(_ stamps: VersionStamps, _ row: SliceRow = SliceRow(), epoch: UInt32 = 1, at now: Now) -> UInt64 {
        var row = row
        return stamps.next(&row, epoch: epoch, now)
    }

    @Test func `a version is the time followed by the lowest byte of the epoch`() {
        #expect(next(VersionStamps(), epoch: 0x305, at: now) == now.unixMilliseconds << 16 | 5)
    }

    @Test func `a version is later than the slice's newest write, floor and flush`() {
        let ahead = (now.unixMilliseconds + 1000) << 16
        for field in [\SliceRow.newest, \.floor, \.flushVersion] {
            var row = SliceRow()
            row[keyPath: field] = ahead | 9
            #expect(next(VersionStamps(), row, at: now) == ahead | 0x101)
        }
    }

    @Test func `no write goes behind a settled version when the clock is set back`() {
        var stamps = VersionStamps()
        let settled = stamps.settle(oldestPending: .max, now)
        #expect(settled == now.unixMilliseconds << 16)
        #expect(stamps.settle(oldestPending: 77, now) == 77, "a pending write is not settled")
        var earlier = now
        earlier.unixMilliseconds -= 5000
        #expect(next(stamps, at: earlier) >= settled)
    }
}
