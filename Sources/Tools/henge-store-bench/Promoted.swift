import ArgumentParser
import LoadGenerator

/// What a replica could serve of its primary's hits, were it promoted.
struct Promoted: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Replays a trace and measures how many of a primary's hits its replica could also serve.",
        discussion: """
            Each request is a get, followed by a set on a miss. The benchmark uses the node's own code, including all \
            replication frames, and measures from the primary's first eviction. It runs twice: once normally, and \
            once with the access hints to the replica dropped.
            """
    )

    @Option(help: "Trace file: 4-byte little-endian key numbers in request order.")
    var trace: String

    @Option(help: "File of 4-byte little-endian value sizes, one per key, in ascending order of key number.")
    var sizes: String

    @Option(help: "Memory of the primary and of the replica, in MiB each.")
    var memoryMib = 32

    @Option(help: "Shards per node, a power of two; a real node with one worker and at least 64 MiB has four.")
    var shards = 2

    @Option(help: "Requests per simulated second. The clock advances in 10 ms steps, so hints lag by that much.")
    var rate = 100_000

    @Option(help: "Maximum number of requests to replay.")
    var requests: Int?

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard (1...16_384).contains(memoryMib), (1...256).contains(shards), shards & (shards - 1) == 0,
            memoryMib / shards >= 1, (100...100_000_000).contains(rate), (requests ?? 1) >= 1
        else {
            throw ValidationError(
                """
                --shards must be a power of two from 1 to 256, --memory-mib from --shards to 16384, --rate from \
                100 to 100000000, and --requests at least 1
                """
            )
        }
    }

    func run() throws {
        let workload = try Workload(
            trace: trace,
            sizes: sizes,
            otherwise: SizeTable(.fixed(100), seed: 1)
        )
        var object = JSONObject()
        object.put("memory_mib", UInt64(memoryMib))
        object.put("rate", UInt64(rate))
        for (name, hasHints) in [("hints", true), ("no_hints", false)] {
            var pair = PrimaryAndReplica(
                memoryBytes: memoryMib << 20,
                shards: shards,
                requestsPerTurn: rate / 100,
                hasHints: hasHints
            )
            let result = pair.replay(workload, most: requests ?? workload.trace.count)
            var row = JSONObject()
            row.put("requests", result.requests)
            row.put("hits", result.hits)
            row.put("both", result.both)
            row.put("share", result.share)
            row.put("least_share", result.leastShare)
            row.put("accesses_sent", result.accessesSent)
            row.put("accesses_dropped", result.accessesDropped)
            object.put(name, row)
            guard !json else { continue }
            let title = hasHints ? "with hints" : "without hints"
            let told = Double(result.accessesSent) / Double(max(1, result.requests))
            print(
                "\(title): of \(result.hits) hits of the holder the copy has \(LoadResult.short(result.share)),"
                    + " \(LoadResult.short(result.leastShare)) in the worst tenth;"
                    + " \(LoadResult.short(told)) hashes told a request"
            )
        }
        if json { print(object.text) }
    }
}
