import Testing

@testable import Simulation

@Suite struct HistoryTests {
    private let history = History()

    private func write(_ key: Int, isDelete: Bool = false, from invoked: UInt64, to acknowledged: UInt64) -> Int {
        let number = isDelete ? history.beginDelete(key, at: invoked) : history.beginStore(key, at: invoked).number
        let command = Command(kind: .set(key, write: number), invoked: invoked)
        history.acknowledge(number, key, true, command, at: acknowledged, line: "STORED")
        return number
    }

    /// The checker's failures for a cas from time 50 to 60 over a write that was read at time 20.
    private func judge(_ expected: Int) -> [String] {
        var failures: [String] = []
        history.onFailure = { failures.append($0) }
        let fresh = history.beginStore(1, at: 50).number
        let command = Command(kind: .compareAndSet(1, write: fresh, expected: expected, seen: 20), invoked: 50)
        history.exchanged(1, expected: expected, seen: 20, write: fresh, command, at: 60)
        return failures
    }

    @Test func `a cas that replaced more than it saw is a failure`() {
        let expected = write(1, from: 0, to: 10)
        _ = write(1, isDelete: true, from: 30, to: 40)
        #expect(judge(expected).count == 1)
    }

    @Test(arguments: [false, true], [false, true])
    func `a value may return after a miss if nodes have evicted, and never after a refusal`(
        isRefusal: Bool,
        hasEvicted: Bool
    ) {
        var failures: [String] = []
        history.onFailure = { failures.append($0) }
        history.returnExcuse = { _, _ in hasEvicted ? .evictedItemReturns : nil }
        let number = write(1, from: 1, to: 10)
        history.noteAbsence(of: "r1", Command(kind: isRefusal ? .touch(1) : .get([1]), invoked: 20), at: 30)
        func read(at time: UInt64) {
            let command = Command(kind: .get([1]), invoked: time)
            history.read(1, "1#\(number)", command, at: 50, node: "n1")
        }
        read(at: 25)
        #expect(failures == [])
        read(at: 40)
        #expect(failures.count == (isRefusal || !hasEvicted ? 1 : 0))
    }

    private func failures(reading text: String, at time: UInt64) -> [String] {
        var failures: [String] = []
        history.onFailure = { failures.append($0) }
        history.read(1, text, Command(kind: .get([1]), invoked: time), at: time + 1, node: "n1")
        return failures
    }

    private func expectation(of key: Int, at time: UInt64) -> History.Expectation {
        history.expectation(ofRegister: key, Command(kind: .get([key]), invoked: time), at: time)
    }

    @Test func `a truncated, extended, spliced or foreign value is a failure`() {
        let value = history.beginStore(1, at: 1, paddingBytes: 100).text
        let next = history.beginStore(1, at: 1, paddingBytes: 100).text
        let foreign = history.beginStore(2, at: 1, paddingBytes: 100).text
        #expect(failures(reading: value, at: 5) == [])
        for wrong in [String(value.dropLast()), value + "a", "\(value.prefix(50))\(next.dropFirst(50))", foreign, ""] {
            #expect(failures(reading: wrong, at: 5).count == 1, "\(wrong)")
        }
    }

    @Test func `a stale read is excused during a split brain, and not after it`() {
        let old = "1#\(write(1, from: 1, to: 10))"
        _ = write(1, from: 20, to: 30)
        history.splitUntil = 50
        #expect(failures(reading: old, at: 40) == [])
        #expect(failures(reading: old, at: 60).count == 1)
        #expect(history.excuses[.staleInSplit] == 1)
    }

    @Test func `a failed delete excuses the miss of its key until the next write`() {
        for key in [1, 2] { _ = write(key, from: 1, to: 10) }
        history.lost(Command(kind: .delete(1, write: history.beginDelete(1, at: 20)), invoked: 20), at: 30)
        #expect(expectation(of: 1, at: 40) == .absent(.lateRemoval))
        #expect(expectation(of: 2, at: 40) == .stored(1))
        _ = write(1, from: 50, to: 60)
        #expect(expectation(of: 1, at: 70) == .stored(50))
    }

    @Test func `a flush without a reply excuses no write after the next calm period`() {
        let calm = 2 * LateRemovals.retryNanoseconds
        _ = history.beginFlush(at: 1)
        _ = write(1, from: 10, to: 20)
        history.noteCalm(at: calm)
        _ = write(2, from: calm + 10, to: calm + 20)
        #expect(expectation(of: 1, at: calm + 30) == .absent(.flushed))
        #expect(expectation(of: 2, at: calm + 30) == .stored(calm + 10))
    }

    @Test func `a cas may come before what overlaps it`() {
        let expected = write(1, from: 0, to: 10)
        _ = write(1, isDelete: true, from: 30, to: 55)
        _ = write(1, from: 15, to: 45)
        _ = write(2, from: 30, to: 40)
        #expect(judge(expected) == [])
    }
}
