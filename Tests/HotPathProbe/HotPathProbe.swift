import CCounting
import CacheNode
import CacheStore
import ClusterCore
import Glibc
import PeerProtocol
import Reactor

// Measures the overhead of a local hit: the allocations and reference-count operations between a client's bytes and the
// reply. Both must be 0, also for a gateway's local read. Run it from a release build,
// because unoptimised Swift counts references everywhere.
//
// Prints a line for each case, with its time in nanoseconds as a rough guide, and exits with 1 if it counted any
// overhead.

/// A node's locks, the same as in the runtime.
final class Locks: ShardLocks {
    private let locks: LockArray

    init(count: Int) {
        locks = LockArray(count: count)
    }

    func lock(_ shard: Int) { locks.lock(shard) }
    func unlock(_ shard: Int) { locks.unlock(shard) }
    func admitWaiters(_ shard: Int) { locks.admitWaiters(shard) }
}

/// A worker that is the primary of every slice, or a gateway in front of one, and its clients.
private final class Bench {
    static let shardCount = 4
    let shards: ShardTable
    let plane: UnsafeMutablePointer<DataPlane>
    let turn: UnsafeMutablePointer<Turn>
    let session = ClientSession(token: 0, itemBytesMax: 1 << 20)
    /// Never released, and unmanaged so that accessing them counts no references.
    let sessions = (0..<16).map { Unmanaged.passRetained(ClientSession(token: $0, itemBytesMax: 1 << 20)) }

    /// - Parameter node: makes it a gateway with local reads.
    init(gatewayOf node: Bench? = nil) {
        let primary = PeerNumber(1)
        var configuration = DataPlaneConfiguration()
        if node != nil { (configuration.near.memoryBytes, configuration.near.localAfterMilliseconds) = (16 << 20, 0) }
        shards =
            node?.shards
            ?? ShardTable(
                count: Self.shardCount,
                store: StoreConfiguration(memoryBytes: 256 << 20),
                configuration: ReplicationConfiguration(),
                locks: Locks(count: Self.shardCount)
            )
        turn = .allocate(capacity: 1)
        let now = Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000)
        turn.initialize(to: Turn(Context(now: now, leaseUntil: .distantFuture)))
        plane = .allocate(capacity: 1)
        plane.initialize(
            to: DataPlane(
                worker: 0,
                shards: node == nil ? shards : nil,
                configuration: configuration,
                topology: Topology(
                    version: 1,
                    own: node == nil ? primary : PeerNumber(2),
                    ringHash: 1,
                    peers: [],
                    primaries: Array(repeating: primary, count: Slice.count),
                    epochs: Array(repeating: 1, count: Slice.count),
                    ownerCount: 1,
                    desired: Array(repeating: primary, count: Slice.count),
                    clusterVersion: .newest
                )
            )
        )
        guard node == nil else {
            plane.pointee.connected(to: primary, &turn.pointee)
            return
        }
        shards.withEach { $0.begin(NodeGeneration(node: NodeID(high: 0, low: 1), generation: 1)) }
        shards.serveAlone(&turn.pointee)
        // From its first step on, the shards sample keys.
        var curve = MissCurve()
        _ = curve.step(shards, now: now)
        turn.pointee.removeAll()
    }

    /// Passes a client's bytes to the session, discards the replies, and returns their size in bytes.
    func ask(_ bytes: UnsafeRawBufferPointer) -> Int {
        let consumed = plane.pointee.receive(bytes, session: session, &turn.pointee)
        guard consumed == bytes.count else {
            complain("the session took \(consumed) of \(bytes.count) bytes")
            exit(1)
        }
        let answered = session.output.unsentBytes
        session.output.consume(answered)
        plane.pointee.reclaim(session)
        return answered
    }

    /// Passes the same bytes to several sessions in one batch, and returns the size of the replies in bytes.
    func askTogether(_ bytes: UnsafeRawBufferPointer) -> Int {
        for session in sessions {
            let isGathered = session._withUnsafeGuaranteedRef { plane.pointee.gather(bytes, $0) }
            guard isGathered else {
                complain("a request was not gathered")
                exit(1)
            }
        }
        plane.pointee.executeGathered(&turn.pointee)
        var sum = 0
        for session in sessions {
            session._withUnsafeGuaranteedRef {
                let answered = $0.output.unsentBytes
                $0.output.consume(answered)
                plane.pointee.reclaim($0)
                sum &+= answered
            }
        }
        return sum
    }

    /// Reads through this gateway until it holds the keys.
    func hold(_ text: String, of node: Bench) {
        let hello = Hello(clusterName: "", node: NodeID(high: 0, low: 2), generation: 1, lane: .gateway, worker: 0)
        var (link, feed) = (
            GatewayLink(number: 1, hello, access: GatewayAccess(nil), itemBytesMax: 1 << 20), TopologyFeed()
        )
        for _ in 0..<4 {
            _ = ask(text)
            do throws(MalformedBytes) {
                _ = try link.receive(
                    turn.pointee.bytes.bytes,
                    roomBytes: 1 << 30,
                    &node.plane.pointee,
                    &feed,
                    &node.turn.pointee
                )
                turn.pointee.removeAll()
                var rest = node.turn.pointee.bytes.bytes
                while let (kind, body, count) = try Frame.next(in: rest) {
                    rest = UnsafeRawBufferPointer(rebasing: rest[count...])
                    try plane.pointee.receive(kind, body, from: PeerNumber(1), link: 1, &turn.pointee)
                }
            } catch {
                complain("the node and the gateway do not understand each other")
                exit(1)
            }
            node.turn.pointee.removeAll()
            shards.holders.advance(node.turn.pointee.context)
            turn.pointee.context.now.instant = turn.pointee.context.now.instant.advanced(byMilliseconds: 100)
            _ = plane.pointee.takeTouched()
            session.output.consume(session.output.unsentBytes)
        }
        // The last lease counts from before that step.
        turn.pointee.context.now.instant.nanoseconds -= 100_000_000
    }

    func ask(_ text: String) -> Int {
        Array(text.utf8).withUnsafeBytes { ask($0) }
    }
}

