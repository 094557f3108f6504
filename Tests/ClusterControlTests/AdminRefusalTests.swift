import ClusterCore
import Membership
import Testing

@testable import ClusterControl

@Suite struct AdminRefusalTests {
    private static let texts: [(AdminRefusal, String)] = [
        (.memberDown(name: "n3"), "n3 is down: restart it, or remove it with 'henge forget'"),
        (.noAnswer(name: "n3"), "n3 did not answer, but may have acted: check 'henge status'"),
        (.forgetSelf(name: "n1"), "n1 received this request and is running: drain it to remove it"),
        (.forgetLiving(name: "n3", .alive), "n3 is alive: drain it, or stop its process and wait until it is down"),
        (
            .forgetLiving(name: "n3", .suspect),
            "n3 is suspect and may still be running: wait until it is down or alive again"
        ),
        (.alreadyInCluster(ownName: "n1"), "n1 is already part of a cluster: there is nothing to bootstrap"),
        (
            .tooFewNodes(remaining: 1, replicas: 1),
            "1 node would remain, but each slice needs 2 (primary and replicas); start another node, or pass --force"
        ),
    ]

    @Test(arguments: texts)
    func `a refusal says why, and what to do`(_ refusal: AdminRefusal, _ text: String) {
        #expect(refusal.description == text)
    }

    @Test func `success crosses the wire as an empty text`() {
        #expect(OrderOutcome.accepted.replyText.isEmpty)
        #expect(OrderOutcome(replyText: "") == .accepted)
    }

    @Test func `a refusal crosses the wire as its text`() {
        let text = OrderOutcome.refused(.notDraining).replyText
        #expect(OrderOutcome(replyText: text) == .refused(.reported("the node is not being drained")))
    }

    @Test func `a trace shows the text of a refusal`() {
        #expect("\(OrderOutcome.refused(.nodeStopped))" == #"refused("the node has stopped")"#)
    }
}
