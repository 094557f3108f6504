import ClusterCore
import ClusterLog
import Testing

@testable import ClusterControl

@Suite struct TickScheduleTests {
    private func interval(at time: UInt64, isStopping: Bool = false, isBusy: Bool = false) -> UInt64 {
        var ticks = TickSchedule(now: .at(0))
        ticks.scheduleNext(.sample(), isStopping: isStopping, isBusy: isBusy, now: .at(time))
        return ticks.due.milliseconds(since: .at(time))
    }

    @Test func `ticks slow down five seconds after a change of the members, unless the node is busy or stops`() {
        let short = ClusterPace().tickMilliseconds
        #expect(interval(at: 4999) == short)
        #expect(interval(at: 5000) == ControlConfiguration().quietTickMilliseconds)
        #expect(interval(at: 5000, isBusy: true) == short && interval(at: 5000, isStopping: true) == short)
    }

    @Test func `a single node ticks seldom only while nothing uses it`() throws {
        let (node, configuration) = (try SoleNode(), ControlConfiguration())
        var ticks = TickSchedule(now: .at(0))
        ticks.scheduleNext(node.plane.cluster, isStopping: false, isBusy: false, now: .at(30_000))
        #expect(ticks.due == .at(30_000 + configuration.reportMilliseconds))
        ticks.noteActivity(node.plane.cluster, now: .at(30_000))
        #expect(ticks.due == .at(30_000 + configuration.quietTickMilliseconds))
        ticks.scheduleNext(node.plane.cluster, isStopping: false, isBusy: false, now: .at(34_000))
        #expect(ticks.due == .at(34_000 + configuration.quietTickMilliseconds))
    }

    @Test func `while nothing changes, ticks do their work only at the interval of the reports`() throws {
        let node = try SoleNode()
        try node.run(forMilliseconds: 6000)
        var ticks = TickSchedule(now: .at(0))
        ticks.noteRefresh(node.plane.cluster, isStopping: false)
        let start = node.milliseconds
        func works(after delay: UInt64) -> Bool { ticks.takeWork(node.plane.cluster, now: .at(start + delay)) }
        #expect([0, 50, 100, 150, 200].map(works) == [true, false, false, true, false])
        ticks.requestWork()
        #expect([210, 220].map(works) == [true, false])
        var stirred = ticks
        stirred.bringForward(node.plane.cluster, isStopping: false, concernsMembers: false, now: .at(start + 220))
        let afterEvent = [230, 240].map { stirred.takeWork(node.plane.cluster, now: .at(start + $0)) }
        #expect(afterEvent == [true, true])
        // The lease has expired by then.
        #expect([1000, 1010].map(works) == [true, true])
    }

    @Test func `only an event about the members makes ticks refresh the ring again`() throws {
        let node = try SoleNode()
        var ticks = TickSchedule(now: .at(0))
        ticks.noteRefresh(node.plane.cluster, isStopping: false)
        ticks.bringForward(node.plane.cluster, isStopping: false, concernsMembers: false, now: .at(1))
        #expect(ticks.areMembersSettled)
        ticks.bringForward(node.plane.cluster, isStopping: false, concernsMembers: true, now: .at(1))
        #expect(!ticks.areMembersSettled)
    }
}
