import CacheNode
import ClusterCore
import Membership
import Testing

@testable import ClusterControl

@Suite struct AdminRequestsTests {
    @Test func `an order for a member that is not connected is refused at once`() {
        var peers = PeerTable.sample(members: 3)
        var down = MemberRecord.sample(3)
        down.liveness = .down
        peers.update(3, record: down, now: .at(0))
        var requests = AdminRequests()
        let sent = [2, 3].map { requests.order(PeerNumber($0), peers: peers, now: .at(0)).isSent }
        #expect(sent == [false, false])
        let outcomes = requests.takeOrderResults().map(\.outcome)
        #expect(outcomes == [.refused(.memberUnreachable(name: "n2")), .refused(.memberDown(name: "n3"))])
    }

    @Test func `an order fails when its member's generation ends`() {
        var peers = PeerTable.sample(members: 2)
        peers.setControlLane(2, isUp: true, now: .at(0))
        var requests = AdminRequests()
        _ = requests.order(PeerNumber(2), peers: peers, now: .at(0))
        requests.expire(now: .at(1), peers: peers)
        #expect(requests.isOrderWaiting)
        peers.retire(2)
        requests.expire(now: .at(2), peers: peers)
        #expect(requests.takeOrderResults().map(\.outcome) == [.refused(.noAnswer(name: "n2"))])
    }

    @Test func `a doctor check covers the other present members`() {
        var peers = PeerTable.sample(members: 3)
        peers.retire(2)
        var requests = AdminRequests()
        #expect(requests.nextDeadline == .distantFuture)
        requests.runDoctorCheck(peers, number: 1, ControlConfiguration(), now: .at(0))
        #expect(requests.checker?.members.map(\.record.name) == ["n3"])
        #expect(requests.nextDeadline < .distantFuture)
    }

    @Test func `the end of a rebalance pause is sent to connected members, and names the others`() {
        var cluster = ClusterState.sample(members: 3)
        cluster.peers.setControlLane(3, isUp: false, now: .at(1))
        var requests = AdminRequests()
        var call = ControlCall(now: .at(1))
        let result = requests.resumeRebalancing(cluster, &call.turn)
        let targets = call.turn.sends.map(\.target)
        #expect(result.told == ["n1", "n2"] && result.unreachable == ["n3"] && targets == [.peer(PeerNumber(2))])
    }
}
