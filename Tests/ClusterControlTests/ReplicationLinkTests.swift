import CacheNode
import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct ReplicationLinkTests {
    @Test func `a fenced node begins its next generation after the leases of gateways, if it has given any`() {
        var (link, summary, now) = (ReplicationLink(), ShardSummary(), Instant(nanoseconds: 1))
        #expect(link.defersGeneration(now: now) == false)
        summary.hasLocalReads = true
        link.note(summary)
        #expect(link.defersGeneration(now: now) == true)
        now = now.advanced(byMilliseconds: LocalLease.settleMilliseconds - 1)
        #expect(link.takeDueGeneration(now: now) == false)
        now = now.advanced(byMilliseconds: 1)
        #expect([link.takeDueGeneration(now: now), link.takeDueGeneration(now: now)] == [true, false])
    }

    @Test func `a lease after a gap waits for a confirmation, and its renewals do not`() {
        var link = ReplicationLink()
        #expect(link.checkLease(isGranted: true, isPublished: false) == .confirm(1))
        #expect(link.checkLease(isGranted: true, isPublished: false) == .withhold)
        _ = link.noteConfirmed(1)
        #expect(link.checkLease(isGranted: true, isPublished: false) == .publish)
        #expect(link.checkLease(isGranted: true, isPublished: true) == .publish)
        #expect(link.checkLease(isGranted: true, isPublished: false) == .confirm(2))
    }

    @Test(arguments: [false, true])
    func `a confirmation from before another gap or another log does not count`(isGap: Bool) {
        var link = ReplicationLink()
        _ = link.checkLease(isGranted: true, isPublished: false)
        if isGap { _ = link.checkLease(isGranted: false, isPublished: false) } else { link.closeGate() }
        #expect(link.checkLease(isGranted: true, isPublished: false) == .confirm(2))
        _ = link.noteConfirmed(1)
        #expect(link.checkLease(isGranted: true, isPublished: false) == .withhold)
    }

    @Test func `the clock is held until its last step is confirmed`() {
        var link = ReplicationLink()
        let (first, second) = (link.holdClock(), link.holdClock())
        #expect([link.noteConfirmed(first), link.isClockHeld] == [false, true])
        #expect([link.noteConfirmed(second), link.isClockHeld] == [true, false])
    }

    @Test func `a summary is current once it includes the last table`() {
        var link = ReplicationLink()
        link.noteTableSent()
        #expect(!link.isSummaryCurrent)
        var summary = ShardSummary()
        summary.tables = 1
        link.note(summary)
        #expect(link.isSummaryCurrent)
    }

    @Test func `a member's status is sent again only after a change, or after the shards have forgotten it`() {
        var cluster = ClusterState.sample(members: 3)
        var link = ReplicationLink()
        var call = ControlCall(now: .at(0))
        var counts: [Int] = []
        for round in 0..<4 {
            if round == 2 { cluster.peers.noteStopping(3) }
            if round == 3 { link.forgetPeers() }
            link.sendStatuses(cluster, &call)
            counts.append(call.takeCommands().count)
        }
        #expect(counts == [2, 0, 1, 2])
    }

    @Test func `after a step back, the workers get no time until the shards have confirmed`() {
        var link = ReplicationLink()
        var call = ControlCall(now: .at(0))
        link.follow(.steppedBack(milliseconds: 60_000), ClockSetting(origin: 0), &call)
        _ = call.takeCommands()
        link.follow(.publish, ClockSetting(origin: 0), &call)
        let effects = call.effects
        #expect(link.isClockHeld && effects.isEmpty)
    }
}
