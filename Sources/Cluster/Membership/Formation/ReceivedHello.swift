import ClusterCore

/// A `hello` or `helloReply`, and how it arrived.
struct ReceivedHello: Sendable {
    var hello: GossipHello
    var isReply: Bool
    /// The source address, which may differ from the one in the sender's record.
    var endpoint: Endpoint
    /// Whether it came over TCP.
    var isStreamed: Bool

    func refuse(_ reason: GossipRefusal.Reason, detail: String, holder: NodeID, output: inout MembershipOutput) {
        let refusal = GossipRefusal(nonce: hello.nonce, reason: reason, detail: detail, holder: holder)
        output.send(.refuse(refusal), to: endpoint, target: hello.record.id)
    }
}
