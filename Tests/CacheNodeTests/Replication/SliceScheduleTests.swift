import Testing

@testable import CacheNode

@Suite struct SliceScheduleTests {
    @Test func `a slice that waits for a resync slot is skipped while there is none`() {
        var schedule = SliceSchedule(slices: 4)
        schedule[1] = .place
        schedule[3] = .time
        #expect(schedule.nextDue(from: 0, mayResync: true) == 1)
        #expect(schedule.nextDue(from: 0, mayResync: false) == 3)
        #expect(schedule.nextDue(from: 4, mayResync: true) == nil)
    }

    @Test func `it is idle again when the last slice stops waiting`() {
        var schedule = SliceSchedule(slices: 4)
        schedule[2] = .place
        schedule[2] = .time
        #expect(schedule.isIdle == false)
        schedule[2] = .nothing
        #expect(schedule.isIdle == true)
    }

    @Test func `one tick looks at all slices after a change of the ring or the lease`() {
        var schedule = SliceSchedule(slices: 4)
        func twoTicks(hasLease: Bool) -> [Bool] { (0..<2).map { _ in schedule.beginTick(hasLease: hasLease) } }
        #expect(twoTicks(hasLease: true) == [true, false])
        schedule.markAllDue()
        #expect(twoTicks(hasLease: true) == [true, false])
        // The lease expired and was renewed between two ticks.
        schedule.noteMissingLease()
        #expect(twoTicks(hasLease: true) == [true, false])
        #expect(twoTicks(hasLease: false) == [true, false])
    }
}
