import ClusterCore

// Scenarios of cluster identity, recovery, clocks and upgrades.

extension Scenario {
    /// Service returns within 5 s of a fault's end, or within 15 s if a sync takes 2 s.
    private static let served = Step.awaitService(5000)
    private static let servedWithSlowDisks = Step.awaitService(15_000)
    private static let settled = Step.settle(60_000)
    private static let yearMilliseconds: Int64 = 365 * 86_400_000

    /// Joins groups of steps, and gives n1 the lowest id, so that it founds the log and leads first.
    private init(
        _ name: String,
        nodes: Int,
        with change: (inout Scenario) -> Void = { _ in },
        steps groups: [Step]...
    ) {
        self.init(name, nodes: nodes, groups.flatMap { $0 })
        hasOrderedIDs = true
        change(&self)
    }

    private static func drained(_ index: Int) -> [Step] { [.drain(index), .awaitEnd(index, 60_000), settled] }

    private static func restarted(_ indices: [Int]) -> [Step] {
        indices.map(Step.crash) + [.run(100)] + indices.map(Step.start)
    }

    private static func stopped(_ indices: [Int]) -> [Step] {
        indices.map(Step.stop) + indices.map { .awaitEnd($0, 8000) }
    }

    /// Restarts these nodes one after the other with that program.
    private static func rolled(_ indices: [Int], to program: ClusterVersion) -> [Step] {
        indices.flatMap { index -> [Step] in
            [.stop(index), .awaitEnd(index, 20_000), .install(index, program), .start(index), settled]
        }
    }

    static let recoveries: [Scenario] = identities + lostQuorums + disksAndClocks + pauses + upgrades

    private static let identities: [Scenario] = [
        Scenario(
            "the only seed is wiped",
            nodes: 3,
            with: { $0.seedCount = 1 },
            steps: [.wipe(0), .run(1000), .start(0), served, .moveClients([]), .run(1000)]
        ),
        Scenario(
            "two seeds without a vote restart while cut off",
            nodes: 7,
            steps: drained(0) + drained(1),
            [.wipe(0), .wipe(1), .start(0), .start(1), settled],
            [.partition([0, 1], [2, 3, 4, 5, 6])] + restarted([0, 1]),
            [.run(4000), .expectNoLease(0), .expectNoLease(1), .heal, served]
        ),
        Scenario(
            "restart after two of three seeds were drained",
            nodes: 5,
            steps: drained(0) + drained(1),
            restarted([2, 3, 4]) + [served]
        ),
        // The first wait makes the cluster older by more than the skew of the wall clocks.
        Scenario(
            "a wiped seed that is cut off founds a second cluster and rejoins",
            nodes: 3,
            with: { $0.seedCount = 1 },
            steps: [.run(8000), .allowSecondCluster, .partition([0], [1, 2]), .wipe(0), .start(0), .run(2500)],
            [.moveClients([]), .run(1000), .heal, .settle(20_000), .run(1000)]
        ),
        Scenario(
            "a restore forks the log",
            nodes: 3,
            steps: [.backUp(1), .backUp(2)] + rolled([0, 1, 2], to: .newest),
            [.moveClients([]), .run(500), .pause(0), .restore(1), .restore(2), .start(1), .start(2), .run(4000)],
            [.resume(0), served, .run(2000)]
        ),
        Scenario(
            "all directories are restored",
            nodes: 3,
            steps: [.backUp(0), .backUp(1), .backUp(2)] + restarted([1]),
            [settled, .restore(0), .restore(1), .restore(2), .startAll, served]
        ),
        Scenario("all directories are wiped", nodes: 3, steps: [.wipe(0), .wipe(1), .wipe(2), .startAll, served]),
        Scenario(
            "a clone joins as a new node",
            nodes: 3,
            steps: [.beginStrict, .clone(1), .run(1000), served, settled, .endStrict]
        ),
        Scenario(
            "clones of all nodes stay apart",
            nodes: 3,
            steps: [.beginStrict, .cloneApart([0, 1, 2]), .run(5000), served, .removeClones, .endStrict]
        ),
        Scenario(
            "a directory from before a start a year ahead",
            nodes: 3,
            steps: [.backUp(2), .setClock(2, yearMilliseconds)] + restarted([2]),
            [served, settled, .restore(2), .setClock(2, 0), .start(2), .run(100), served]
        ),
        Scenario(
            "a new node at a dead member's address",
            nodes: 4,
            steps: [.crash(3), .run(1000), .replaceMachine(3), .start(3), served, .keepLeases(4000)]
        ),
        Scenario(
            "a split pair has one side that serves",
            nodes: 2,
            with: { $0.partition = .auto },
            steps: [.moveClients([]), .run(200), .partition([0], [1]), .run(6000), .expectNoLease(1), .heal, served]
        ),
        Scenario(
            "two of three seeds are wiped while cut off",
            nodes: 5,
            steps: [.wipe(0), .run(3000), .wipe(1), .run(3000), .partition([0, 1], [2, 3, 4]), .start(0), .start(1)],
            [.run(4000), .expectNoLease(0), .expectNoLease(1), .heal, served]
        ),
        splitPair(writingAt: 0),
        splitPair(writingAt: 1),
    ]

