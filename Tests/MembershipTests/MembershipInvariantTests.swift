import ClusterCore
import Testing

@testable import Membership

@Suite struct MembershipInvariantTests {
    private var node = PartFixture(others: 3)
    private var membership: Membership

    /// Node 1 is a suspect, node 2 has left, and node 3 is alive.
    init() {
        node.change(1) { $0.liveness = .suspect }
        node.change(2) { $0.lifecycle = .left }
        _ = node.view.commit()
        let own = PartFixture.record(0, lifecycle: .joining)
        membership = Membership(configuration: .init(), own: own, seeds: [], now: node.now, randomSeed: 1)
        membership.view = node.view
    }

    private func broken(isComplete: Bool = true) -> [MembershipInvariant] {
        do {
            try membership.verify(isComplete: isComplete)
            return []
        } catch {
            return error.invariants
        }
    }

    /// Gives the membership a damaged table.
    private mutating func damage(_ change: (inout MemberTable) -> Void) {
        var table = node.view.table
        table.isPendingChanged = true
        change(&table)
        membership.view = MemberView(MembershipConfiguration(), own: node.view.own, table: table)
    }

    @Test mutating func `an intact state passes`() {
        #expect(broken() == [])
        damage { _ in }
        #expect(broken() == [])
    }

    @Test mutating func `a record that has bypassed the totals is noticed`() {
        damage { $0.edit(2) { $0 = Peer(record: PartFixture.record(3, lifecycle: .draining)) } }
        #expect(broken() == [.totalsAreCurrent])
    }

    @Test mutating func `a suspect without a timer and a timer without a suspect are noticed`() {
        damage { $0.edit(0) { $0.suspicion = nil } }
        #expect(broken() == [.suspectsHaveTimers])
        let suspicion = Suspicion(since: node.now)
        damage { $0.edit(2) { $0.suspicion = suspicion } }
        #expect(broken(isComplete: false) == [.suspectsHaveTimers])
    }

    @Test mutating func `a tombstone that never expires and a member that expires are noticed`() {
        damage { $0.edit(1) { $0.expires = nil } }
        #expect(broken() == [.tombstonesExpire])
        let now = node.now
        damage { $0.edit(2) { $0.expires = now } }
        #expect(broken() == [.tombstonesExpire])
    }

    @Test mutating func `a stale cached deadline is noticed`() {
        damage { $0.isPendingChanged = false }
        #expect(broken(isComplete: false) == [.deadlineIsCurrent])
    }

    @Test mutating func `an outbox for a departed member is noticed`() {
        membership.directUpdates.add(node.view.own.id, includingDown: false, view: node.view, now: node.now)
        node.change(3) { $0.lifecycle = .left }
        membership.view = node.view
        #expect(broken() == [.partsFollowTable])
    }

    @Test mutating func `the state of pulls for a removed record is noticed`() {
        membership.antiEntropy.noteStateHolder(PartFixture.id(2), view: node.view)
        damage { $0.remove(at: 1) }
        #expect(broken() == [.partsFollowTable])
    }
}
