import ClusterCore
import Testing

@testable import CacheNode

@Suite struct ResyncPacerTests {
    private func at(_ milliseconds: Int) -> Instant { Instant(nanoseconds: UInt64(1000 + milliseconds) * 1_000_000) }

    @Test func `the window halves while clients are slow, and grows again afterwards`() {
        var pacer = ResyncPacer(windowBytes: 100...1600)
        var windows: [Int] = []
        for step in 0..<40 {
            pacer.noteReceived(bytes: 1, isCongested: step < 3, now: at(100 * step))
            windows.append(pacer.windowBytes)
        }
        #expect(windows.prefix(5) == [200, 100, 100, 150, 200])
        #expect(pacer.allowance(requestedBytes: 600, now: at(4000)) == 1000)
        #expect(pacer.backoffCount == 3)
    }

    @Test(arguments: [100, 50_000])
    func `the rate holds for parts that are smaller or larger than the credit`(partBytes: Int) {
        var pacer = ResyncPacer(windowBytes: 100_000...400_000)
        pacer.bytesPerSecond = 100_000
        var received = 0
        for milliseconds in stride(from: 0, to: 10_000, by: 10) {
            while pacer.allowance(requestedBytes: 0, now: at(milliseconds)) > 0 {
                pacer.noteReceived(bytes: partBytes, isCongested: false, now: at(milliseconds))
                received += partBytes
            }
        }
        #expect((1_000_000...1_060_000).contains(received))
    }

    @Test func `clients are slow after a rise, until it has lasted`() {
        var watch = LatencyWatch()
        var (count, sum): (UInt64, UInt64) = (0, 0)
        func areSlow(atMilliseconds latency: UInt64) -> Bool {
            (count, sum) = (count + 10, sum + latency * 10_000_000)
            watch.note(count: count, nanoseconds: sum)
            return watch.areClientsSlow
        }
        #expect([20, 30, 100, 20].map(areSlow) == [false, false, true, false])
        #expect((0..<600).map { _ in areSlow(atMilliseconds: 100) }.last == false)
    }
}
