import Membership
import PeerProtocol
import TestSupport
import Testing

@testable import ClusterControl

@Suite struct ClusterHealthTests {
    /// A cluster in which each run of `ownerCount` consecutive nodes shares slices. By default all nodes vote.
    private static func cluster(_ count: Int, ownerCount: Int = 2, votes: Int? = nil) -> ClusterCondition {
        var condition = ClusterCondition(
            members: (1...count).map { ClusterCondition.Member(name: "n\($0)") },
            votes: votes ?? count
        )
        condition.placements = (0..<count).map { first in Set((0..<ownerCount).map { (first + $0) % count }) }
        return condition
    }

    /// The same cluster after losing these members, whose replicas no longer count.
    private static func lost(_ places: Int..., of condition: ClusterCondition) -> ClusterCondition {
        var condition = condition
        for place in places { condition.members[place].isLiving = false }
        condition.placements = condition.placements.map { $0.subtracting(places) }.filter { !$0.isEmpty }
        return condition
    }

    private static func changed(
        _ condition: ClusterCondition,
        _ change: (inout ClusterCondition) -> Void
    ) -> ClusterCondition {
        var condition = condition
        change(&condition)
        return condition
    }

    static let states: [(ClusterCondition, HealthLevel, String)] = [
        (cluster(3), .ok, "healthy … 1 of 3 nodes"),
        (cluster(5, ownerCount: 3), .ok, "healthy … 2 of 5 nodes"),
        (
            changed(cluster(4)) { for place in 0..<4 { $0.members[place].zone = place % 2 == 0 ? "a" : "b" } }, .ok,
            "healthy … 1 of 4 nodes"
        ),
        (
            changed(cluster(4, votes: 1)) {
                for place in 0..<4 { $0.members[place].zone = place % 2 == 0 ? "a" : "b" }
                $0.mayGoOnAlone = true
            }, .ok, "healthy … 1 of 2 zones"
        ),
        (changed(cluster(3)) { $0.isYoung = true }, .changing, "starting"),
        (changed(cluster(3)) { $0.unsettled = 412 }, .changing, "412 slices … rebalancing"),
        (
            changed(cluster(3)) {
                $0.members[2].lifecycle = .draining
                $0.members[2].drain = "62 %, 8 s left"
            }, .changing, "n3 … draining … 62 %, 8 s left"
        ),
        (
            changed(cluster(3)) { ($0.members[2].lifecycle, $0.failsRequests) = (.draining, true) }, .degraded,
            "timed out … this node"
        ),
        // A planned drain does not hide a failure.
        (
            changed(lost(1, of: cluster(5))) { $0.members[3].lifecycle = .draining }, .atRisk,
            "4 of 5 nodes … lose items"
        ),
        (
            changed(cluster(3, ownerCount: 1)) { $0.members[0].isStopping = true }, .changing,
            "n1 … stopping"
        ),
        (
            changed(cluster(3)) { ($0.isEnding, $0.hasLease) = (true, false) }, .changing,
            "this node … exiting"
        ),
        // A deliberate stop raises no alert, whatever the next failure would do.
        (
            changed(lost(2, of: cluster(3))) { $0.members[2].expectedMilliseconds = 24_000 }, .changing,
            "n3 … restart expected … 24 s"
        ),
        (cluster(1, ownerCount: 1), .atRisk, "no replicas … second node"),
        (changed(cluster(3, ownerCount: 1)) { $0.replicas = 0 }, .atRisk, "no replicas … loses items"),
        // All slices are fully replicated again, but only two of three voters are left.
        (
            changed(lost(2, of: cluster(3))) { $0.placements = [[0, 1]] }, .atRisk,
            "2 of 3 nodes … lose quorum"
        ),
        (
            changed(cluster(2, votes: 1)) { $0.members[1].isVoter = false }, .atRisk,
            "failure of n1 would … quorum"
        ),
        (changed(cluster(2, votes: 1)) { $0.mayGoOnAlone = true }, .ok, "healthy … 1 of 2 nodes"),
        (
            changed(lost(1, of: cluster(3))) {
                $0.withoutPrimary = 341
                $0.unheldMilliseconds = 1234
            }, .degraded, "341 slices … no primary … 1.2 s"
        ),
        (
            changed(lost(1, 2, of: cluster(3))) { $0.hasLease = false }, .down,
            "no quorum … 1 of 3 nodes"
        ),
        (changed(cluster(1)) { $0.seeking = "waiting for seeds" }, .down, "not part of a cluster"),
    ]

    @Test(arguments: states.indices)
    func `each state has its level and its sentence`(_ index: Int) {
        let (condition, level, parts) = Self.states[index]
        let health = condition.health
        expect(health.sentence, mentions: parts)
        #expect(health.level == level)
        #expect((health.level >= .atRisk) == (health.advice != nil), "\(health)")
    }

    private static func stopped(by trouble: QuorumTrouble?) -> ClusterCondition {
        changed(cluster(3)) { ($0.hasLease, $0.quorumTrouble) = (false, trouble) }
    }

