import ClusterCore
import Membership
import PeerProtocol
import Testing

@testable import ClusterControl

@Suite struct PeerTableTests {
    @Test func `a peer is reachable while its control lane and all its data lanes are up`() {
        var peers = PeerTable.sample(members: 2)
        peers.setControlLane(2, isUp: true, now: .at(1))
        peers.setDataLane(2, worker: 0, isUp: true)
        #expect(!peers.isReachable(2))
        peers.setDataLane(2, worker: 1, isUp: true)
        #expect(!peers.isReachable(2))
        peers.setDataLane(2, worker: Hello.replicationWorker, isUp: true)
        #expect(peers.isReachable(2))
        peers.retire(2)
        #expect(!peers.isReachable(2))
        #expect(peers.member(called: "n2") == nil)
    }

    @Test func `this node keeps its number in a new generation, and another node does not`() {
        var peers = PeerTable.sample(members: 2)
        let old = peers.own.nodeGeneration
        peers.beginOwnGeneration(5)
        #expect(peers.number(of: old) == nil)
        #expect(peers.number(of: NodeGeneration(node: old.node, generation: 5)) == PeerNumber(1))
        let next = NodeGeneration(node: peers[2].nodeGeneration.node, generation: 5)
        #expect(peers.number(for: next) == PeerNumber(3))
        #expect([0, 1, 3, 4].map { peers.index(ofOther: PeerNumber($0)) } == [nil, nil, 3, nil])
    }

    @Test func `a member is down since it was first reported down`() {
        var peers = PeerTable.sample(members: 2)
        var record = MemberRecord.sample(2)
        record.liveness = .down
        for time in [10, 20] as [UInt64] { peers.update(2, record: record, now: .at(time)) }
        #expect(peers[2].downSince == .at(10))
        peers.update(2, record: .sample(2), now: .at(30))
        #expect(peers[2].downSince == nil)
    }

    @Test func `a late replica is logged once a second`() {
        var peers = PeerTable.sample(members: 2)
        let logged = [0, 999, 1000].map { peers.noteLate(PeerNumber(2), now: .at($0)) }
        #expect(logged == [true, false, true])
        #expect(peers[2].lateCount == 2)
    }

    @Test func `a report is sent again after a change, or if a new connection has got another`() {
        var peers = PeerTable.sample(members: 2)
        var sent = [peers.takeReportChange(), peers.takeReportChange()]
        var report = NodeReport()
        report.items = 1
        peers.note(report, of: PeerTable.ownIndex)
        sent.append(peers.takeReportChange())
        peers.setControlLane(2, isUp: true, now: .at(1))
        sent.append(peers.takeReportChange())
        peers.note(NodeReport(), of: PeerTable.ownIndex)
        peers.setControlLane(2, isUp: true, now: .at(2))
        peers.note(report, of: PeerTable.ownIndex)
        sent.append(peers.takeReportChange())
        #expect(sent == [true, false, true, false, true])
    }

    @Test func `unsettled slices count as reported from one sent report until the next`() {
        var peers = PeerTable.sample(members: 2)
        var report = NodeReport()
        report.primaries = 2
        var reported: [Bool] = []
        for settled: UInt32 in [1, 2] {
            report.settled = settled
            peers.note(report, of: PeerTable.ownIndex)
            reported.append(peers.hasReportedUnsettled)
            _ = peers.takeReportChange()
            reported.append(peers.hasReportedUnsettled)
        }
        #expect(reported == [false, true, true, false])
    }

    @Test func `a member that is down is reported, and then one that gossip no longer lists is retired`() {
        let cluster = ClusterState.sample()
        var (peers, down) = (PeerTable.sample(members: 3), MemberRecord.sample(3))
        down.liveness = .down
        let losses = peers.follow([.sample(1), down], cluster.membership, now: .at(1))
        #expect(losses == [.init(peer: PeerNumber(3), isRetired: false), .init(peer: PeerNumber(2), isRetired: true)])
        #expect(peers[2].isGone && !peers[3].isGone)
    }
}
