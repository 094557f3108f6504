import ClusterCore
import Testing

@testable import Membership

@Suite struct AdmissionTests {
    private var node = PartFixture(others: 2)

    /// The admission of node 5, with a changed record.
    private func admission(_ edit: (inout MemberRecord) -> Void) -> Admission {
        var record = PartFixture.record(5, lifecycle: .joining)
        edit(&record)
        let hello = GossipHello(
            nonce: 1,
            joined: false,
            seesReceiver: false,
            hash: 0,
            seedListHash: 0,
            clusterName: "henge",
            settings: "",
            record: record
        )
        let received = ReceivedHello(hello: hello, isReply: false, endpoint: record.cluster, isStreamed: false)
        return Admission(received: received, rules: .all)
    }

    @Test mutating func `a member's name becomes free when that member is down`() {
        let admission = admission { $0.name = "n1" }
        #expect(admission.checkName(view: node.view, output: &node.output) == nil)
        #expect(node.take().effects == [.event(.rejectedName("n1", at: PartFixture.address(5)))])
        node.change(1) { $0.liveness = .down }
        #expect(admission.checkName(view: node.view, output: &node.output) == [PartFixture.id(1)])
    }

    @Test func `a new id at a member's address replaces that member`() {
        #expect(
            admission { $0.cluster = PartFixture.address(2) }.replacedMembers(view: node.view) == [PartFixture.id(2)]
        )
    }

    @Test mutating func `an id at a new address must wait until its record is down`() {
        let admission = admission { ($0.id, $0.generation) = (PartFixture.id(1), 2) }
        #expect(admission.rival(view: node.view)?.record == PartFixture.record(1))
        node.change(1) { $0.liveness = .down }
        #expect(admission.rival(view: node.view)?.record == nil)
    }

    @Test(arguments: [1, 2] as [UInt64])
    mutating func `a forgotten member returns only in a higher generation`(generation: UInt64) {
        node.change(1) { $0.liveness = .forgotten }
        let admission = admission { ($0.id, $0.generation) = (PartFixture.id(1), generation) }
        #expect(admission.checkGeneration(view: node.view, output: &node.output) == (generation == 2))
    }
}