    /// Each outage with a substring of its cause and a substring of its advice.
    static let outages: [(ClusterCondition, String, String)] = [
        (changed(stopped(by: .unreadable("format 3"))) { $0.isYoung = true }, "format 3", "upgrade henge on this node"),
        (stopped(by: .missing(names: ["n4", "n5"])), "n4 and n5 do not answer", "henge form"),
        (stopped(by: .outdatedPeers(names: ["n2"])), "on n2 is too old", "upgrade henge on n2"),
        (stopped(by: .recovering), "empty cache", "recovers automatically"),
        (stopped(by: .forked), "forked", "rejoins automatically"),
        (changed(stopped(by: .electing)) { $0.members[1].syncMilliseconds = 900 }, "slow disk on n2", "--data-dir"),
        (changed(stopped(by: .electing)) { $0.members[1].hasDiskFailed = true }, "disk on n2 has failed", "repair"),
        (changed(stopped(by: .missing(names: ["n2"]))) { $0.votes = 0 }, "no cluster log yet", "start n2"),
        (stopped(by: nil), "a quorum needs 2 of 3", "restart this node"),
        (changed(cluster(1)) { $0.seeking = "no answer from n2" }, "no answer from n2", "start the seed nodes"),
        (changed(cluster(3)) { $0.withoutPrimary = 9 }, "has not assigned", "restart the leader"),
        (changed(cluster(3)) { $0.failsRequests = true }, "too slow", "henge top"),
        (changed(cluster(3)) { $0.awaitsReplicas = true }, "replicas are in sync", "--wait self"),
        (
            changed(cluster(3)) { ($0.members[2].lifecycle, $0.members[2].isStuckJoining) = (.joining, true) },
            "n3 received no lease", "restart n3"
        ),
    ]

    @Test(arguments: outages.indices)
    func `an outage names its cause and its remedy, and does not refer to the doctor`(_ index: Int) {
        let (condition, cause, remedy) = Self.outages[index]
        let health = condition.health
        #expect(health.level >= .degraded)
        #expect(health.reason?.contains(cause) == true, "\(health)")
        #expect(health.advice?.contains(remedy) == true, "\(health)")
        #expect(!"\(health)".contains("doctor"))
    }

    @Test func `a slow disk is a warning from 100 ms and does not lower the health`() {
        #expect(Self.changed(Self.cluster(3)) { $0.members[1].syncMilliseconds = 99 }.warnings == [])
        let slow = Self.changed(Self.cluster(3)) { $0.members[1].syncMilliseconds = 100 }
        #expect(slow.warnings.first?.hasPrefix("slow disk on n2") == true)
        #expect(slow.health == Self.cluster(3).health)
    }

    @Test func `a single node advises to add another in the way that it was installed`() {
        let single = Self.cluster(1, ownerCount: 1)
        #expect(single.health.advice?.contains("henge serve --seeds") == true)
        let installed = Self.changed(single) { $0.isFromInit = true }
        #expect(installed.health.advice?.contains("henge setup node.bundle") == true)
    }

    @Test func `the warning about suspended reservations names where they are set`() {
        var condition = Self.cluster(3)
        condition.members[1].diskTier = DiskTierReport(sizeBytes: 1 << 30)
        #expect(condition.diskTierWarnings.isEmpty)
        condition.reservingApplications = ["shop"]
        expect(condition.diskTierWarnings.joined(), mentions: "n2 … or run … --reserve default' for shop")
        condition.hasReserveSetting = true
        expect(condition.diskTierWarnings.joined(), mentions: "or remove store.reserve … and run … shop")
    }

    @Test func `forget and form are advised only where they would be accepted`() {
        let lost = Self.lost(2, of: Self.cluster(3))
        #expect(lost.health.advice?.contains("'henge forget n3'") == true)
        #expect(Self.changed(lost) { $0.members[2].isNotYetDown = true }.health.advice?.contains("forget") == false)
        let seeking = Self.changed(Self.cluster(1)) { $0.seeking = "waiting for seeds" }
        #expect(seeking.health.advice?.contains("'henge form'") == true)
        #expect(Self.changed(seeking) { $0.mayForceBootstrap = false }.health.advice?.contains("form") == false)
    }

    @Test(arguments: [QuorumTrouble.electing, .missing(names: ["n2", "n3"])])
    func `a starved node reports its pauses, and advises no restart`(trouble: QuorumTrouble) {
        let health = Self.changed(Self.stopped(by: trouble)) { $0.starvation = "this node was paused" }.health
        #expect(health.reason?.contains("this node was paused") == true)
        #expect(health.advice?.hasPrefix("check the CPU limit") == true)
    }

    @Test(arguments: [true, false])
    func `a group names the voters that it no longer lists, and forms only if it must`(isQuorumLost: Bool) {
        var condition = Self.stopped(by: .missing(names: ["n2", "n3"]))
        condition.unlistedVoters = UnlistedVoters(group: "pool", names: ["n2"], survivor: isQuorumLost ? "n1" : nil)
        expect(condition.health.reason, mentions: "pool no longer lists n2")
        expect(condition.health.advice, mentions: isQuorumLost ? "'henge form' on n1" : "start n2 and n3")
    }

    @Test func `the advice names the missing members`() {
        let advice = Self.lost(1, 2, of: Self.cluster(3))
        expect(Self.changed(advice) { $0.hasLease = false }.health.advice, mentions: "start n2 or n3")
    }
}
