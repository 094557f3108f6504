import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

/// Checks what the nodes would tell `henge key` about the registers, a few keys at a time. It changes no trace.
///
/// The event that a node names must have happened at that time, by the clients' history or by the log. In a calm cluster
/// it must also be the key's last, at every node that is in sync.
final class RemovalCheck {
    private static let intervalNanoseconds: UInt64 = 200_000_000
    private static let keysPerLook = 32
    /// A worker's time may be that of the start of a long turn.
    private static let slackMilliseconds: Int64 = 300

    private var lookedAt: UInt64 = 0
    private var nextKey = 0
    /// It is off after a failure, and in the controls of other rules, whose own invariants are to fail first.
    private var isOn: Bool
    /// The least and the most by which any node's time has been ahead of the virtual time, in milliseconds. A slice's
    /// versions keep the lead of a clock after that is corrected.
    private var leads = (least: Int64.max, most: Int64.min)
    /// The first eviction of each hash. Looked up only.
    private var evictedAt: [UInt64: UInt64] = [:]
    /// For each slice, the entries that have started it empty, and when each was first seen. The first began the cluster.
    private var emptyStarts = [[(index: UInt64, seenAt: ClosedRange<UInt64>)]](repeating: [], count: Slice.count)
    /// The applied index of each process at the last look. Looked up only.
    private var appliedIndices: [Int: UInt64] = [:]

    init(_ rules: NodeRules) {
        var others = rules
        (others.replication.absentDeletesAreNoRemovals, others.replication.resyncsForgetRemovals) = (true, true)
        isOn = others == NodeRules()
    }

    func noteEviction(of hash: UInt64, at time: UInt64) { if evictedAt[hash] == nil { evictedAt[hash] = time } }

    /// Call it after each event of a node's shards.
    func run(after process: Process, in world: World) {
        guard process.hasClusterTime else { return }
        for now in [world.now(process), process.node.now(at: world.time)] {
            let lead = Int64(now.unixMilliseconds) - Int64(world.time / 1_000_000)
            leads = (min(leads.least, lead), max(leads.most, lead))
        }
        guard world.time >= lookedAt + Self.intervalNanoseconds, isOn else { return }
        let members = world.runningMembers.filter(\.hasClusterTime)
        for member in members { noteEmptyStarts(at: member, world.time) }
        lookedAt = world.time
        for _ in 0..<min(Self.keysPerLook, world.options.load.registerKeys) {
            nextKey = (nextKey + 1) % world.options.load.registerKeys
            if !world.registers.collides("r\(nextKey)") { check(nextKey, at: members, world) }
        }
    }

    private func noteEmptyStarts(at process: Process, _ time: UInt64) {
        let applied = process.control.cluster.appliedLogIndex
        guard appliedIndices.updateValue(applied, forKey: process.number) != applied else { return }
        for slice in emptyStarts.indices {
            let index = process.control.cluster.emptyIndex(of: slice)
            guard index > 0, !emptyStarts[slice].contains(where: { $0.index == index }) else { continue }
            emptyStarts[slice].append((index, lookedAt...time))
        }
    }

    private func check(_ key: Int, at members: [Process], _ world: World) {
        let stored = world.storedKey("r\(key)")
        let hash = KeyHash.hash(stored)
        let slice = Slice.index(of: hash)
        for process in members where isOn {
            let found = process.shards.withShard(process.shards.index(of: slice)) { shard in
                stored.withUnsafeBytes { shard.lastRemoval(hash: hash, key: $0, now: world.now(process)) }
            }
            guard let removal = found else { continue }
            let span = virtualSpan(of: removal)
            var objection = hasHappened(removal, to: key, hash, in: span, world) ? nil : "that has not happened"
            if objection == nil, removal.reason != .lost, hasOneHistory(world), world.isCalm(since: world.time),
                process.control.cluster.isInSync(process.control.topology.ownNodeGeneration, in: slice),
                let later = world.history.writes(of: key).last(where: {
                    !$0.isDelete && $0.acknowledged != .max && $0.invoked > span.upperBound
                })
            {
                objection = "the key was stored later, in \(History.span(later.invoked, later.acknowledged))"
            }
            guard let objection else { continue }
            isOn = false
            world.fail(
                "WRONG REASON: \(process.node.name) says that r\(key) was \(removal.reason.name) in "
                    + "\(History.span(span.lowerBound, span.upperBound)), but \(objection)"
            )
        }
    }

