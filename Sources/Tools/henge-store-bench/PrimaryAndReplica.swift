import CacheNode
import CacheStore
import ClusterCore
import LoadGenerator
import PeerProtocol
import Reactor
import SliceTable

/// Two nodes' shards and the frames between them: one is the primary of all slices, the other has an in-sync replica of
/// each.
struct PrimaryAndReplica: ~Copyable {
    /// One node's part.
    private final class Side {
        let number: PeerNumber
        let shards: ShardTable
        var turn = Turn(
            Context(
                now: Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_700_000_000_000),
                leaseUntil: .distantFuture
            )
        )

        init(_ number: UInt32, memoryBytes: Int, shards count: Int) {
            self.number = PeerNumber(number)
            shards = ShardTable(
                count: count,
                store: StoreConfiguration(memoryBytes: memoryBytes),
                memory: MappedMemory(),
                configuration: ReplicationConfiguration(),
                locks: nil
            )
        }

        var nodeGeneration: NodeGeneration {
            NodeGeneration(node: NodeID(high: 0, low: UInt64(number.value)), generation: 1)
        }
    }

    struct Result {
        /// Requests from the primary's first eviction on, the primary's hits among them, and those of which the replica had
        /// the item too at that moment.
        var requests: UInt64 = 0
        var hits: UInt64 = 0
        var both: UInt64 = 0
        /// The lowest share of hits that the replica had too, over the ten parts of the run.
        var leastShare = 1.0
        /// Since the beginning.
        var accessesSent: UInt64 = 0
        var accessesDropped: UInt64 = 0

        var share: Double { Double(both) / Double(max(1, hits)) }
    }

    private let primary: Side
    private let replica: Side
    private let requestsPerTurn: Int
    private let hasHints: Bool
    private let keys = KeyRoom(count: 1)
    private let value = UnsafeMutableRawPointer.allocate(byteCount: ValueSizes.bytesMax, alignment: 64)

    /// Without `hasHints`, access hints are lost between the two.
    init(memoryBytes: Int, shards: Int, requestsPerTurn: Int, hasHints: Bool) {
        primary = Side(1, memoryBytes: memoryBytes, shards: shards)
        replica = Side(2, memoryBytes: memoryBytes, shards: shards)
        self.requestsPerTurn = requestsPerTurn
        self.hasHints = hasHints
        value.initializeMemory(as: UInt8.self, repeating: 0x76, count: ValueSizes.bytesMax)
        begin()
    }

    deinit {
        keys.deallocate()
        value.deallocate()
    }

    /// Starts all slices empty on both nodes, from a log made for the benchmark.
    private func begin() {
        var table = SliceTable()
        var changed: [Int] = []
        let owners = [primary.nodeGeneration, replica.nodeGeneration]
        table.apply(
            .startEmpty([SliceAssignment(0..<Slice.count, to: owners)], knownIndex: 0),
            at: 1,
            changed: &changed
        )
        for (side, other) in [(replica, primary), (primary, replica)] {
            side.shards.withEach {
                $0.begin(side.nodeGeneration)
                $0.setPeer(
                    other.number,
                    other.nodeGeneration,
                    slot: table.slot(of: other.nodeGeneration),
                    isReachable: true,
                    now: side.turn.context.now.instant
                )
                for slice in $0.slices {
                    let view = table.view(of: slice, as: side.nodeGeneration)
                    $0.apply(view, to: slice, &side.turn)
                }
            }
        }
        deliver()
        for slice in 0..<Slice.count {
            let replicas = primary.shards.withShard(primary.shards.index(of: slice)) { $0.replicas(of: slice) }
            precondition(replicas == [replica.number], "slice \(slice) has the copies \(replicas ?? [])")
        }
    }

    /// Delivers all frames, including those that they trigger.
    private func deliver() {
        while !primary.turn.isEmpty || !replica.turn.isEmpty {
            deliver(from: primary, to: replica)
            deliver(from: replica, to: primary)
        }
    }

    private func deliver(from source: Side, to target: Side) {
        for send in source.turn.sends {
            let bytes = UnsafeRawBufferPointer(rebasing: source.turn.bytes.bytes[send.start..<send.end])
            do throws(MalformedBytes) {
                guard let (kind, body, _) = try Frame.next(in: bytes) else {
                    preconditionFailure("a frame of \(bytes.count) bytes is not whole")
                }
                if kind == .accesses, !hasHints { continue }
                let isTaken = try target.shards.receive(kind, body, from: source.number, link: 1, &target.turn)
                precondition(isTaken, "\(kind) between a holder and its copy")
            } catch {
                preconditionFailure("a node's own frame is malformed")
            }
        }
        source.turn.removeAll()
    }

    /// Replays the first `most` requests: a get, and a set after a miss.
    mutating func replay(_ workload: Workload, most: Int) -> Result {
        var result = Result()
        var parts: [(hits: UInt64, both: UInt64)] = []
        let count = min(most, workload.trace.count)
        var hasEvicted = false
        var part = (hits: UInt64(0), both: UInt64(0))
        var partEnd = 0
        var partLength = 0
        for index in 0..<count {
            if index % requestsPerTurn == 0 {
                turn()
                if !hasEvicted, evictions > 0 {
                    hasEvicted = true
                    partLength = max(1, (count - index) / 10)
                    partEnd = index + partLength
                }
            }
            if hasEvicted, index == partEnd {
                parts.append(part)
                part = (0, 0)
                partEnd += partLength
            }
            let number = UInt64(workload.trace.keys[index])
            let key = keys.write(number, at: 0)
            let hash = KeyHash.hash(key)
            if request(.get, key, hash, bytes: 0) {
                if hasEvicted {
                    part.hits += 1
                    part.both += has(key, hash) ? 1 : 0
                }
            } else {
                _ = request(.set, key, hash, bytes: workload.sizes.size(of: number))
                deliver()
            }
            if hasEvicted { result.requests += 1 }
        }
        if part.hits > 0 { parts.append(part) }
        for part in parts {
            result.hits += part.hits
            result.both += part.both
            // Skip a part with too few hits to be meaningful, such as the remainder at the end.
            guard part.hits >= UInt64(partLength) / 10 else { continue }
            result.leastShare = min(result.leastShare, Double(part.both) / Double(part.hits))
        }
        primary.shards.withEach {
            result.accessesSent += $0.counters.accessesSent
            result.accessesDropped += $0.counters.accessesDropped + $0.store.statistics.accessesDropped
        }
        return result
    }

    private var evictions: UInt64 {
        var sum: UInt64 = 0
        primary.shards.withEach { sum += $0.store.statistics.evictions }
        return sum
    }

    /// Ten milliseconds pass on both.
    private mutating func turn() {
        for side in [primary, replica] {
            side.turn.context.now.instant = side.turn.context.now.instant.advanced(byMilliseconds: 10)
            side.turn.context.now.unixMilliseconds += 10
            var late: Set<PeerNumber> = []
            side.shards.withEach { $0.advance(late: &late, &side.turn) }
        }
        deliver()
    }

    /// One request to the primary; whether it was a hit.
    private func request(
        _ verb: RequestFrame.Verb,
        _ key: UnsafeRawBufferPointer,
        _ hash: UInt64,
        bytes: Int
    ) -> Bool {
        let frame = RequestFrame(
            id: 0,
            epoch: 0,
            verb: verb,
            key: key,
            value: UnsafeRawBufferPointer(start: value, count: bytes)
        )
        return primary.shards.withShard(primary.shards.index(of: Slice.index(of: hash))) {
            let execution = $0.execute(
                frame,
                hash: hash,
                origin: Origin(worker: 0, link: 0, id: 1),
                &primary.turn
            )
            switch execution {
            case .done(.hit): return true
            case .done, .missed, .awaitsReplicas: return false
            case .elsewhere, .later, .awaitsItem, .awaitsHolders:
                preconditionFailure("the holder answered \(verb) with \(execution)")
            }
        }
    }

    /// Whether the replica has the key, without counting as a read.
    private func has(_ key: UnsafeRawBufferPointer, _ hash: UInt64) -> Bool {
        replica.shards.withShard(replica.shards.index(of: Slice.index(of: hash))) {
            $0.store.peek(hash: hash, key: key, now: primary.turn.context.now) != nil
        }
    }
}
