import ArgumentParser
import ClusterCore
import Glibc
import LoadGenerator

/// What all loads have in common.
struct LoadOptions: ParsableArguments {
    @Option(
        name: .customLong("server"),
        help: "Server address: HOST:PORT, tls:HOST:PORT or a socket path. Repeat to spread connections."
    )
    var servers: [String] = ["127.0.0.1:11211"]

    @Option(help: "Total number of connections across all threads.")
    var connections = 50

    @Option(help: "Pipeline depth: commands per batch on a connection. The next batch waits for all replies.")
    var depth = 1

    @Option(help: "Number of load generator threads.")
    var threads = 1

    @Option(help: "Protocol: text (get, set), meta (mg k v f, ms) or binary.")
    var wire = "text"

    @Option(help: "Log in on each connection, as 'NAME PASSWORD'.")
    var login: String?

    @Option(help: "Number of keys.")
    var keys: UInt64 = 100_000

    @Option(help: "Length of a key in bytes.")
    var keySize = 20

    @Option(help: "Value size in bytes: 100, 10..100 (uniform) or lognormal:MEDIAN:SIGMA[:CAP].")
    var valueSize = "100"

    @Option(help: "Random seed that assigns each key its value size from the distribution.")
    var sizeSeed: UInt64 = 1

    @Option(help: "Random seed for everything except value sizes.")
    var seed: UInt64 = 1

    @Option(name: .customLong("pid"), help: "Id of a server process whose CPU time is reported. Can be repeated.")
    var processes: [Int32] = []

    @Flag(help: "Count server errors (out of memory, too large) instead of exiting on the first one.")
    var tolerateRefusals = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    /// The base plan, which each phase adjusts.
    func plan() throws -> LoadPlan {
        guard let sizes = ValueSizes(valueSize) else {
            throw ValidationError("--value-size \(valueSize) is not a valid size or distribution")
        }
        guard keys >= 1, keys <= KeyText.numbersMax else {
            throw ValidationError("--keys must be from 1 to \(KeyText.numbersMax), not \(keys)")
        }
        var plan = LoadPlan(sizes: SizeTable(sizes, seed: sizeSeed))
        for text in servers {
            guard let server = ServerPlace(text) else {
                throw ValidationError("--server \(text) must be an address such as 127.0.0.1:11211 or a socket path")
            }
            plan.servers.append(server)
        }
        guard let wire = Wire(rawValue: wire) else {
            throw ValidationError("--wire must be text, meta or binary, not \(wire)")
        }
        plan.wire = wire
        plan.login = login
        plan.connections = connections
        plan.depth = depth
        plan.threads = threads
        plan.keyBytes = keySize
        plan.keys = .even(count: keys)
        plan.seed = seed
        plan.toleratesRefusals = tolerateRefusals
        return plan
    }

    /// Exits with code 3 if a server does not speak the plan's protocol.
    func requireWire(_ plan: LoadPlan) throws {
        for server in plan.servers where try !WireProbe.speaks(plan.wire, server) {
            report("\(server) does not speak \(plan.wire.rawValue)")
            throw ExitCode(3)
        }
    }

    func show(_ result: LoadResult) {
        if json {
            print(result.json.text)
        } else {
            for line in result.lines { print(line) }
        }
    }
}

/// Writes a message to standard error.
func report(_ text: String) {
    let line = Array("henge-load: \(text)\n".utf8)
    // A failure of this write cannot be reported anywhere.
    _ = write(STDERR_FILENO, line, line.count)
}

/// The options for the key distribution.
struct ChoiceOptions: ParsableArguments {
    @Option(help: "Choose keys from a Zipf distribution with this exponent instead of uniformly.")
    var zipf: Double?

    func choice(keys: UInt64) throws -> KeyChoice {
        guard let zipf else { return .even(count: keys) }
        guard zipf >= 0, zipf <= 10 else { throw ValidationError("--zipf must be from 0 to 10, not \(zipf)") }
        return .weighted(.zipf(count: Int(keys), exponent: zipf))
    }
}

/// Converts an argument in seconds to nanoseconds.
func nanoseconds(_ seconds: Double, _ name: String) throws -> UInt64 {
    guard seconds >= 0, seconds <= 1e6 else {
        throw ValidationError("\(name) must be from 0 to 1000000 seconds, not \(seconds)")
    }
    return UInt64(seconds * 1e9)
}

/// Parses a time to live as it is given.
func timeToLive(_ text: String?) throws -> TimeToLive? {
    guard let text else { return nil }
    guard let parsed = TimeToLive(text) else {
        throw ValidationError("--ttl \(text) is invalid: use seconds, as in 30, 10..60 or 5=0.5,60=0.5 (weighted)")
    }
    return parsed
}
