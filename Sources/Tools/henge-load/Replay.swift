import ArgumentParser
import LoadGenerator

/// A recorded or generated sequence: get, and on a miss set.
struct Replay: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Replays a key trace over one connection (get, then set on a miss) and reports the miss ratio.",
        discussion: """
            A batch of DEPTH gets ends early when a key would repeat within it, which preserves the order of the trace.
            """
    )

    @OptionGroup var options: LoadOptions

    @Option(help: "Trace file: 4-byte little-endian key numbers in request order.")
    var trace: String?

    @Option(help: "File of 4-byte little-endian value sizes, one per key, in ascending order of key number.")
    var sizes: String?

    @Option(help: "Generate a trace from this table of key and request counts (tab-separated, most popular first).")
    var popularity: String?

    @Option(help: "Table of value size lower bounds and their weights, for generated traces.")
    var sizeTable: String?

    @Option(help: "Maximum value size, in bytes; larger sizes are capped.")
    var sizeCap = 200_000

    @Option(help: "Divide the key counts in the popularity table by this number.")
    var divisor = 12

    @Option(help: "Generate a trace over KEYS keys from a Zipf distribution with this exponent.")
    var zipf: Double?

    @Option(help: "With --zipf, the fraction of requests for keys that are requested only once.")
    var onceShare = 0.0

    @Option(help: "Number of requests to generate, or the maximum number to replay from a trace file.")
    var requests: Int?

    func validate() throws {
        let sources = [trace != nil, popularity != nil, zipf != nil].filter { $0 }
        guard sources.count == 1 else { throw ValidationError("pass exactly one of --trace, --popularity and --zipf") }
        guard divisor >= 1, sizeCap >= 1, (requests ?? 1) >= 1, (0...1).contains(onceShare) else {
            throw ValidationError(
                "--divisor, --size-cap and --requests must be at least 1, and --once-share from 0 to 1"
            )
        }
    }

    func run() throws {
        var plan = try options.plan()
        try options.requireWire(plan)
        let workload = try workload(plan.sizes)
        plan.connections = 1
        plan.threads = 1
        plan.keys = .trace(workload.trace)
        plan.sizes = workload.sizes
        plan.isLookAside = true
        // This truncates a recorded sequence; a generated one already has this length.
        plan.commandsMax = requests.map { UInt64($0) }
        options.show(try LoadRun(for: [plan]).run(plan, watching: options.processes))
    }

    private func workload(_ fallback: SizeTable) throws -> Workload {
        if let trace { return try Workload(trace: trace, sizes: sizes, otherwise: fallback) }
        let table = try sizeTable.map {
            SizeTable(ValueSizes(table: try Workload.table($0), cap: sizeCap), seed: options.sizeSeed)
        }
        let drawn = requests ?? 4_000_000
        if let popularity {
            let buckets = try Workload.table(popularity).map { (keys: $0.0, requests: $0.1) }
            return Workload(
                popularity: buckets,
                divisor: divisor,
                requests: drawn,
                sizes: table ?? fallback,
                seed: options.seed
            )
        }
        return Workload(
            zipf: Int(options.keys),
            exponent: zipf ?? 1,
            onceShare: onceShare,
            requests: drawn,
            sizes: table ?? fallback,
            seed: options.seed
        )
    }
}
