import ClusterCore
import SliceTable
import Testing

@testable import ClusterControl

@Suite struct ProfileProposerTests {
    private func settings(_ replicas: Int, fenceDelay: UInt64 = 600) -> ClusterSettings {
        ClusterSettings(replicas: replicas, partition: .auto, fenceDelayMilliseconds: fenceDelay)
    }

    @Test func `differing settings are warned about once for each set of values`() {
        var proposer = ProfileProposer(retryMilliseconds: 100)
        let warnings = [1, 2, 2, 3, 1, 3].map { proposer.takeWarning(own: settings($0), followed: settings(1)) }
        #expect(warnings.map { $0 != nil } == [false, true, false, true, false, true])
        #expect(warnings[1]?.hasSuffix("values when all members have them") == true)
    }

    @Test func `the warning names both fence delays`() throws {
        var proposer = ProfileProposer(retryMilliseconds: 100)
        let warning = proposer.takeWarning(own: settings(1, fenceDelay: 2000), followed: settings(1))
        let words = try #require(warning).split(separator: " ").filter { $0.hasPrefix("fence-delay") }
        #expect(words == ["fence-delay=2000ms,", "fence-delay=600ms;"])
    }

    @Test func `the leader proposes changed settings, and repeats that only after the retry interval`() throws {
        let node = try SoleNode()
        var proposer = ProfileProposer(retryMilliseconds: 10)
        func proposedReplicas(after milliseconds: UInt64) -> Int? {
            var call = ControlCall(now: .at(node.milliseconds + milliseconds))
            return proposer.advance(node.plane.cluster, ClusterMemory(), &call).map { Int($0.settings.replicas) }
        }
        #expect(proposedReplicas(after: 0) == nil)
        var changed = ChangeableSettings()
        changed.replicas = 2
        node.plane.adopt(changed)
        #expect([0, 9, 10].map(proposedReplicas) == [2, nil, 2])
    }

    @Test func `a finalization is refused while a member blocks it, and without a lease`() {
        let cluster = ClusterState.sample()
        var (proposer, view) = (ProfileProposer(retryMilliseconds: 10), UpgradeView())
        let withoutLease = proposer.requestFinalization(view, cluster, now: .at(1))
        view.blockers = ["n2 is not up"]
        let blocked = proposer.requestFinalization(view, cluster, now: .at(1))
        #expect(withoutLease == .upgradeWithoutQuorum)
        #expect(blocked == .upgradeBlocked(target: .newest, blockers: ["n2 is not up"]))
    }
}
