import ClusterCore
import Testing

@testable import CacheNode

/// Runs steps such as `a?` (client a gets), `a=` (sets), `a+` (adds), `a-` (deletes) and `a!` (flushes), 20 ms apart.
private func run(_ steps: String, on rig: CacheAsideRig, key: String = "u:1") -> [String] {
    let clients = (0..<3).map { _ in rig.client() }
    let requests: [Character?: String] = [
        "?": "get \(key)", "=": "set \(key) 0 0 1\r\nx", "+": "add \(key) 0 0 1\r\nx", "-": "delete \(key)",
        "!": "flush_all",
    ]
    return steps.split(separator: " ").map { step in
        rig.pass(20)
        let client = clients[step.first == "a" ? 0 : step.first == "b" ? 1 : 2]
        return rig.ask(client, requests[step.last, default: ""] + "\r\n")
    }
}

private func makeRig(_ route: CacheAsideRoute, _ settings: CacheAsideSettings) -> CacheAsideRig {
    CacheAsideRig(route, settings)
}

extension CacheAsideRig {
    /// The counts for `*` once the window is over.
    fileprivate func observed() throws -> ObservedCounts {
        var end = node.now
        end.instant = end.instant.advanced(byMilliseconds: CacheAsideSettings().windowMilliseconds)
        var turn = Turn(Context(now: end, leaseUntil: .distantFuture))
        node.shards.withEach { $0.features.advance(&$0.core, &turn) }
        return try #require(node.shards.observedCounts()["*"])
    }
}

@Suite struct RefillObserverTests {
    private static let all = CacheAsideSettings(observed: ["*"])
    /// Steps, and their refills, stale sets, duplicate queries, unrefilled misses and busy refills.
    static let cases: [(steps: String, counts: [UInt64])] = [
        ("a? a= b- a? a=", [2, 0, 0, 0, 0]),
        ("a? b- a= b?", [1, 1, 0, 0, 0]),
        ("a? b! a= b?", [1, 1, 0, 0, 0]),
        ("a? b- b- a=", [1, 1, 0, 0, 1]),
        ("a? b? c? b= a= c+", [3, 0, 2, 0, 0]),
        ("a? b- c? c=", [1, 0, 0, 1, 0]),
        ("a? b- c? a=", [1, 1, 0, 1, 0]),
        // A refused add stores nothing stale.
        ("a? b- c? c+ a+", [2, 0, 0, 0, 0]),
        // Updates by set.
        ("a? b= a=", [1, 1, 0, 0, 0]),
        ("a? a= b= a=", [1, 0, 0, 0, 0]),
        // Pools, a shared connection, and a client that looks twice.
        ("a? b- c=", [1, 1, 0, 0, 0]),
        ("a? b? c= b=", [2, 0, 1, 0, 0]),
        ("a? a- a? a= a=", [2, 1, 0, 0, 0]),
        ("a? a? a= b- a? a? a=", [2, 0, 0, 0, 0]),
    ]

    @Test(arguments: CacheAsideRoute.allCases)
    func `races are counted, and no reply changes`(route: CacheAsideRoute) throws {
        let (rig, plain) = (makeRig(route, Self.all), makeRig(route, CacheAsideSettings()))
        var before: [UInt64] = [0, 0, 0, 0, 0]
        for (number, (steps, expected)) in Self.cases.enumerated() {
            #expect(run(steps, on: rig, key: "u:\(number)") == run(steps, on: plain, key: "u:\(number)"))
            let seen = try rig.observed()
            let sums = [
                seen.refillTimes.count, seen.staleSets, seen.duplicateQueries, seen.unrefilledMisses, seen.busyRefills,
            ]
            let counts = zip(sums, exchange(&before, with: sums)).map { $0 - $1 }
            #expect(counts == expected, "\(steps)")
        }
    }

    @Test func `a refill is timed from the miss of its own connection`() throws {
        let rig = makeRig(.primary, Self.all)
        _ = run("a? b? a=", on: rig)
        #expect(try rig.observed().refillTimes.nanoseconds == 40_000_000)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `only a connection's two sets with different lifetimes are an early refresh`(route: CacheAsideRoute) throws {
        let rig = makeRig(route, Self.all)
        let (first, second) = (rig.client(), rig.client())
        func set(_ client: TestClient, _ key: String, _ seconds: Int) {
            rig.ask(client, "set \(key) 0 \(seconds) 1\r\nx\r\n")
        }
        for key in ["session", "shared", "slow", "teasers"] { set(first, key, 20) }
        set(first, "session", 20)
        set(second, "shared", 300)
        set(first, "teasers", 300)
        rig.pass(Self.all.windowMilliseconds)
        set(first, "slow", 300)
        #expect(try rig.observed().earlyRefreshes == 1)
    }

    @Test func `protected keys and exceptions are not observed`() throws {
        let rig = makeRig(.primary, CacheAsideSettings(prefixes: ["u:"], exceptions: ["s:"], observed: ["*"]))
        for key in ["u:1", "s:1", "other"] { _ = run("a? b- a=", on: rig, key: key) }
        let seen = try rig.observed()
        #expect(seen.misses == 1 && seen.staleSets == 1 && rig.counts.staleSets == 1)
    }

    @Test func `a full table drops its oldest misses and goes on counting`() throws {
        let rig = makeRig(.primary, Self.all)
        let bulk = rig.client()
        for batch in 0..<200 { rig.ask(bulk, "get" + (0..<100).map { " k\(batch):\($0)" }.joined() + "\r\n") }
        _ = run("a? b- a=", on: rig)
        let seen = try rig.observed()
        #expect(seen.droppedMisses > 0 && seen.staleSets == 1)
        #expect(seen.droppedMisses + seen.unrefilledMisses == 20_000)
    }
}
