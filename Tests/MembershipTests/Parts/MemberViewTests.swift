import ClusterCore
import Testing

@testable import Membership

@Suite struct MemberViewTests {
    private var node = PartFixture(others: 4)

    @Test mutating func `confirmations shorten a suspicion, and a refutation ends it`() {
        node.change(1) { $0.liveness = .suspect }
        #expect(node.view.nextDeadline == node.now.advanced(byMilliseconds: 12_000))
        for accuser in 2...4 { _ = node.view.addAccuser(PartFixture.id(accuser), at: 0) }
        node.wait(2000)
        #expect(node.view.overdueSuspects(now: node.now) == [0])
        let change = node.change(1) { ($0.liveness, $0.incarnation) = (.alive, 1) }
        #expect(change.events(reporter: nil) == [.refuted(PartFixture.id(1), name: "n1")])
        #expect(node.view.nextDeadline == .distantFuture)
    }

    @Test mutating func `a restart cancels a pending down report`() {
        var report = PartFixture.record(1)
        report.liveness = .down
        _ = node.view.deferDown(report, at: 0, ageSeconds: 0, now: node.now)
        #expect(node.view.nextDeadline == node.now.advanced(byMilliseconds: 400))
        let change = node.change(1) { $0.generation += 1 }
        #expect(change.events(reporter: nil) == [.restarted(change.new)])
        #expect(node.view.nextDeadline == .distantFuture)
    }

    @Test mutating func `the oldest tombstone is evicted at the limit, and the others expire`() {
        var configuration = MembershipConfiguration()
        configuration.tombstonesMax = 1
        node = PartFixture(others: 3, configuration)
        for number in [2, 1] {
            node.wait(1)
            node.change(number) { $0.lifecycle = .left }
        }
        #expect(node.view.evictTombstones() == [PartFixture.id(2)])
        node.wait(configuration.tombstoneMilliseconds)
        #expect(node.view.expireTombstones(now: node.now) == [PartFixture.id(1)])
    }

    @Test mutating func `a change is reported once`() {
        _ = node.view.commit()
        node.view.restate { $0.isDamped = true }
        #expect([node.view.commit(), node.view.commit()] == [true, false])
    }
}
