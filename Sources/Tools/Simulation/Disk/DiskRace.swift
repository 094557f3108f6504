import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

/// A scripted interleaving of requests with a disk's reads, writes and faults. It needs a calm cluster with `diskAfter`.
///
/// The key's primary is n2, or n1 if that is the only node. The other clients must have no use for more than 1,000 keys.
package enum DiskRace: String, CaseIterable, Sendable {
    /// While the disk stalls, a read of it times out, and other requests go on.
    case stall
    /// A read of the disk is under way while the key is overwritten and demoted again, and another read joins it.
    case slowRead
    /// A forwarded `replace` waits for the disk, while its own retry and a later write are executed.
    case slowWrite
    /// n1 takes writes faster than the disk of its replica n2.
    case slowReplica
    /// The primary cannot read the record for a `get` or a `replace`, and then crashes.
    case unreadableGet, unreadableReplace
    /// The disk of n2 takes no writes for a while and then recovers, and the key's other node crashes.
    case failedWrites
    /// The log wraps, and the write of a key's new record is lost where an old one was.
    case lostWrite
    /// A key is deleted after its summary was written, all its nodes crash, and the primary recovers its disk. The slice
    /// has started empty at other nodes, or at this one.
    case emptyStartElsewhere, emptyStartHere
    /// Both sides of a split give one version to different values, and one side's node later recovers its disk in the other's log.
    case forkedVersions
}

/// Runs one `DiskRace` on a new key.
struct DiskRaceScript {
    private static let firstKey = 1000
    /// A request that takes longer has waited for the disk.
    private static let promptMilliseconds: UInt64 = 50

    private let world: World
    private let load: DiskLoad
    private let disk: SimulatedDisk
    private let primary: Int
    private var lastKey = firstKey

    init?(_ world: World) {
        let primary = min(1, world.nodes.count - 1)
        guard let load = world.options.load.disk, load.demotesAfterMilliseconds != nil,
            let disk = world.nodes[primary].disk, world.options.load.registerKeys <= Self.firstKey
        else { return nil }
        (self.world, self.load, self.disk, self.primary) = (world, load, disk, primary)
    }

    mutating func run(_ race: DiskRace) {
        // Only a coordinator that waits for a replica's response repeats its request by itself.
        let key = newKey(at: primary, replica: race == .slowWrite ? 2 : nil)
        let client = ScriptedClient(world, at: race == .slowRead ? primary : 0)
        world.log("race \(race) on r\(key)")
        client.set(key).wait()
        awaitDemotion()
        finishRegion(at: primary)
        let usual = exchange(&disk.faultOneIn, with: 1)
        defer { disk.faultOneIn = usual }
        switch race {
        case .stall: stall(key, client)
        case .slowRead:
            world.breakDisk(primary, .stall, milliseconds: demotionMilliseconds + 50)
            let early = ScriptedClient(world, at: primary).get(key)
            world.run(milliseconds: 5)
            client.set(key).wait()
            awaitDemotion()
            client.read(key)
            early.wait()
        case .slowWrite:
            // After an idle time, a write's deadline is too early to allow for another client's write.
            client.set(newKey(at: primary)).wait()
            // The coordinator repeats the write before the stall ends, and the key is in memory by then.
            world.breakDisk(primary, .stall, milliseconds: 400)
            _ = client.replace(key)
            world.run(milliseconds: 5)
            ScriptedClient(world, at: 0).set(key).wait()
            client.wait()
            client.set(key).wait()
            world.run(milliseconds: 400)
            client.read(key)
        case .slowReplica: outrunReplica()
        case .unreadableGet:
            world.breakDisk(primary, .readErrors, milliseconds: 100)
            let isLost = client.read(key) == nil
            world.run(milliseconds: 300)
            failOver()
            if client.read(key) != nil, isLost {
                world.fail("RETURNED: a replica has kept r\(key), which its primary lost")
            }
        case .unreadableReplace:
            world.breakDisk(primary, .readErrors, milliseconds: 100)
            client.replace(key).wait()
            failOver()
            client.read(key)
        case .failedWrites: failWrites()
        case .lostWrite: loseWrites(key, client)
        case .emptyStartElsewhere:
            client.delete(key).wait()
            for index in owners(of: key) { world.crash(index) }
            world.awaitService(within: 10_000)
            recover(primary)
            ScriptedClient(world, at: primary).read(key)
        case .emptyStartHere:
            client.delete(key).wait()
            startEmptyAtPrimary(key)
            ScriptedClient(world, at: primary).read(key)
        case .forkedVersions: fork()
        }
    }

