import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable
import Testing

@testable import CacheNode

/// A replica's side of a read whose primary is silent.
@Suite struct FailoverReadTests {
    private let key = Keys.all[0]

    /// The first node is the primary and has written `a`. `inSync` nodes have the slice.
    private func cluster(
        _ count: Int,
        inSync: Int,
        rules: ReplicationRules = .all,
        hasDisks: Bool = false
    ) throws -> TestCluster {
        var configuration = ReplicationConfiguration()
        configuration.rules = rules
        let cluster = TestCluster(count, configuration: configuration, hasDisks: hasDisks)
        cluster.start(Array(0..<inSync))
        try cluster.settle(Array(0..<inSync))
        cluster.request(0, .set, key, "a")
        try cluster.run()
        return cluster
    }

    /// Sends a read to one replica, follows its redirects, and returns each step.
    private func read(
        _ cluster: TestCluster,
        at first: Int,
        hasQuorum: Bool = true,
        afterFirstStep: () -> Void = {}
    ) -> [String] {
        var (node, check, steps) = (first, ReplicaCheck(), [String]())
        while steps.count < 6 {
            let step = cluster.change(node) { shard, turn -> String in
                key.withUnsafeBytes { key in
                    let frame = RequestFrame(id: 1, epoch: 0, verb: .get, key: key)
                    switch shard.readInFailover(frame, hash: KeyHash.hash(key), check, &turn) {
                    case .done(let outcome): return "= " + String(decoding: outcome.value.array, as: UTF8.self)
                    case .awaitsItem: return "= pending"
                    case .unavailable: return "= unavailable"
                    case .ask(let next, let grown):
                        (node, check) = (next.map { Int($0.value) - 1 } ?? node, grown)
                        if next == nil, hasQuorum { shard.confirmRound(grown.round) }
                        return next == nil ? "voters" : "node \(node)"
                    }
                }
            }
            steps.append(step)
            if steps.count == 1 { afterFirstStep() }
            if step.hasPrefix("=") { break }
        }
        return steps
    }

    @Test func `each read waits for a round of its own with the voters`() throws {
        let cluster = try cluster(2, inSync: 2)
        #expect(read(cluster, at: 1) == ["voters", "= a"])
        #expect(Set(read(cluster, at: 1, hasQuorum: false)) == ["voters"])
    }

    @Test func `a write that arrives after the round began needs another round`() throws {
        let cluster = try cluster(2, inSync: 2)
        let steps = read(cluster, at: 1) {
            cluster.request(0, .set, key, "b")
            #expect(throws: Never.self) { try cluster.run() }
        }
        #expect(steps == ["voters", "voters", "= b"])
    }

    @Test func `a lookup is pending only once the voters have confirmed its round`() throws {
        let cluster = try cluster(2, inSync: 2, hasDisks: true)
        cluster.demote(1, [key])
        #expect(read(cluster, at: 1) == ["voters", "= pending"])
        #expect(cluster.withRecord(1, key) { read(cluster, at: 1) } == ["voters", "= a"])
    }

    @Test func `a replica without a lease does not answer`() throws {
        let cluster = try cluster(2, inSync: 2)
        cluster.leaseUntil = cluster.now.instant
        #expect(read(cluster, at: 1) == ["= unavailable"])
    }

    @Test func `of two replicas the one with the older version answers`() throws {
        let cluster = try cluster(3, inSync: 3)
        cluster.request(0, .set, key, "b")
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        #expect(read(cluster, at: 1) == ["node 2", "voters", "= a"])
        #expect(read(cluster, at: 2) == ["node 1", "node 2", "voters", "= a"])
    }

    @Test(arguments: [RequestFrame.Verb.delete, .flush])
    func `a removal that only one of two replicas has is not shown`(verb: RequestFrame.Verb) throws {
        let cluster = try cluster(3, inSync: 3)
        cluster.request(0, verb, key)
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        #expect(read(cluster, at: 1) == ["node 2", "voters", "= a"])
        try cluster.run()
        #expect(read(cluster, at: 1) == ["node 2", "voters", "= "])
    }

    @Test(arguments: [false, true])
    func `a write that a joining replica may lack is not shown`(isOff: Bool) throws {
        let cluster = try cluster(3, inSync: 2, rules: isOff ? .without(\.failoverReadsSkipTentative) : .all)
        cluster.want([0, 1, 2])
        // Run until the primary has proposed the new replica. The log may add it at any later time.
        for _ in 0..<10 where cluster.look(0, { $0.proposal(of: cluster.slice) }) == nil {
            for node in 0..<3 { cluster.advance(node) }
            var allowance = 1
            cluster.change(2) { $0.pullParts(allowance: &allowance, &$1) }
            try cluster.run()
            cluster.pass(10)
        }
        try #require(cluster.look(0) { $0.proposal(of: cluster.slice)?.kind } == .add)
        cluster.request(0, .set, key, "b")
        for entry in cluster.take(to: 1) { try cluster.deliver(entry) }
        #expect(read(cluster, at: 1).last == (isOff ? "= b" : "= unavailable"))
    }
}