    /// The virtual times at which some clock may have shown the removal's second.
    private func virtualSpan(of removal: Removal) -> ClosedRange<UInt64> {
        let start = Int64(removal.unixSeconds) * 1000
        func nanoseconds(_ milliseconds: Int64) -> UInt64 { UInt64(min(max(0, milliseconds), 1 << 40)) * 1_000_000 }
        let (first, last) = (start - leads.most, start + 1000 - leads.least)
        return nanoseconds(first - Self.slackMilliseconds)...nanoseconds(last + Self.slackMilliseconds)
    }

    /// Otherwise acknowledged writes may have been discarded, and two logs may have used one index.
    private func hasOneHistory(_ world: World) -> Bool {
        world.history.splitUntil == 0 && !world.monitor.isLogLost && world.monitor.logLostUntil == 0
    }

    private func hasHappened(
        _ removal: Removal,
        to key: Int,
        _ hash: UInt64,
        in span: ClosedRange<UInt64>,
        _ world: World
    ) -> Bool {
        let writes = world.history.writes(of: key).filter { $0.invoked <= span.upperBound }
        let stores = writes.filter { !$0.isDelete }
        func mayActInSpan(_ write: History.Write) -> Bool {
            write.invoked <= span.upperBound && write.acknowledged >= span.lowerBound
        }
        func findsItem(_ removal: History.Write) -> Bool { stores.contains { $0.invoked <= removal.acknowledged } }
        // The attempt that a split has held up arrives when it heals. The other side still serves the slice, and executes it.
        func mayActInOtherFork(_ write: History.Write) -> Bool {
            world.history.splitUntil >= span.lowerBound
                && world.history.calmTime(after: write.acknowledged) ?? .max >= span.lowerBound
        }
        // A set that was refused has no acknowledgement.
        let mayBeRefused = stores.contains { $0.isLarge && $0.acknowledged == .max }
        switch removal.reason {
        // Cache-aside protects no register.
        case .unknown, .dropped, .shortened: return false
        case .deleted:
            let deletes = writes.filter { $0.isDelete && findsItem($0) }
            return deletes.contains { mayActInSpan($0) || mayActInOtherFork($0) }
        case .tooLarge: return mayBeRefused
        case .evicted:
            // A replica gives up an item that its disk has lost if the primary no longer has that version.
            let mayBeLostOnDisk = world.options.load.disk != nil && !stores.isEmpty
            return evictedAt[hash] ?? .max <= span.upperBound || mayBeRefused || mayBeLostOnDisk
        case .expired, .pastExpiry:
            // Only a clock that is wrong by more than an hour reaches the expiry that a touch has given.
            if leads.most - leads.least > 3_600_000, !stores.isEmpty { return true }
            return stores.contains { write in
                guard write.expiresAt != .max, write.expiresAt <= span.upperBound + 1_000_000_000 else { return false }
                return write.acknowledged == .max
                    || write.acknowledged + write.expiresAt - write.invoked >= span.lowerBound
            }
        case .flushed:
            return !stores.isEmpty
                && (world.history.flushes(of: "r\(key)").contains(where: mayActInSpan)
                    || world.outageFlushes.hasFlush(
                        near: removal.unixSeconds,
                        seconds: (leads.most - leads.least) / 1000
                    ))
        case .lost:
            // A node applies the entry by the time at which the cluster is calm again.
            return !hasOneHistory(world)
                || emptyStarts[Slice.index(of: hash)].dropFirst().contains {
                    $0.seenAt.lowerBound <= span.upperBound
                        && world.history.calmTime(after: $0.seenAt.upperBound) ?? .max >= span.lowerBound
                }
        }
    }
}

extension Process {
    /// A simulated process gets its first time from its control plane.
    fileprivate var hasClusterTime: Bool { clockSetting.origin != 0 }
}
