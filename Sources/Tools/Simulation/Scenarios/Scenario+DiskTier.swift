import ClusterCore

// Scenarios of the disk tier.

extension Scenario {
    private static let settled = Step.settle(60_000)

    /// Twelve clients on few keys, whose items go to small disks soon after each write.
    private static func onDisk(
        _ name: String,
        _ steps: [Step],
        with change: (inout Scenario) -> Void = { _ in }
    ) -> Scenario {
        var scenario = Scenario(name, nodes: 3, workers: 2, steps)
        (scenario.clients, scenario.load.readers, scenario.load.isVaried) = (12, 4, true)
        (scenario.load.valueBytesMax, scenario.load.disk) = (600, DiskLoad())
        scenario.load.disk?.demotesAfterMilliseconds = 100
        change(&scenario)
        return scenario
    }

    /// Nodes with 2 MiB of memory, which bursts fill several times over, and disks of 32 MiB.
    private static func beyondMemory(
        _ name: String,
        _ steps: [Step],
        with change: (inout Scenario) -> Void = { _ in }
    ) -> Scenario {
        var (scenario, disk) = (Scenario(name, nodes: 3, steps), DiskLoad())
        (disk.regionCount, disk.regionBytes, disk.bufferBytes) = (128, 256 << 10, 512 << 10)
        (scenario.clients, scenario.load.memoryBytes, scenario.load.disk) = (4, 2 << 20, disk)
        change(&scenario)
        return scenario
    }

    private static func saved(_ indices: [Int]) -> [Step] {
        [.saveOnStop] + indices.map(Step.stop) + indices.map { .awaitEnd($0, 20_000) }
    }

    private static let plannedChanges: [Step] =
        [.beginStrict, .flushAll, .run(300), .restart(1), .awaitSuccessor(1, 20_000), settled]
        + [.stop(2), .awaitEnd(2, 20_000), .start(2), settled, .endStrict]

