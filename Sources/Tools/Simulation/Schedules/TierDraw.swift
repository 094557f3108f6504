import ClusterCore

/// Gives two random schedules in five the disk tier, and half of those faults of their disks.
///
/// It has a random stream of its own and only adds steps, so the other faults of a seed are the same with and without it.
struct TierDraw {
    private typealias Steps = [Scenario.Step]

    private static let settle = Scenario.Step.settle(90_000)

    private var random: Xoshiro256
    private let members: [Int]

    /// - Parameters:
    ///   - members: the members after the last step.
    ///   - overlap: adds other events to the steps of the restart at the end.
    static func apply(
        to scenario: inout Scenario,
        seed: UInt64,
        members: [Int],
        overlap: (inout [Scenario.Step]) -> Void
    ) {
        var draw = TierDraw(random: Xoshiro256(seed: seed ^ 0x7469_6572), members: members)
        guard Int.random(in: 0..<5, using: &draw.random) < 2 else { return }
        draw.drawLoad(&scenario.load, replicas: scenario.replicas)
        let hasFaults = draw.isDrawn(oneIn: 2)
        // Older programs would not read what a newer one has kept.
        if scenario.program == .newest {
            // As is the default with a disk.
            if draw.isDrawn(oneIn: 2) { scenario.steps.insert(.saveOnStop, at: 0) }
            let victim = draw.member()
            var restart = draw.restart(victim, hasFaults: hasFaults)
            overlap(&restart)
            if restart.contains(where: { if case .restoreDisk = $0 { true } else { false } }) {
                draw.insert(into: &scenario, nodesMin: victim + 1) { _ in .backUpDisk(victim) }
            }
            scenario.steps += [.heal, .startAll, settle, .startAll, settle] + restart
        }
        if hasFaults { for _ in 0..<Int.random(in: 1...4, using: &draw.random) { draw.addFault(to: &scenario) } }
    }

    private mutating func isDrawn(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }
    private mutating func member() -> Int { pick(members) }
    private mutating func pick<Value>(_ values: [Value]) -> Value {
        values[Int.random(in: values.indices, using: &random)]
    }

    private mutating func run(_ milliseconds: ClosedRange<UInt64>) -> Scenario.Step {
        .run(UInt64.random(in: milliseconds, using: &random))
    }

    private mutating func drawLoad(_ load: inout Load, replicas: Int) {
        var disk = DiskLoad()
        disk.isMixed = isDrawn(oneIn: 4)
        disk.delayMillisecondsMax = pick([1, 20])
        // Values that no region holds are evicted, which excuses misses.
        if !isDrawn(oneIn: 4) { load.largeOneIn = 0 }
        if isDrawn(oneIn: 4) { load.collidingPairs = 4 }
        // A request that needs the disk takes longer to simulate.
        load.pauseMillisecondsMax = max(load.pauseMillisecondsMax, 60)
        // What one node has of all keys.
        let share = (owners: min(replicas + 1, members.count), nodes: members.count)
        if isDrawn(oneIn: 4) {
            (load.hasLightNodes, load.largeOneIn, load.memoryBytes) = (false, 0, 2 << 20)
            (load.valueBytesMax, load.registerKeys) = (24_000, 400 * share.nodes / share.owners)
            load.pauseMillisecondsMax = 60
        } else {
            // A write that was returned for a promotion must find its item in memory.
            disk.demotesAfterMilliseconds = pick([150, 300, 600])
            if !load.hasLightNodes { load.valueBytesMax = load.registerKeys < 100 ? 4000 : 1000 }
        }
        disk.regionBytes = load.valueBytesMax > 4000 ? 128 << 10 : pick([16 << 10, 32 << 10])
        disk.bufferBytes = pick([2, 4]) * disk.regionBytes
        // Some files are too small, and the others are mostly free.
        let liveBytes = load.registerKeys * (load.valueBytesMax / 2 + 64) * share.owners / share.nodes
        disk.regionCount =
            isDrawn(oneIn: 5) ? 8 : 16 + (disk.demotesAfterMilliseconds == nil ? 2 : 4) * liveBytes / disk.regionBytes
        if isDrawn(oneIn: 4) { disk.bytesPerSecond = 20_000_000 }
        load.disk = disk
    }

    /// One restart that keeps or recovers the disk's items, in a settled cluster.
    private mutating func restart(_ victim: Int, hasFaults: Bool) -> Steps {
        let other = pick(members.filter { $0 != victim })
        let replaced: Steps = hasFaults ? pick([[], [.restoreDisk(victim)], [.copyDisk(from: other, to: victim)]]) : []
        switch Int.random(in: 0..<5, using: &random) {
        case 0: return [.restart(victim), run(300...1000), .startAll, Self.settle]
        case 1: return [.restart(victim), run(1...250), .crash(victim), run(10...500), .start(victim), Self.settle]
        case 2:
            return [.saveOnStop, .stop(victim), .awaitEnd(victim, 30_000)] + replaced + [
                run(10...500), .start(victim), Self.settle,
            ]
        default:
            // The second crash makes the node the primary of what it has recovered.
            return [pick([.crash(victim), .powerLoss(victim)])] + replaced + [
                run(10...1000), .start(victim), Self.settle,
            ]
                + [.crash(other), run(1000...2000)]
        }
    }

    /// The fault overlaps the steps that follow it.
    private mutating func addFault(to scenario: inout Scenario) {
        let (fault, victim, isEverywhere) = (pick(DiskFault.allCases), member(), isDrawn(oneIn: 3))
        let range: ClosedRange<UInt64> = pick([50...900, 50...900, 900...4000, 900...4000, 4000...7000])
        let milliseconds = UInt64.random(in: range, using: &random)
        insert(into: &scenario, nodesMin: victim + 1) { count in
            .breakDisk(fault, milliseconds, isEverywhere ? Array(0..<count) : [victim])
        }
    }

    /// Puts a step at a random place by which so many machines exist. It gets their number.
    private mutating func insert(into scenario: inout Scenario, nodesMin: Int, _ step: (Int) -> Scenario.Step) {
        var counts = [scenario.nodes]
        for step in scenario.steps { counts.append(counts[counts.count - 1] + step.addedNodeCount) }
        let place = pick(counts.indices.filter { counts[$0] >= nodesMin })
        scenario.steps.insert(step(counts[place]), at: place)
    }
}
