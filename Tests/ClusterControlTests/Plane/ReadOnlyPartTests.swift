import CacheNode
import ClusterCore
import HashRing
import Membership
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct RingSelectionTests {
    @Test(arguments: [false, true]) func `a member is in its own ring unless it is leaving`(isLeaving: Bool) throws {
        let node = try SoleNode()
        let selection = RingSelection(judge: QuarantineJudge(), isLeaving: isLeaving, now: .at(node.milliseconds))
        let numbers = selection.members(node.plane.cluster).numbers
        #expect(numbers == (isLeaving ? [] : [PeerTable.ownNumber]))
    }

    @Test func `a node that has not joined a cluster is not in its ring`() {
        let selection = RingSelection(judge: QuarantineJudge(), isLeaving: false, now: .at(0))
        let members = selection.members(.sample()).members
        #expect(members.isEmpty)
    }
}

@Suite struct AdminChecksTests {
    @Test func `a node outside a cluster forgets no member`() {
        let outcome = AdminChecks.outcomeOfForgetting("n2", .sample(), HealthWatch(), now: .at(1))
        #expect(outcome == .refused(.notInCluster))
    }

    @Test func `a member with a lease forgets neither itself nor an unknown node`() throws {
        let node = try SoleNode()
        let outcomes = ["n1", "n9"].map {
            AdminChecks.outcomeOfForgetting($0, node.plane.cluster, HealthWatch(), now: .at(node.milliseconds))
        }
        #expect(outcomes == [.refused(.forgetSelf(name: "n1")), .unknownNode])
    }
}

@Suite struct StatusViewTests {
    @Test func `the status shows the leader and the lease, until the lease expires`() throws {
        let node = try SoleNode()
        let snapshot = node.plane.snapshot(now: .at(node.milliseconds))
        #expect(snapshot.hasLease && snapshot.voters == ["n1"] && snapshot.logLeader == "n1")
        let later = node.plane.snapshot(now: .at(node.milliseconds + 60_000))
        #expect(!later.hasLease && later.notReadyBecause.contains("no serving lease: no quorum"))
    }
}

@Suite struct ReadRoutingTests {
    @Test func `a permit from a node that the log does not list is dropped`() {
        var call = ControlCall(now: .at(5))
        ReadRouting.receive(
            ReadPermit(askedAt: .at(1), settledVersion: 0, unixMilliseconds: 0),
            from: 2,
            .sample(),
            &call
        )
        let commands = call.takeCommands()
        #expect(commands.isEmpty)
    }

    @Test(arguments: [false, true]) func `a permit reaches the shards unless it was asked for in the future`(
        isFuture: Bool
    ) throws {
        let node = try SoleNode()
        let permit = ReadPermit(
            askedAt: .at(node.milliseconds + (isFuture ? 1 : 0)),
            settledVersion: 0,
            unixMilliseconds: 0
        )
        var call = ControlCall(now: .at(node.milliseconds))
        ReadRouting.receive(permit, from: PeerTable.ownIndex, node.plane.cluster, &call)
        let commands = call.takeCommands()
        #expect(commands.count == (isFuture ? 0 : 1))
    }
}
