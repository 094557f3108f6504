import ClusterCore
import Membership
import Testing

@testable import ClusterControl

@Suite struct ClusterMemoryTests {
    private func record(_ id: UInt64, _ name: String, at address: UInt32) -> MemberRecord {
        let endpoint = Endpoint(.v4(address), port: 1)
        let id = NodeID(high: 0, low: id)
        return MemberRecord(id: id, generation: 1, name: name, client: endpoint, cluster: endpoint, admin: endpoint)
    }

    @Test func `a member is accounted for if it is alive, drained, or replaced at its address`() {
        let member = record(2, "n2", at: 2)
        var memory = ClusterMemory()
        memory.remember([member]) { _ in false }
        var (down, forgotten, left) = (member, member, member)
        (down.liveness, forgotten.liveness, left.lifecycle) = (.down, .forgotten, .left)
        for records in [[member], [record(2, "n2", at: 9)], [left], [forgotten, record(7, "other", at: 2)]] {
            #expect(memory.missing(from: records, own: NodeID(high: 0, low: 1)).isEmpty, "\(records)")
        }
        for records in [[], [down], [forgotten, record(7, "n2", at: 9)], [record(1, "n1", at: 2)]] {
            #expect(memory.missing(from: records, own: NodeID(high: 0, low: 1)).map(\.label) == ["n2"], "\(records)")
        }
    }

    @Test func `a member that gossip has lost is remembered while it is a voter`() {
        var memory = ClusterMemory()
        memory.remember([record(2, "n2", at: 2), record(3, "n3", at: 3)]) { _ in true }
        memory.remember([]) { $0.low == 3 }
        #expect(memory.members?.map(\.label) == ["n3"])
    }

    @Test func `a voter that was replaced while the lease lasted is not waited for`() {
        let own = NodeID(high: 0, low: 1)
        var replaced = ClusterMemory()
        replaced.remember([record(2, "n2", at: 2), record(3, "n3", at: 3)]) { _ in true }
        var moved = replaced

        let withNewNode = [record(3, "n3", at: 3), record(7, "other", at: 2)]
        replaced.remember(withNewNode) { _ in true }
        #expect(replaced.missing(from: withNewNode, own: own).isEmpty)

        // An existing member that moves to the voter's address does not replace the voter.
        moved.remember([record(3, "n3", at: 2)]) { _ in true }
        #expect(moved.missing(from: [record(3, "n3", at: 2)], own: own).map(\.label) == ["n2"])
    }
}

@Suite struct UpgradeWatchTests {
    private func at(_ milliseconds: UInt64) -> Instant {
        Instant(nanoseconds: 1).advanced(byMilliseconds: milliseconds)
    }

    @Test func `only the leader finalizes, after an uninterrupted delay and unless held`() {
        var watch = UpgradeWatch()
        watch.note(isBlocked: false, now: at(0))
        watch.note(isBlocked: true, now: at(500))
        watch.note(isBlocked: false, now: at(600))
        watch.note(isBlocked: false, now: at(1500))
        #expect(!watch.isDue(isLeader: true, isHeld: false, delayMilliseconds: 1000, now: at(1599)))
        #expect(watch.isDue(isLeader: true, isHeld: false, delayMilliseconds: 1000, now: at(1600)))
        #expect(!watch.isDue(isLeader: false, isHeld: false, delayMilliseconds: 1000, now: at(1600)))
        #expect(!watch.isDue(isLeader: true, isHeld: true, delayMilliseconds: 1000, now: at(1600)))
    }

    @Test func `a request skips the delay and the hold, but not a blocker`() {
        var watch = UpgradeWatch()
        watch.note(isBlocked: false, now: at(0))
        watch.request(now: at(0))
        #expect(watch.isDue(isLeader: false, isHeld: true, delayMilliseconds: 1000, now: at(1)))
        watch.note(isBlocked: true, now: at(2))
        #expect(!watch.isDue(isLeader: true, isHeld: false, delayMilliseconds: 0, now: at(3)))
    }

    @Test func `members that are down, old or unknown block`() {
        let members: [UpgradeView.Member] = [
            .init(name: "a", supported: .second, isUp: true), .init(name: "b", supported: .second, isUp: false),
            .init(name: "c", supported: .first, isUp: true), .init(name: "d", supported: nil, isUp: true),
        ]
        #expect(UpgradeWatch.blockers(of: members, target: .second).map { $0.prefix(1) } == ["b", "c", "d"])
    }
}

@Suite struct GenerationTests {
    @Test(arguments: [0, 5_000_000, 9_000_000_000] as [UInt64])
    func `two starts from one directory get different generations`(stored: UInt64) {
        let first = Generation.next(after: stored, unixMilliseconds: 6_000_000)
        #expect(first > stored)
        #expect(Generation.next(after: stored, unixMilliseconds: 6_000_500) > first)
    }
}