func complain(_ text: String) { _ = Glibc.write(2, text + "\n", text.utf8.count + 1) }

private struct Case {
    var name: String
    /// The bytes of one read from a client's socket.
    var says: String
    /// How many keys are in it.
    var keys: Int
    /// The expected length of the reply; 0 skips the check.
    var hears: Int
    /// Whether several clients send it at once.
    var isShared = false
}

private let keys = 1000
private let value = String(repeating: "v", count: 100)

private func key(_ index: Int) -> String { "key_\(1_000_000_000_000_000 + index % keys)" }

private func cases() -> [Case] {
    let hit = "VALUE \(key(0)) 0 100\r\n\(value)\r\n".utf8.count
    func gets(_ count: Int) -> String { (0..<count).map { "get \(key($0 * 7))\r\n" }.joined() }
    func sets(_ count: Int) -> String { (0..<count).map { "set \(key($0 * 7)) 0 0 100\r\n\(value)\r\n" }.joined() }
    let many = (0..<100).map { key($0 * 7) }.joined(separator: " ")
    let metaHit = "VA 100 f0\r\n\(value)\r\n".utf8.count
    func metaGets(_ count: Int) -> String { (0..<count).map { "mg \(key($0 * 7)) v f\r\n" }.joined() }
    func metaSets(_ count: Int) -> String { (0..<count).map { "ms \(key($0 * 7)) 100\r\n\(value)\r\n" }.joined() }
    return [
        Case(name: "mg", says: metaGets(1), keys: 1, hears: metaHit),
        Case(name: "mg, 16 clients", says: metaGets(1), keys: 16, hears: 16 * metaHit, isShared: true),
        Case(name: "mg, 16 in a read", says: metaGets(16), keys: 16, hears: 16 * metaHit),
        Case(name: "mg that misses", says: "mg nothing v\r\n", keys: 1, hears: 4),
        Case(name: "ms, 16 in a read", says: metaSets(16), keys: 16, hears: 16 * 4),
        Case(name: "get", says: gets(1), keys: 1, hears: hit + 5),
        Case(name: "get, 16 clients", says: gets(1), keys: 16, hears: 16 * (hit + 5), isShared: true),
        Case(name: "get, 16 in a read", says: gets(16), keys: 16, hears: 16 * (hit + 5)),
        Case(name: "get, 100 in a read", says: gets(100), keys: 100, hears: 100 * (hit + 5)),
        Case(name: "get that misses", says: "get nothing\r\n", keys: 1, hears: 5),
        Case(name: "gets", says: "gets \(key(3))\r\n", keys: 1, hears: 0),
        Case(name: "get of 100 keys", says: "get \(many)\r\n", keys: 100, hears: 100 * hit + 5),
        Case(name: "set", says: sets(1), keys: 1, hears: 8),
        Case(name: "set, 16 in a read", says: sets(16), keys: 16, hears: 16 * 8),
        Case(name: "get and set, 9 to 1", says: gets(9) + sets(1), keys: 10, hears: 9 * (hit + 5) + 8),
    ]
}

