import ClusterCore
import TestSupport
import Testing

@testable import SliceTable

@Suite struct `Every interleaving` {
    typealias Budget = SliceWorld.Budget

    /// Budgets for faults and writes. Reordering, lagging log readers and lease expiry are always possible.
    private static let small: [Budget] = [
        Budget(writes: 2, crashes: 1, drops: 1),
        Budget(writes: 1, crashes: 2, drops: 0),
        Budget(writes: 1, falseEnds: 1, drops: 1),
        Budget(writes: 1, crashes: 1, falseEnds: 1, drops: 0),
        Budget(writes: 1, falseEnds: 1, returns: 1, drops: 0, adds: 1),
        Budget(writes: 1, crashes: 1, returns: 1, drops: 0, adds: 1),
        Budget(writes: 1, drops: 1, transfers: 1, lostWords: 1),
        Budget(writes: 1, drops: 1, adds: 1, doubles: 1),
        Budget(writes: 1, crashes: 1, drops: 1, failoverReads: 1),
        Budget(writes: 1, falseEnds: 1, drops: 1, failoverReads: 1),
        Budget(writes: 1, drops: 0, transfers: 1, failoverReads: 1),
    ]

    /// Each of these reaches a few hundred thousand worlds.
    private static let large: [Budget] = [
        Budget(writes: 1, crashes: 1, drops: 1, transfers: 1),
        Budget(writes: 0, crashes: 1, falseEnds: 1, drops: 0, transfers: 1),
        Budget(writes: 1, crashes: 1, returns: 1, drops: 1, adds: 1),
        Budget(writes: 1, drops: 1, transfers: 2),
    ]

    private static var isOptimized: Bool {
        var result = true
        assert({ result = false }() == ())
        return result
    }

    @Test(.slow, arguments: isOptimized ? small + large : small)
    func `no answer is old, one node serves, and the slice can always be served again`(budget: Budget) {
        var search = SliceSearch()
        let result = search.run(budget)
        #expect(result.harm == nil, "\(result.way.joined(separator: "\n"))")
        print("\(result.worlds) worlds: \(budget)")
    }

    @Test(
        .slow,
        arguments: [
            (SliceRules.without(\.resyncsBeforeServing), 3, Budget(writes: 1, crashes: 2, drops: 0)),
            (.without(\.awaitsRecordedDrop), 2, Budget(writes: 1, crashes: 1, drops: 1)),
            (.without(\.awaitsProposedReplica), 1, Budget(writes: 1, crashes: 1, drops: 0, adds: 1)),
            (.without(\.decidesBeforeRelease), 2, Budget(writes: 0, drops: 1, transfers: 1)),
            (.without(\.returnsToPrevious), 3, Budget(writes: 0, falseEnds: 1, drops: 1, transfers: 1)),
            (.without(\.checksRevision), 2, Budget(writes: 0, drops: 1, transfers: 1, doubles: 1)),
            (.without(\.awaitsExpiredLeases), 2, Budget(writes: 0, falseEnds: 1, drops: 0)),
            (.without(\.clearsAtEmptyStart), 2, Budget(writes: 1, crashes: 1, drops: 1)),
            (.without(\.ignoresOldStreams), 2, Budget(writes: 1, falseEnds: 1, drops: 1)),
            (.without(\.ignoresEarlierPrimaries), 3, Budget(writes: 1, crashes: 1, falseEnds: 1, drops: 0)),
        ]
    )
    func `without a rule there is harm`(rule: SliceRules, ownerCount: Int, budget: Budget) throws {
        var search = SliceSearch(rules: rule)
        let result = search.run(budget, ownerCount: ownerCount)
        let harm = try #require(result.harm)
        print((["without \(rule.name):"] + result.way).joined(separator: "\n  "), "\n  => \(harm)")
        // With the rule switched on, the same search must find no violation.
        if !Self.isOptimized { return }
        search = SliceSearch()
        #expect(search.run(budget, ownerCount: ownerCount).harm == nil)
    }

    @Test(
        .slow,
        arguments: [(ReplyRules.without(\.showsOnlyAcknowledged), 2), (.without(\.onlySoleReplicaReplies), 3)]
    )
    func `a reply needs each of its rules`(rules: ReplyRules, ownerCount: Int) {
        let budget = Budget(writes: 1, crashes: 1, drops: 0)
        var search = SliceSearch(replyRules: rules)
        #expect(search.run(budget, ownerCount: ownerCount).harm != nil)
        search = SliceSearch()
        #expect(search.run(budget, ownerCount: ownerCount).harm == nil)
    }

    @Test(
        .slow,
        arguments: [
            (ReplicationRules.without(\.failoverReadsNeedQuorum), 2, Budget(writes: 1, drops: 1, failoverReads: 1)),
            (.without(\.failoverReadsCompareReplicas), 3, Budget(writes: 1, crashes: 1, drops: 0, failoverReads: 1)),
            (
                .without(\.failoverReadsSkipTentative), 2,
                Budget(writes: 1, crashes: 1, drops: 0, adds: 1, failoverReads: 1)
            ),
        ]
    )
    func `a read during a failover needs each of its rules`(rules: ReplicationRules, ownerCount: Int, budget: Budget) {
        var search = SliceSearch(readRules: rules)
        #expect(search.run(budget, ownerCount: ownerCount).harm?.hasPrefix("a client reads") == true)
        search = SliceSearch()
        let result = search.run(budget, ownerCount: ownerCount)
        #expect(result.harm == nil, "\(result.way.joined(separator: "\n"))")
    }
}

extension SliceRules {
    /// The rules that are off.
    fileprivate var name: String {
        Mirror(reflecting: self).children.filter { $0.value as? Bool == false }.compactMap(\.label).joined()
    }
}