    static let diskTier: [Scenario] = [
        onDisk("slow disk reads through gateways", plannedChanges + [.pause(0), .run(1500)]) {
            $0.gateways = 2
            $0.load.disk?.delayMillisecondsMax = 30
        },
        onDisk("disk reads that miss their deadlines", [.flushAll, .run(1000), .partition([0], [1, 2]), .run(2000)]) {
            ($0.gateways, $0.reads, $0.load.bufferBytes) = (2, .nearest, 32 << 10)
            ($0.load.registerKeys, $0.load.isVaried) = (24, false)
            $0.load.disk?.delayMillisecondsMax = 800
        },
        onDisk("disk reads at replicas", plannedChanges + [.crash(0), .run(1500)]) {
            ($0.gateways, $0.reads, $0.zones) = (2, .nearest, 2)
            $0.load.disk?.delayMillisecondsMax = 10
        },
        onDisk(
            "nodes with and without a disk",
            plannedChanges + [
                .addNode, settled, .crash(0), .run(1500), .start(0), settled, .drain(2), .awaitEnd(2, 60_000),
            ]
        ) { $0.load.disk?.isMixed = true },
        onDisk(
            "every fault of a disk",
            DiskFault.allCases.enumerated().flatMap { number, fault -> [Step] in
                [.breakDisk(fault, 1200, [0, 1]), .run(1000), .powerLoss(number % 3), .run(100), .startAll, settled]
            }
        ),
        onDisk(
            "old and foreign disk files",
            [
                .backUpDisk(0), .run(1000), .restoreDisk(0), .start(0), settled, .copyDisk(from: 0, to: 1), .start(1),
                settled,
            ]
                + saved([0]) + [.restoreDisk(0), .start(0), settled]
                + saved([1]) + [.copyDisk(from: 2, to: 1), .start(1), settled, .crash(2), .run(1500)]
        ),
        onDisk(
            "the disk tier goes through an upgrade",
            (0..<3).flatMap { [Step.crash($0), .install($0, .newest), .start($0), settled] }
                + [
                    .run(500), .finalize(at: 0), .awaitVersion(.newest, 5000), .run(500), .crash(1), .run(100),
                    .start(1),
                ]
        ) { $0.program = .oldest },
        // Each of 16 workers has these buffers by default. They hold about 450 waiting reads.
        onDisk(
            "multi-gets of items on disk through a gateway",
            [.burst(2400, valueBytes: 1000), .run(500), .readBursts(keysPerGet: 100)]
        ) {
            ($0.nodes, $0.replicas, $0.gateways, $0.clients, $0.load.bufferBytes) = (1, 0, 1, 0, 4 << 20)
            $0.load.disk?.regionBytes = 256 << 10
            $0.load.disk?.bufferBytes = 512 << 10
        },
        // Each read takes less than a quarter of the disk's timeout, and all of them together much longer.
        onDisk(
            "disk reads that queue for long",
            [.burst(4800, valueBytes: 200), .run(500), .readBursts(keysPerGet: 200)]
        ) {
            ($0.nodes, $0.replicas, $0.workers, $0.clients) = (1, 0, 1, 0)
            $0.load.disk?.regionBytes = 256 << 10
            $0.load.disk?.bufferBytes = 512 << 10
            $0.load.disk?.delayMillisecondsMax = 120
        },
        onDisk(
            "stores that were saved in part",
            [.run(300)] + saved([1]) + [.limitSavedStore(1, percent: 60), .flushAll, .run(300), .start(1), settled]
                + saved([0, 1, 2]) + (0..<3).map { Step.limitSavedStore($0, percent: 30 * ($0 + 1)) } + [
                    .startAll, settled,
                ]
        ),
        onDisk(
            "a failing disk is quarantined",
            [.breakDisk(.writeErrors, 6000, [1]), .awaitQuarantine(6000, [1]), .run(2000)]
        ) { $0.clients = 6 },
        onDisk(
            "a slow disk is quarantined once the others are fast",
            [.breakDisk(.slowWrites, 5000, [0, 2]), .breakDisk(.slowWrites, 12_000, [1]), .run(5000)]
                + [.awaitQuarantine(1, []), .awaitQuarantine(7000, [1])]
        ) { $0.clients = 6 },
        onDisk("a stalled disk stops nobody", [.diskRace(.stall), .expectFenced([])]),
        scripted(
            "an item changes while its record is read",
            "nodes=3 clients=0 disk=32 diskAfter=100; diskRace slowRead"
        ),
        scripted(
            "the disk's cleaner meets overwritten records",
            "nodes=1 replicas=0 clients=12 values=1000 disk=16 diskAfter=50; run 500"
        ),
        beyondMemory(
            "a crashed node reuses its disk",
            [.burst(2400, valueBytes: 16_000), .run(500), .powerLoss(1), .run(1000), .start(1), settled]
                + [.expectRecovered(1), .crash(0), .run(2000), .checkBursts]
        ) { $0.load.disk?.regionCount = 192 },
        beyondMemory(
            "one failing disk costs no item",
            [.burst(600, valueBytes: 8000), .breakDisk(.readErrors, 1000, [1]), .breakDisk(.writeErrors, 1000, [1])]
                + [.burst(600, valueBytes: 8000), .checkBursts, .addNode, settled, .crash(1), .run(2000), .checkBursts]
        ),
        beyondMemory("a burst against slow disks", [.burst(1200, valueBytes: 8000), .checkBursts, .expectFenced([])]) {
            $0.gateways = 1
            $0.load.disk?.bytesPerSecond = 2_000_000
        },
        beyondMemory(
            "disks through restarts, a join and a drain",
            [
                .burst(1200, valueBytes: 8000), .beginStrict, .restart(1), .awaitSuccessor(1, 20_000), settled,
                .addNode, settled,
            ]
                + [.drain(0), .awaitEnd(0, 60_000), settled, .endStrict] + saved([1, 2, 3])
                + [.start(1), .start(2), .start(3), settled, .checkBursts]
        ),
        beyondMemory(
            "the only node keeps its disk",
            [.burst(600, valueBytes: 8000), .restart(0), .awaitSuccessor(0, 20_000), settled, .checkBursts] + saved([0])
                + [.start(0), settled, .checkBursts, .crash(0), .start(0), settled]
        ) { ($0.nodes, $0.replicas) = (1, 0) },
    ]
}
