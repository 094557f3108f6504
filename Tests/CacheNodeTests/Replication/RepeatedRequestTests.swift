import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// Writes that another node retries because the first response was lost.
@Suite struct RepeatedRequestTests {
    private let key = Keys.all[0]

    /// A node's last deferred reply.
    private func last(_ cluster: TestCluster, _ index: Int) -> ReplyHead? {
        cluster.nodes[index].completions.last?.reply.head
    }

    private func value(_ cluster: TestCluster, _ index: Int) -> Result { cluster.request(index, .get, key) }

    @Test func `a retry from before its slice started empty is not executed`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.pass(10)
        #expect(cluster.request(0, .set, key, "old", requestID: 7, ageMilliseconds: 20) == .pending)
        #expect(last(cluster, 0)?.status == .forgotten)
        #expect(value(cluster, 0) == .done(.miss, []))
    }

    @Test func `a count goes up once, at its primary and at the next one`() throws {
        let cluster = try TestCluster.inSync(2)
        cluster.pass(10)
        cluster.request(0, .set, key, "5")
        try cluster.run()
        #expect(cluster.request(0, .increment, key, delta: 1, requestID: 7) == .pending)
        #expect(cluster.request(0, .increment, key, delta: 1, requestID: 7, ageMilliseconds: 3) == .pending)
        #expect(cluster.answers(0) == [.stored], "both wait for the copy")
        try cluster.run()
        #expect(cluster.answers(0) == [.stored, .number, .number])
        #expect(last(cluster, 0)?.number == 6)
        #expect(value(cluster, 0) == .done(.hit, Array("6".utf8)))
        try cluster.settle([1, 0])
        #expect(cluster.request(1, .increment, key, delta: 1, requestID: 7, ageMilliseconds: 3) == .pending)
        #expect(last(cluster, 1)?.number == 6)
        #expect(value(cluster, 1) == .done(.hit, Array("6".utf8)))
        #expect(cluster.request(1, .increment, key, delta: 1, requestID: 8, ageMilliseconds: 3) == .pending)
        try cluster.run()
        #expect(value(cluster, 1) == .done(.hit, Array("7".utf8)), "another was never carried out")
    }

    @Test func `who resyncs a slice learns what was asked for`() throws {
        let cluster = TestCluster(2)
        cluster.start([0])
        try cluster.run()
        _ = cluster.request(0, .set, key, "a", requestID: 7)
        _ = cluster.request(0, .set, key, "b")
        try cluster.settle([1, 0])
        #expect(cluster.request(1, .set, key, "a", requestID: 7, ageMilliseconds: 3) == .pending)
        #expect(cluster.answers(1) == [.stored])
        #expect(value(cluster, 1) == .done(.hit, Array("b".utf8)), "it does not undo what came after it")
    }

    @Test func `a winner hears that it has won, until the value is made`() throws {
        let cluster = try TestCluster.inSync(2)
        func ask(_ node: Int, requestID: UInt64, ageMilliseconds: UInt32 = 0) throws -> ItemFacts? {
            let options: OperationParameters.Options = .creates
            let asked = cluster.request(
                node,
                .metaGet,
                key,
                options: options,
                requestID: requestID,
                ageMilliseconds: ageMilliseconds
            )
            guard asked == .pending else { return nil }
            try cluster.run()
            return last(cluster, node)?.facts
        }
        #expect(try ask(0, requestID: 7)?.isWinner == true)
        #expect(try ask(0, requestID: 8, ageMilliseconds: 3) == nil, "another has won")
        let again = try #require(try ask(0, requestID: 7, ageMilliseconds: 3))
        #expect(again.isWinner && again.metaFlags.isEmpty)
        try cluster.settle([1, 0])
        #expect(try ask(1, requestID: 8, ageMilliseconds: 3) == nil)
        #expect(try ask(1, requestID: 7, ageMilliseconds: 3)?.isWinner == true, "the next holder knows it too")
        cluster.request(1, .set, key, "made")
        try cluster.run()
        #expect(cluster.request(1, .metaGet, key, requestID: 7, ageMilliseconds: 3) == .done(.hit, Array("made".utf8)))
    }

    @Test func `what is older than all that a primary knows is not carried out`() throws {
        var configuration = ReplicationConfiguration()
        configuration.requestsKnownMax = 2
        let cluster = TestCluster(1, configuration: configuration)
        cluster.start([0])
        cluster.pass(1000)
        for requestID in 1...3 as ClosedRange<UInt64> {
            cluster.pass(10)
            _ = cluster.request(0, .set, key, "\(requestID)", requestID: requestID)
        }
        #expect(cluster.request(0, .set, key, "a", requestID: 1, ageMilliseconds: 40) == .pending)
        #expect(cluster.request(0, .set, key, "a", requestID: 2, ageMilliseconds: 40) == .pending)
        #expect(cluster.answers(0) == [.forgotten, .stored])
        #expect(value(cluster, 0) == .done(.hit, Array("3".utf8)))
        #expect(cluster.request(0, .set, key, "4", requestID: 4, ageMilliseconds: 15) == .done(.stored, []))
    }
}
