import ClusterCore
import Testing

@Suite struct RoutineTests {
    private let begin = Instant(nanoseconds: 1_000_000_000)

    @Test func `it may run in the last quarter of its interval, and is due at its end`() {
        var routine = Routine(due: begin)
        #expect(routine.mayRun(at: begin))
        routine.repeats(after: 60, from: begin)
        #expect(routine.due == begin.advanced(byMilliseconds: 60))
        #expect(!routine.mayRun(at: begin.advanced(byMilliseconds: 44)))
        #expect(routine.mayRun(at: begin.advanced(byMilliseconds: 45)))
    }

    @Test func `bringing a routine forward never delays it`() {
        var routine = Routine(due: begin.advanced(byMilliseconds: 60))
        routine.bringForward(to: begin.advanced(byMilliseconds: 10))
        #expect(routine.due == begin.advanced(byMilliseconds: 10))
        #expect(!routine.mayRun(at: begin.advanced(byMilliseconds: 9)))
        routine.bringForward(to: begin.advanced(byMilliseconds: 20))
        #expect(routine.due == begin.advanced(byMilliseconds: 10))
    }
}
