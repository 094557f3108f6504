import ClusterCore
import FileChanges
import Testing

/// A file that is polled twice a second. Its stamp counts the writes.
private struct PolledFile {
    private(set) var tracker = ChangeTracker(stamp: 0, digest: 1)
    private(set) var readings = 0
    private var stamp = 0
    private var content = ChangeTracker<Int>.Reading.valid(digest: 1)
    private var now = Instant(nanoseconds: 0)

    mutating func write(_ new: ChangeTracker<Int>.Reading) { (stamp, content) = (stamp + 1, new) }

    /// Changes the result of a reading without a write, as the end of a disk fault does.
    mutating func heal(_ new: ChangeTracker<Int>.Reading) { content = new }

    mutating func forgetContent() { tracker.forgetContent(now: now) }

    /// Returns the milliseconds after the first poll at which the file was adopted.
    mutating func run(milliseconds: UInt64, isWrittenWhileRead: Bool = false) -> [UInt64] {
        stride(from: 0, to: milliseconds, by: 500).filter { _ in
            defer { now = now.advanced(byMilliseconds: 500) }
            guard tracker.poll(stamp, now: now) else { return false }
            readings += 1
            if isWrittenWhileRead { stamp += 1 }
            return tracker.finish(content, after: stamp, now: now)
        }
    }
}

@Suite struct ChangeTrackerTests {
    private var file = PolledFile()

    @Test mutating func `a file that does not change is never read`() {
        let adoptions = file.run(milliseconds: 60_000)
        #expect(adoptions.isEmpty && file.readings == 0)
    }

    @Test mutating func `a change is adopted once, after two quiet seconds`() {
        file.write(.valid(digest: 2))
        let adoptions = file.run(milliseconds: 60_000)
        #expect(adoptions == [2000] && file.readings == 1)
    }

    @Test mutating func `every write restarts the wait`() {
        for digest in UInt64(2)..<10 {
            file.write(.valid(digest: digest))
            _ = file.run(milliseconds: 2000)
        }
        #expect(file.readings == 0)
        let adoptions = file.run(milliseconds: 5000)
        #expect(adoptions == [0])
    }

    @Test(arguments: [ChangeTracker<Int>.Reading.valid(digest: 2), .empty(path: "users"), .invalid(reason: "line 1")])
    mutating func `a reading during a write counts for nothing`(reading: ChangeTracker<Int>.Reading) {
        file.write(reading)
        let during = file.run(milliseconds: 2500, isWrittenWhileRead: true)
        #expect(during.isEmpty && file.readings == 1 && file.tracker.problem == nil)
        file.heal(.valid(digest: 2))
        let after = file.run(milliseconds: 5000)
        #expect(after == [1500])
    }

    @Test(arguments: [
        (ChangeTracker<Int>.Reading.empty(path: "users"), "users is empty"), (.invalid(reason: "line 1"), "line 1"),
    ])
    mutating func `an unusable file is reported until it is corrected`(
        reading: ChangeTracker<Int>.Reading,
        problem: String
    ) {
        file.write(reading)
        let broken = file.run(milliseconds: 30_000)
        #expect(broken.isEmpty && file.tracker.problem == problem && file.readings == 3)
        file.write(.valid(digest: 2))
        let corrected = file.run(milliseconds: 5000)
        #expect(corrected == [2000] && file.tracker.problem == nil)
    }

    @Test mutating func `a reading that failed for another reason than the content is repeated`() {
        file.write(.invalid(reason: "too many open files"))
        _ = file.run(milliseconds: 2500)
        file.heal(.valid(digest: 2))
        let adoptions = file.run(milliseconds: 60_000)
        #expect(adoptions == [9500] && file.tracker.problem == nil)
    }

    @Test mutating func `the content in use ends a problem without an adoption`() {
        file.write(.empty(path: "users"))
        _ = file.run(milliseconds: 5000)
        file.write(.valid(digest: 1))
        let adoptions = file.run(milliseconds: 5000)
        #expect(adoptions.isEmpty && file.tracker.problem == nil)
    }

    @Test mutating func `a return to earlier content is a change`() {
        for digest in [UInt64(2), 1] {
            file.write(.valid(digest: digest))
            let adoptions = file.run(milliseconds: 5000)
            #expect(adoptions == [2000])
        }
    }

    @Test mutating func `forgotten content is adopted without a write`() {
        file.forgetContent()
        let adoptions = file.run(milliseconds: 5000)
        #expect(adoptions == [2000])
    }
}