@main
private enum HotPathProbe {
    static func main() async {
        let numbers = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }
        if numbers.count == 2 { WorkerBench.runPeer(number: UInt64(numbers[0]), seedPort: numbers[1]) }
        let bench = Bench()
        for index in 0..<keys {
            guard bench.ask("set \(key(index)) 0 0 100\r\n\(value)\r\n") == 8 else {
                complain("could not fill the store")
                exit(1)
            }
        }
        var failures = 0
        if !doesCount() {
            complain("the counters count nothing")
            failures += 1
        }
        let gateway = Bench(gatewayOf: bench)
        let local = cases().filter { !$0.says.contains("set ") && !$0.says.contains("ms ") }.map { item in
            var item = item
            item.name = "local " + item.name
            return (gateway, item)
        }
        for (node, item) in cases().map({ (bench, $0) }) + local {
            if node === gateway { gateway.hold(item.says, of: bench) }
            let bytes = Array(item.says.utf8)
            let rounds = max(100_000 / item.keys, 1)
            let (allocations, references, nanoseconds) = bytes.withUnsafeBytes { measure(node, $0, item, rounds) }
            let perKey = Double(nanoseconds) / Double(rounds * item.keys)
            print(
                "\(item.name): \(allocations) allocations, \(references) references counted in \(rounds * item.keys), "
                    + "\(Int(perKey)) ns each"
            )
            if allocations != 0 || references != 0 { failures += 1 }
        }
        failures += measureForwarded()
        failures += await WorkerBench.measure()
        if failures > 0 {
            complain("\(failures) cases are not free of allocations and reference counting")
            exit(1)
        }
    }

    /// Reference-count operations that are permitted, each with its reason.
    private static let exceptions = [
        (
            place: "asker", requests: ["get", "set"], references: UInt(3),
            reason:
                "it keeps its session until it is answered, and so does the list of those that have something to say"
        )
    ]

    /// Measures the overhead of forwarded requests on each of the three nodes. Returns how many exceed their limit.
    private static func measureForwarded() -> Int {
        let bench = ClusterBench()
        let rounds = 10_000
        var failures = 0
        for (name, says, hears) in [
            ("set", "set \(key(0)) 0 0 100\r\n\(value)\r\n", 8),
            ("get", "get \(key(0))\r\n", "VALUE \(key(0)) 0 100\r\n\(value)\r\nEND\r\n".utf8.count),
        ] {
            Array(says.utf8).withUnsafeBytes { bytes in
                // Warm up, so that buffers reach their final size.
                for _ in 0..<100 { _ = bench.ask(bytes) }
                _ = bench.takeTolls()
                var answered = 0
                for _ in 0..<rounds { answered += bench.ask(bytes) }
                if answered != hears * rounds {
                    complain("forwarded \(name): \(answered) bytes of answers")
                    exit(1)
                }
            }
            for (place, toll) in zip(["asker", "holder", "copy"], bench.takeTolls()) {
                let (allocations, references) = (toll.allocations / UInt(rounds), toll.references / UInt(rounds))
                let exception = exceptions.first { $0.place == place && $0.requests.contains(name) }
                print(
                    "forwarded \(name), \(place): \(allocations) allocations, \(references) references each"
                        + (exception.map { ": \($0.reason)" } ?? "")
                )
                if allocations > 0 || references != exception?.references ?? 0 { failures += 1 }
            }
        }
        return failures
    }

    /// Checks that the counters detect allocations and retains, so that the probe is able to fail.
    private static func doesCount() -> Bool {
        var kept: [ClientSession] = []
        kept.reserveCapacity(8)
        ccounting_start()
        let session = ClientSession(token: 0, itemBytesMax: 1024)
        for _ in 0..<4 { kept.append(session) }
        let counts = ccounting_stop()
        return counts.allocations >= 1 && counts.references >= 4 && kept.count == 4
    }

    private static func measure(
        _ bench: Bench,
        _ bytes: UnsafeRawBufferPointer,
        _ item: Case,
        _ rounds: Int
    ) -> (allocations: UInt, references: UInt, nanoseconds: UInt64) {
        // Warm up once, so that buffers reach their final size.
        var answered = item.isShared ? bench.askTogether(bytes) : bench.ask(bytes)
        if item.hears != 0, answered != item.hears {
            complain("\(item.name): \(answered) bytes of answers instead of \(item.hears)")
            exit(1)
        }
        let began = SystemClock.monotonic()
        ccounting_start()
        for _ in 0..<rounds { answered &+= item.isShared ? bench.askTogether(bytes) : bench.ask(bytes) }
        let counts = ccounting_stop()
        let ended = SystemClock.monotonic()
        return (
            counts.allocations, counts.references, ended.nanoseconds(since: began)
        )
    }
}
