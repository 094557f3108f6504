import Testing

@testable import Startup

@Suite struct SharedTimerTests {
    @Test func `waits that begin at different times end together`() {
        #expect([3, 420, 990].map { SharedTimer.deadline(after: $0, interval: 1000) } == [1000, 1000, 1000])
        #expect(SharedTimer.deadline(after: 510, interval: 500) == 1000)
    }

    @Test func `a wait that begins at a deadline lasts a whole interval`() {
        #expect([999, 1000].map { SharedTimer.deadline(after: $0, interval: 500) } == [1500, 1500])
    }

    @Test func `only a cancelled task is told to stop`() async {
        let cancelled = Task {
            while await SharedTimer.wait(everyMilliseconds: 5) {}
            return Task.isCancelled
        }
        #expect(await SharedTimer.wait(everyMilliseconds: 5))
        cancelled.cancel()
        #expect(await cancelled.value)
        #expect(await SharedTimer.wait(everyMilliseconds: 5))
    }
}
