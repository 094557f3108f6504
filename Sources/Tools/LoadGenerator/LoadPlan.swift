import ClusterCore

// A load generator for memcache servers that costs less than what it measures.
//
// Problem. A cache answers a request in one to ten microseconds, nearly all of them in the kernel. Most generators cost
// more than that, so that they are what is measured; they do not pipeline; and their latency comes from a closed loop,
// which waits while the server pauses and so never sees the pause.
//
// The simple idea, a task or a thread a connection and a client library, fails at the first: a request costs it
// allocations, strings and switches of threads.
//
// The idea used. One thread, one epoll, raw memory. A batch of requests is written into one buffer and leaves in one
// send; replies are read where they arrive, checked and counted, and nothing of them is kept. Keys, sizes and the
// values' heads are functions of a key's number, so that every reply can be checked without a copy of what was stored.
// The open loop has its schedule fixed in advance and counts latency from when a request was due, not from when it was
// sent (Gil Tene, "How NOT to measure latency"). What the generator itself costs is printed beside every result.

/// The protocol used with a server.
package enum Wire: String, Sendable, CaseIterable {
    /// `get`, `set`.
    case text
    /// `mg k v f`, `ms`.
    case meta
    /// Binary get and set, with one key each.
    case binary
}

/// What one phase of a load does.
package struct LoadPlan: Sendable {
    /// The servers; connections are assigned to them round-robin.
    package var servers: [ServerPlace] = []
    /// The credentials for a text login: name, space, password.
    package var login: String?
    /// Connections of all threads together.
    package var connections = 50
    /// The pipeline depth: this many commands are sent at once, and the next batch when all are answered.
    package var depth = 1
    /// Threads, each with its share of the connections.
    package var threads = 1
    package var wire = Wire.text
    package var keyBytes = 20
    package var keys = KeyChoice.even(count: 100_000)
    package var sizes: SizeTable
    /// The share of gets among the commands, 0 to 1; the others are sets.
    package var getShare = 1.0
    /// Keys of a get.
    package var keysPerGet = 1
    /// Whether a missed key is set at once.
    package var isLookAside = false
    /// The items' time to live; nil: they never expire.
    package var timeToLive: TimeToLive?
    /// When to stop, in nanoseconds after the start; nil only where something else ends it.
    package var durationNanoseconds: UInt64?
    /// After how many commands to stop; nil only where something else ends it.
    package var commandsMax: UInt64?
    /// Requests a second of an open loop; nil is a closed loop.
    package var ratePerSecond: Double?
    package var seed: UInt64 = 1
    /// Whether a refusal (`SERVER_ERROR out of memory` for instance) is only counted and ends nothing.
    package var toleratesRefusals = false

    /// An open loop's limit on commands in flight per connection. Further ones wait, which counts as latency.
    package static let openDepthMax = 4096
    /// How long a reply may take before the run fails.
    package static let silenceNanosecondsMax: UInt64 = 20_000_000_000
    /// What one send of a connection may hold at most, in bytes.
    package static let batchBytesMax = 512 << 20

    package init(sizes: SizeTable) {
        self.sizes = sizes
    }

    /// Describes the first invalid setting, or two that conflict; nil if the plan is valid.
    package func fault() -> String? {
        if servers.isEmpty { return "no server given: pass --server" }
        if connections < 1 || connections > 10_000 {
            return "--connections must be from 1 to 10000, not \(connections)"
        }
        if threads < 1 || threads > connections { return "--threads must be from 1 to --connections, not \(threads)" }
        if depth < 1 || depth > 1024 { return "--depth must be from 1 to 1024, not \(depth)" }
        if keysPerGet < 1 || keysPerGet > 1000 { return "--keys-per-get must be from 1 to 1000, not \(keysPerGet)" }
        if login != nil, wire == .binary { return "--login is not supported with --wire binary" }
        if keysPerGet > 1, wire != .text {
            return "--keys-per-get must be 1 with --wire \(wire.rawValue), not \(keysPerGet)"
        }
        if keyBytes < KeyText.bytesMin || keyBytes > KeyText.bytesMax {
            return "--key-size must be from \(KeyText.bytesMin) to \(KeyText.bytesMax), not \(keyBytes)"
        }
        if !(0...1).contains(getShare) { return "--get-share must be from 0 to 1, not \(getShare)" }
        if let rate = ratePerSecond, !(rate > 0) { return "--rate must be greater than 0, not \(rate)" }
        if case .trace = keys, connections > 1 { return "a trace must be replayed over a single connection" }
        return nil
    }
}

/// Why a load could not be run to its end.
package struct LoadError: Error, CustomStringConvertible {
    /// What was attempted, what went wrong, and what to do where that is known.
    package var message: String

    package init(_ message: String) {
        self.message = message
    }

    package var description: String { message }
}

/// The counts of one phase, which are summed over its threads.
package struct LoadCounts: Counts, Equatable {
    /// Commands that were answered.
    package var commands: UInt64 = 0
    /// Keys that gets asked for.
    package var gets: UInt64 = 0
    package var hits: UInt64 = 0
    package var misses: UInt64 = 0
    /// Sets that were answered with `STORED`.
    package var sets: UInt64 = 0
    /// Commands that were answered with an error.
    package var refusals: UInt64 = 0
    /// Bytes of the values that were stored.
    package var storedBytes: UInt64 = 0
    /// Bytes received and sent.
    package var receivedBytes: UInt64 = 0
    package var sentBytes: UInt64 = 0

    package init() {}
}
