import ClusterCore

// Scenarios of hot restarts and saved stores.

extension Scenario {
    private static let settled = Step.settle(60_000)

    private static func restarted(_ indices: [Int]) -> [Step] {
        indices.flatMap { [Step.restart($0), .awaitSuccessor($0, 20_000), settled, .run(200)] }
    }

    private static func strict(_ steps: [Step]) -> [Step] { [.beginStrict] + steps + [.endStrict] }

    /// Kills a node at ever later moments of its restart, from the handoff to the resync.
    private static func killed(_ index: Int) -> [Step] {
        [1, 10, 20, 35, 50, 70, 100, 150, 250].flatMap { (delay: UInt64) -> [Step] in
            [.restart(index), .run(delay), .crash(index), .run(100), .start(index), settled]
        }
    }

    private static func stopped(_ indices: [Int]) -> [Step] {
        [.saveOnStop] + indices.map(Step.stop) + indices.map { .awaitEnd($0, 20_000) } + [.run(500)]
    }

    static let restarts: [Scenario] = [
        Scenario("hot restarts", nodes: 3, workers: 2, strict(restarted([0, 1, 2, 0]))),
        Scenario("hot restarts of a pair", nodes: 2, strict(restarted([0, 1, 0]))),
        Scenario("hot restarts with a witness", nodes: 3, hasWitness: true, strict(restarted([2, 0]))),
        Scenario("hot restarts without replicas", nodes: 3, replicas: 0, strict(restarted([0, 1, 2]))),
        Scenario("hot restarts of one node", nodes: 1, replicas: 0, strict(restarted([0, 0, 0]))),
        Scenario(
            "writes with noreply in hot restarts",
            nodes: 3,
            [.visit(20)] + (0..<3).flatMap { [Step.restart($0), .visit(1000), settled] } + [.checkVisits]
        ),
        Scenario("a kill at every step of a hot restart", nodes: 3, killed(1)),
        Scenario("a kill at every step of the only node's hot restart", nodes: 1, replicas: 0, killed(0)),
        Scenario(
            "a crash after a hot restart",
            nodes: 3,
            restarted([0]) + [.crash(1), .run(2000), .start(1), settled] + restarted([1]) + [.crash(2), .run(2000)]
        ),
        Scenario("all nodes save and stop", nodes: 3, stopped([0, 1, 2]) + [.startAll, settled]),
        Scenario(
            "the last saved store comes late",
            nodes: 3,
            stopped([0, 1, 2]) + [.start(0), .start(1), .run(3000), .start(2), settled]
        ),
        Scenario(
            "a pair's saved stores start apart",
            nodes: 2,
            partition: .available,
            stopped([0, 1]) + [.start(0), .run(4000), .start(1), settled]
        ),
        Scenario(
            "a saved store outlasts a start that finds no cluster",
            nodes: 3,
            replicas: 0,
            stopped([0, 1, 2]) + [.start(0), .run(1000), .stop(0), .awaitEnd(0, 20_000), .startAll, settled]
        ),
        Scenario(
            "a stop at every step of a start from a saved store",
            nodes: 3,
            [1, 3, 6, 10, 20, 40].flatMap { (delay: UInt64) -> [Step] in
                stopped([1]) + [.start(1), .run(delay)] + stopped([1]) + [.start(1), settled]
            }
        ),
        Scenario("a saved store is missing", nodes: 3, stopped([0, 1, 2]) + [.loseSavedStore(1), .startAll, settled]),
        Scenario("a saved store falls behind", nodes: 3, stopped([0]) + [.flushAll, .run(2000), .start(0), settled]),
    ]
}
