import ClusterCore
import Testing

@testable import Simulation

@Suite struct MachineClockTests {
    private static let second: UInt64 = 1_000_000_000

    private func makeClock() -> MachineClock {
        var random = Xoshiro256(seed: 1)
        return MachineClock(skewMillisecondsMax: 0, using: &random)
    }

    @Test func `a frozen monotonic clock skips the pause and the wall clock does not`() {
        var clock = makeClock()
        let (instant, wall) = (clock.instant(at: Self.second), clock.unixMilliseconds(at: Self.second))
        clock.setFrozen(true, at: Self.second)
        clock.setFrozen(false, at: 4 * Self.second)
        #expect(clock.instant(at: 4 * Self.second) == instant)
        #expect(clock.unixMilliseconds(at: 4 * Self.second) == wall + 3000)
    }

    @Test func `slewing changes the rate of both clocks and a step only the wall clock`() {
        let usual = makeClock()
        var clock = usual
        let later = 11 * Self.second
        clock.slew(thousandths: -83, at: Self.second)
        clock.slew(thousandths: 0, at: later)
        #expect((829...830).contains(usual.instant(at: later).milliseconds(since: clock.instant(at: later))))
        #expect(clock.unixMilliseconds(at: later) == usual.unixMilliseconds(at: later) - 830)
        let instant = clock.instant(at: later)
        clock.setError(milliseconds: 5000, at: later)
        #expect(clock.instant(at: later) == instant)
        #expect(clock.unixMilliseconds(at: later) == usual.unixMilliseconds(at: later) + 5000)
    }

    @Test func `a deadline is reached at the time computed for it`() {
        var clock = makeClock()
        clock.slew(thousandths: 83, at: Self.second)
        let deadline = clock.instant(at: Self.second).advanced(byMilliseconds: 750)
        #expect(clock.instant(at: clock.time(of: deadline)) >= deadline)
        #expect(clock.instant(at: clock.time(of: deadline) - 1000) < deadline)
    }
}