    private static func splitPair(writingAt index: Int) -> Scenario {
        Scenario(
            "a split pair in which only n\(index + 1) takes writes",
            nodes: 2,
            with: { $0.partition = .available },
            steps: [.moveClients([index]), .run(200), .partition([0], [1]), .run(6000), .heal, .settle(20_000)],
            [.expectContinued(index), .moveClients([])]
        )
    }

    private static let lostQuorums: [Scenario] = [
        Scenario(
            "four of seven stop at once",
            nodes: 7,
            steps: (0..<4).map(Step.stop),
            (0..<4).map { Step.awaitEnd($0, 5000) } + [served]
        ),
        Scenario("two of three stop at once", nodes: 3, steps: stopped([1, 2]) + [served, .run(4000), .startAll]),
        Scenario("three shrink to one", nodes: 3, steps: stopped([0]) + stopped([1]) + [served, .keepLeases(1000)]),
        Scenario("four of five stop at once", nodes: 5, steps: stopped([0, 1, 2, 4]) + [served, .keepLeases(1000)]),
        Scenario(
            "the others wait for the remaining voter",
            nodes: 3,
            steps: stopped([1, 2]) + stopped([0]),
            [.start(1), .start(2), .run(6000), .expectNoLease(1), .expectNoLease(2), .start(0), served]
        ),
        Scenario(
            "all stop within seconds, and any two start",
            nodes: 3,
            steps: stopped([2]) + [.stop(1), .run(2000)] + stopped([0]),
            [.awaitEnd(1, 20_000), .start(1), .start(2), .awaitService(10_000)]
        ),
        Scenario("two of five are killed", nodes: 5, steps: [.crash(1), .crash(3), served]),
        Scenario(
            "restarts after the founder was drained",
            nodes: 5,
            steps: drained(0),
            (1..<5).flatMap { restarted([$0]) + [served, settled] }
        ),
        // The voters shrink to one while the new node joins, and it may be following the one that is removed.
        Scenario(
            "a rolling restart without directories",
            nodes: 3,
            steps: (0..<3).flatMap { index -> [Step] in
                [
                    .stop(index), .awaitEnd(index, 20_000), .wipe(index), .start(index), served, .keepLeases(2500),
                    settled,
                ]
            }
        ),
        Scenario("two of three are wiped", nodes: 3, steps: [.wipe(1), .wipe(2), .run(1000), .startAll, served]),
        Scenario(
            "two of three are wiped while the third is paused",
            nodes: 3,
            steps: [.pause(0), .wipe(1), .wipe(2), .run(1000), .startAll, .run(3000), .resume(0), served, .run(2000)]
        ),
        Scenario(
            "a recovery waits for a silent member",
            nodes: 5,
            steps: [.pause(0), .wipe(2), .wipe(3), .wipe(4), .startAll, .run(5000), .expectNoLease(1)],
            [.resume(0), served]
        ),
        Scenario(
            "a write whose only copy is lost is not repeated",
            nodes: 3,
            with: {
                $0.replicas = 0
                $0.clients = 40
                $0.load.registerKeys = 12
            },
            steps: [.cut(from: 0, to: 1), .run(200)] + restarted([0]),
            [.run(1000), .heal, served, .run(1000)]
        ),
    ]

    private static let disksAndClocks: [Scenario] = [
        Scenario(
            "elections with syncs of 200 ms",
            nodes: 3,
            steps: [.slowDisk(200, [0, 1, 2]), .crash(0), served, .start(0), settled],
            restarted([0, 1, 2]) + [served]
        ),
        Scenario(
            "the leader is killed with syncs of 2 s",
            nodes: 3,
            steps: [.slowDisk(2000, [0, 1, 2]), .crash(0), servedWithSlowDisks]
        ),
        Scenario(
            "all restart with syncs of 2 s",
            nodes: 3,
            steps: [.slowDisk(2000, [0, 1, 2])] + restarted([0, 1, 2]) + [servedWithSlowDisks]
        ),
        // The last wait outlasts the tolerance for skewed clocks, after which the flush must have happened.
        Scenario(
            "wall clocks jump before a delayed flush",
            nodes: 3,
            with: {
                $0.load.isVaried = true
                $0.load.registerKeys = 2000
            },
            steps: [.setClock(0, 3_600_000), .run(1000), .setClock(0, 0), .setClock(1, yearMilliseconds), .run(1000)],
            [.setClock(1, 0), served, .flushLater(2), .run(15_000)]
        ),
        Scenario(
            "a paused virtual machine",
            nodes: 3,
            steps: [.freeze(1), .run(3000), .resume(1), .run(100), served, .run(1000)]
        ),
        Scenario(
            "a slewed clock in a partition",
            nodes: 3,
            steps: [.slewClock(1, -MachineClock.slewThousandthsMax), .run(1000), .partition([1], [0, 2]), .run(2000)],
            [.heal, served]
        ),
    ]

