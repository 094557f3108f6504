import ClusterCore

// Scenarios in which reads wait for a `SlowSource`.

extension Scenario {
    private static let settled = Step.settle(60_000)

    private static func withSlowSource(
        _ name: String,
        millisecondsMax: UInt64,
        reads: ReadPlace,
        bufferBytes: Int? = nil,
        _ steps: [Step]
    ) -> Scenario {
        var scenario = Scenario(name, nodes: 3, workers: 2, steps)
        (scenario.gateways, scenario.reads, scenario.clients) = (2, reads, 12)
        (scenario.load.registerKeys, scenario.load.readers) = (24, 4)
        (scenario.load.sourceMillisecondsMax, scenario.load.bufferBytes) = (millisecondsMax, bufferBytes)
        return scenario
    }

    static let lookups: [Scenario] = [
        withSlowSource(
            "a slow source",
            millisecondsMax: 30,
            reads: .primary,
            [.beginStrict, .flushAll, .run(300), .restart(1), .awaitSuccessor(1, 20_000), settled]
                + [.stop(2), .awaitEnd(2, 20_000), .start(2), settled, .endStrict, .pause(0), .run(1500)]
        ),
        withSlowSource(
            "a source that misses its deadlines",
            millisecondsMax: 800,
            reads: .nearest,
            bufferBytes: 32 << 10,
            [.flushAll, .run(1000), .partition([0], [1, 2]), .run(2000)]
        ),
    ]
}
