import ClusterCore
import Testing

@testable import CacheStore

@Suite struct AdmissionQueueTests {
    private var queue = AdmissionQueue()

    /// Offers a write of 1,000 bytes for each hash, and returns those that are admitted.
    private mutating func offer(_ hashes: [UInt64], roomBytes: Int, at milliseconds: UInt64) -> [UInt64] {
        let now = Instant(nanoseconds: milliseconds * 1_000_000)
        return hashes.filter { queue.admits($0, bytes: 1000, roomBytes: roomBytes, now: now) }
    }

    @Test mutating func `a write takes only the room that earlier ones leave`() {
        #expect(offer([1, 2, 3], roomBytes: 0, at: 0) == [])
        #expect(offer([4, 3, 2, 1], roomBytes: 1, at: 2) == [1])
        #expect(offer([4, 3, 2], roomBytes: 1500, at: 4) == [3, 2])
        #expect(offer([5, 4], roomBytes: 1500, at: 6) == [5, 4])
    }

    @Test mutating func `a write keeps its place only while it is repeated`() {
        let kept = AdmissionQueue.keptMilliseconds
        #expect(offer([1], roomBytes: 0, at: 0) == [])
        #expect(offer([1], roomBytes: 0, at: kept - 1) == [])
        #expect(offer([2], roomBytes: 1, at: kept) == [])
        #expect(offer([2], roomBytes: 1, at: 2 * kept - 1) == [2])
    }

    @Test mutating func `a write beyond the limit waits for all that have a place`() {
        let hashes = Array(0...UInt64(AdmissionQueue.countMax))
        #expect(offer(hashes, roomBytes: 0, at: 0) == [])
        #expect(offer(hashes.suffix(1), roomBytes: 1, at: 1) == [])
        #expect(offer(hashes, roomBytes: 1, at: 2) == hashes)
    }
}