    /// Pauses each of these nodes for 1 s, each one `skew` milliseconds after the one before it. No node may be fenced.
    private static func paused(_ indices: [Int], skew: UInt64 = 0) -> [Step] {
        let gap: [Step] = skew > 0 ? [.run(skew)] : []
        var steps = indices.flatMap { [Step.pause($0)] + gap }
        steps.append(.run(1000 - skew * UInt64(indices.count)))
        steps += indices.flatMap { [Step.resume($0)] + gap }
        return steps + [served, .run(1000), .expectFenced([])]
    }

    private static func pausedAlone(_ index: Int, for milliseconds: UInt64, fenced: [Int]) -> [Step] {
        [.pause(index), .run(milliseconds), .resume(index), .run(500), served, settled, .expectFenced(fenced)]
    }

    private static let pauses: [Scenario] = [
        Scenario(
            "all nodes pause",
            nodes: 3,
            steps: paused([0, 1, 2]),
            paused([0, 1, 2], skew: 100),
            paused([2, 1, 0], skew: 200)
        ),
        Scenario("a quorum of voters pauses", nodes: 6, steps: paused([0, 1, 2, 3]), paused([5, 4, 3, 2], skew: 50)),
        Scenario(
            "all nodes are cut off from each other",
            nodes: 3,
            steps: [.partition([0], [1, 2]), .partition([1], [2]), .run(1000), .heal],
            [served, .run(1000), .expectFenced([])]
        ),
        Scenario(
            "a node that stays paused after a common pause is fenced",
            nodes: 3,
            steps: [.pause(0), .pause(1), .pause(2), .run(1000), .resume(1), .resume(2), .run(1000)],
            [.resume(0), .run(500), served, .expectFenced([0])]
        ),
        Scenario(
            "the fence delay changes when all members agree",
            nodes: 3,
            steps: [.setFenceDelay(3000, [0, 1]), .run(1000)] + pausedAlone(2, for: 1500, fenced: [2]),
            [.setFenceDelay(3000, [2]), .run(1000)] + pausedAlone(0, for: 1500, fenced: [2]),
            pausedAlone(1, for: 4000, fenced: [1, 2])
        ),
    ]

    private static let upgrades: [Scenario] = [
        Scenario(
            "upgrade, rollback, upgrade and finalization",
            nodes: 3,
            with: { $0.program = .oldest },
            steps: [.beginStrict] + rolled([0, 1, 2], to: .newest),
            [.awaitVersion(.oldest, 0)] + rolled([0, 1, 2], to: .oldest),
            rolled([0, 1, 2], to: .newest),
            [.run(500), .finalize(at: 1), .awaitVersion(.newest, 5000), .run(1000), .endStrict]
        ),
        Scenario(
            "a held upgrade finalizes when it is resumed",
            nodes: 3,
            with: {
                $0.program = .oldest
                $0.finalizeDelayMilliseconds = 1000
            },
            steps: [.beginStrict] + rolled([0], to: .newest),
            [.holdUpgrade(at: 0)] + rolled([1, 2], to: .newest),
            [.run(3000), .awaitVersion(.oldest, 0), .resumeUpgrade(at: 2), .awaitVersion(.newest, 5000), .endStrict]
        ),
        Scenario(
            "settings change while an upgrade is pending",
            nodes: 3,
            with: { $0.program = .oldest },
            steps: [.beginStrict] + rolled([0, 1, 2], to: .newest),
            [.setReplicas(2, [0, 1, 2]), .awaitReplicas(2, 5000), .run(200), settled, .awaitVersion(.oldest, 0)],
            rolled([0], to: .oldest) + rolled([0], to: .newest),
            [.run(500), .finalize(at: 1), .awaitVersion(.newest, 5000), .awaitReplicas(2, 0), .endStrict]
        ),
        Scenario(
            "the old program is refused after finalization",
            nodes: 3,
            steps: [.crash(2), .install(2, .oldest), .start(2), .awaitEnd(2, 0), .wipe(2), .start(2), .run(3000)],
            [.expectNoLease(2), .crash(2), .install(2, .newest), .start(2), served]
        ),
        Scenario(
            "replicas change from one to two and back",
            nodes: 4,
            steps: [.beginStrict, .setReplicas(2, [0]), .run(1000), .awaitReplicas(1, 0), .setReplicas(2, [1, 2, 3])],
            [.awaitReplicas(2, 5000), .run(200), settled, .setReplicas(1, [0, 1, 2, 3]), .awaitReplicas(1, 5000)],
            [.run(200), settled, .endStrict]
        ),
    ]
}