    // MARK: - Races

    private mutating func stall(_ key: Int, _ client: ScriptedClient) {
        awaitRecordInFile(key)
        let (milliseconds, began): (UInt64, UInt64) = (4000, world.time)
        world.breakDisk(primary, .stall, milliseconds: milliseconds)
        let (waiting, other) = (ScriptedClient(world, at: 0).get(key), newKey(at: primary))
        expectPrompt { client.set(other).get(other).delete(other).wait() }
        if waiting.isIdle { world.fail(.setUp, "a read of r\(key) has not waited for the disk") }
        waiting.wait()
        // More than the buffer holds.
        world.burst(count: 8 * load.bufferBytes / 4000, valueBytes: 4000)
        world.keepLeases(milliseconds: 1500)
        expectPrompt { client.set(other, valueBytes: 4000).get(other).delete(key).get(key).wait() }
        if world.time - began > milliseconds * 1_000_000 {
            world.fail(.quality(.wait), "NEEDLESS WAIT: a stalled disk held up writes")
        }
    }

    private mutating func outrunReplica() {
        world.breakDisk(primary, .slowWrites, milliseconds: 2000)
        let (client, valueBytes) = (ScriptedClient(world, at: 0), load.regionBytes / 16)
        let keys = (0..<(2 * world.options.load.memoryBytes / valueBytes)).map { _ in newKey(at: 0) }
        for key in keys { client.set(key, valueBytes: valueBytes).wait() }
        world.settle(within: 60_000)
        for key in keys { client.read(key) }
    }

    /// Nobody reads the items before the crash, so only a repair in the background can have saved them.
    private mutating func failWrites() {
        world.breakDisk(primary, .writeErrors, milliseconds: 1000)
        let (client, valueBytes) = (ScriptedClient(world, at: primary), load.regionBytes / 16)
        let count = 2 * world.options.load.memoryBytes / valueBytes
        let keys = (0..<count).map { $0.isMultiple(of: 2) ? newKey(at: 0, replica: 1) : newKey(at: 1, replica: 0) }
        for key in keys { client.set(key, valueBytes: valueBytes).wait() }
        world.run(milliseconds: 4000)
        world.settle(within: 60_000)
        world.crash(0)
        world.awaitService(within: 10_000)
        let missing = keys.count { client.read($0) == nil }
        if missing > 0 { world.fail("\(missing) items should have survived a disk fault that ended before the crash") }
    }

    /// The records of the key begin at the same offsets of few regions.
    private func loseWrites(_ key: Int, _ client: ScriptedClient) {
        for round in 0..<10 {
            if round >= 5 { world.breakDisk(primary, .lostWrites, milliseconds: 1000) }
            client.set(key, valueBytes: largeValueBytes).wait()
            awaitDemotion()
            client.read(key)
        }
    }

    /// The key's replica is lost last. The primary is back but paused then, so the empty start is its first log entry.
    private func startEmptyAtPrimary(_ key: Int) {
        let replicas = owners(of: key).dropFirst()
        failOver()
        for index in replicas { world.crash(index) }
        world.run(milliseconds: 500)
        world.start(primary)
        world.run(nanoseconds: 200_000)
        world.pause(primary)
        let other = world.runningMembers.first { !$0.isPaused }?.node.index ?? 0
        _ = world.run(atMostMilliseconds: 10_000) { owners(of: key, seenBy: other).first == primary }
        world.resume(primary)
        recover(primary)
    }

