import ClusterCore

/// What a seed determines besides the faults: the load, how the cluster forms, and the partition policy.
struct Shape {
    private enum Origin {
        /// All members form the cluster together.
        case formed
        /// The others join the first members one after the other, the network perhaps splitting in between.
        case grown(from: Int, [Scenario.Step])
    }

    private var load: Load
    private let partition: PartitionPolicy
    private let origin: Origin
    private var hasWitness = false
    private var reads = ReadPlace.primary
    private var zones = 0

    /// `nodes`: how many there are in the end; may be changed.
    init(seed: UInt64, nodes: inout Int) {
        var random = Xoshiro256(seed: seed ^ 0x6c6f_6164)
        load = Load.random(using: &random)
        partition = [.safe, .safe, .safe, .auto, .available].randomElement(using: &random) ?? .safe
        switch Int.random(in: 0..<8, using: &random) {
        case 0:
            nodes = 2
            origin = .formed
        case 1: origin = .grown(from: 1, Self.joins(nodes - 1, splitFrom: nil, using: &random))
        case 2:
            // The existing members keep their majority, whatever happens to the joiners.
            let first = max(2, nodes - 2)
            origin = .grown(from: first, Self.joins(nodes - first, splitFrom: first, using: &random))
        default: origin = .formed
        }
        load.bufferBytes = [nil, nil, nil, nil, 16 << 10, 256 << 10].randomElement(using: &random) ?? nil
        if Int.random(in: 0..<6, using: &random) == 0 { load.linkBytesPerSecond = 125_000_000 }
        if Int.random(in: 0..<4, using: &random) == 0 { load.lagMillisecondsMax = 20 }
        if Int.random(in: 0..<4, using: &random) == 0 { load.outcomesMax = 8 }
        if case .formed = origin, nodes >= 3 { hasWitness = Int.random(in: 0..<5, using: &random) == 0 }
        if Int.random(in: 0..<4, using: &random) < 3 { reads = .nearest }
        zones = [0, 0, 0, 2, 3].randomElement(using: &random) ?? 0
    }

    /// Joins at moments that the seed draws; with `splitFrom`, the last joiner is cut off from so many first members.
    private static func joins(_ count: Int, splitFrom first: Int?, using random: inout Xoshiro256) -> [Scenario.Step] {
        var steps: [Scenario.Step] = []
        for _ in 0..<count { steps += [.addNode, .run(UInt64.random(in: 0...1500, using: &random))] }
        if let first {
            steps += [.partition([first + count - 1], Array(0..<(first + count - 1)))]
            steps += [.run(UInt64.random(in: 200...8000, using: &random)), .heal]
        }
        return steps + [.settle(90_000)]
    }

    /// Whether every slice has its nodes in different zones.
    var survivesZoneLoss: Bool { zones == 3 && !hasWitness }

    func apply(to scenario: inout Scenario) {
        (scenario.hasWitness, scenario.reads, scenario.zones) = (hasWitness, reads, zones)
        // Otherwise the clients stay at the node that was ready first, and only one side of a split takes writes.
        scenario.steps = [.run(50), .moveClients([]), .run(200)] + scenario.steps
        scenario.load = load
        scenario.partition = partition
        if case .grown(let first, let joins) = origin {
            scenario.nodes = first
            scenario.steps = joins + scenario.steps
        }
    }
}