    /// Both other nodes take over n3's slices in the same epoch. It needs `partition=available` and two replicas.
    private mutating func fork() {
        let key = newKey(at: 2, replica: 1)
        world.backUp(1)
        world.crash(2)
        world.partition([0], [1])
        world.awaitService(within: 30_000)
        world.run(milliseconds: 500)
        // Each side writes when its own clock has that time.
        var pending = world.runningMembers.map { ($0, ScriptedClient(world, at: $0.node.index)) }
        let due = (pending.map { world.now($0.0).unixMilliseconds }.max() ?? 0) + 2
        while !pending.isEmpty {
            world.run(nanoseconds: 100_000)
            for (process, client) in pending where world.now(process).unixMilliseconds >= due { client.set(key) }
            pending.removeAll { world.now($0.0).unixMilliseconds >= due }
        }
        awaitDemotion()
        finishRegion(at: 1)
        let value = ScriptedClient(world, at: 0).read(key)
        // A merge would empty the slice. With its old log, n2 only discards what it has recovered.
        world.restore(1)
        // The summary of n2's value is not wiped, and that of n1's value is not written.
        world.breakDisk(1, .lostWrites, milliseconds: 60_000)
        world.heal()
        recover(1)
        awaitDemotion()
        finishRegion(at: 1)
        disk.end(.lostWrites)
        finishRegion(at: 1)
        world.crash(1)
        recover(1)
        if let found = ScriptedClient(world, at: 1).read(key), found != value {
            world.fail("STALE: r\(key) has the value of the discarded side of a split")
        }
    }

    // MARK: - Steps

    /// A key with that primary, and that first replica if one is named.
    private mutating func newKey(at index: Int, replica: Int? = nil) -> Int {
        let found = ((lastKey + 1)...(lastKey + 1000)).first { key in
            let owners = owners(of: key, seenBy: index)
            return owners.first == index && (replica == nil || owners.dropFirst().first == replica)
        }
        lastKey = found ?? lastKey + 1
        return lastKey
    }

    /// The primary of a key, and then the others that the ring wants for it.
    private func owners(of key: Int, seenBy index: Int = 0) -> [Int] {
        guard let topology = world.nodes[index].process?.control.topology else { return [] }
        let slice = Slice.index(of: KeyHash.hash(Array(world.registers[key].utf8)))
        let primary = topology.primaries[slice]
        if primary == .none { return [] }
        return ([primary] + topology.desiredOwners(of: slice).filter { $0 != primary }).compactMap { number in
            world.nodes.firstIndex { $0.id == topology.peer(number)?.nodeGeneration.node }
        }
    }

    /// A region holds two of these at most.
    private var largeValueBytes: Int { load.regionBytes * 7 / 16 }

    private var demotionMilliseconds: UInt64 { (load.demotesAfterMilliseconds ?? 0) + 200 }

    private func awaitDemotion() { world.run(milliseconds: demotionMilliseconds) }

    /// Writes so much that all earlier records are in the file, and in a summary.
    private mutating func finishRegion(at index: Int) {
        let client = ScriptedClient(world, at: index)
        for _ in 0..<3 { client.set(newKey(at: index), valueBytes: largeValueBytes).wait() }
        awaitDemotion()
    }

    /// `diskAfter` counts cluster time, which pauses at a node whose clock was ahead. All items then move at once, and a disk
    /// that stalls while it is behind holds up writes for a second.
    private func awaitRecordInFile(_ key: Int) {
        guard let process = world.nodes[primary].process else { return }
        let hash = world.hash(of: "r\(key)")
        let isInFile = world.run(atMostMilliseconds: 10_000) {
            process.shards.withShard(process.shards.index(of: Slice.index(of: hash))) {
                $0.store.diskItem(hash: hash, now: world.now(process))?.isBuffered == false
                    && $0.store.disk?.keepsUp == true
            }
        }
        if !isInFile { world.fail(.setUp, "a race cannot go on: r\(key) has not reached the disk") }
    }

    private func failOver() {
        world.crash(primary)
        world.awaitService(within: 10_000)
    }

    private func recover(_ index: Int) {
        world.start(index)
        world.settle(within: 60_000)
        _ = world.run(atMostMilliseconds: 5000) { world.nodes[index].process?.isOpen == true }
    }

    private func expectPrompt(_ body: () -> Void) {
        let began = world.time
        body()
        let milliseconds = (world.time - began) / 1_000_000
        guard milliseconds > Self.promptMilliseconds else { return }
        world.fail(.quality(.wait), "NEEDLESS WAIT: requests that need no disk took \(milliseconds) ms")
    }
}
