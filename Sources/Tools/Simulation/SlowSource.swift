import CacheNode
import ClusterCore
import SimulationSupport

/// Makes one in four lookups of a process pending for a random time, as a disk would.
///
/// A key stays pending through writes, so later reads join a fetch that began before those writes.
final class SlowSource: ItemSource {
    /// How long a fetched key stays ready. Its reads are executed again within that time, unless the process pauses.
    private static let readyNanoseconds: UInt64 = 200_000

    private unowned let world: World
    private unowned let process: Process
    private let delayNanosecondsMax: UInt64
    /// Not the world's, so that runs without a slow source keep their traces.
    private var random: Xoshiro256
    /// When each key's last fetch ends, by hash. Looked up only.
    private var readyAt: [UInt64: UInt64] = [:]

    init(_ world: World, _ process: Process) {
        self.world = world
        self.process = process
        delayNanosecondsMax = world.options.load.sourceMillisecondsMax * 1_000_000
        random = Xoshiro256(seed: KeyHash.mix(world.options.seed ^ 0x736f_7572_6365) &+ UInt64(process.number))
    }

    func isPending(hash: UInt64, key: UnsafeRawBufferPointer) -> Bool {
        if let end = readyAt[hash], world.time < end + Self.readyNanoseconds { return world.time < end }
        guard Int.random(in: 0..<4, using: &random) == 0 else { return false }
        let limit = Int.random(in: 0..<4, using: &random) == 0 ? delayNanosecondsMax : delayNanosecondsMax / 16
        readyAt[hash] = world.time + UInt64.random(in: 1...limit, using: &random)
        return true
    }

    func fetch(hash: UInt64, key: UnsafeRawBufferPointer, for worker: UInt16) {
        let end = max(readyAt[hash] ?? 0, world.time)
        world.queue.schedule(.post(process, thread: Int(worker) + 1, .wake(hash: hash)), at: end + 1000)
    }
}

extension World {
    /// Notes whether a worker has just answered a read with a miss because it could not wait for the source.
    func noteLookupMisses(_ process: Process, _ thread: SimulatedThread) {
        let worker = process.workers[thread.index - 1]
        let statistics = worker.plane.bufferStatistics(thread.turn)
        let count = statistics.lookupTimeouts + statistics.lookupOverflows
        if exchange(&worker.lookupMissCount, with: count) != count { monitor.lookupMissedAt = time }
    }

    /// Fails if a slow source has made no read wait, or if one still waits when the clients have ended.
    func checkLookups() {
        guard options.load.sourceMillisecondsMax > 0 else { return }
        var sum = BufferStatistics()
        func add(_ process: Process) {
            for (worker, thread) in zip(process.workers, process.threads.dropFirst()) {
                sum.add(worker.plane.bufferStatistics(thread.turn))
            }
        }
        run(milliseconds: 2 * DataPlaneConfiguration().lookupMilliseconds)
        runningMembers.forEach(add)
        if sum.pendingLookupBytes > 0 { fail("reads of \(sum.pendingLookupBytes) bytes wait for ever") }
        sum = BufferStatistics()
        processes.forEach(add)
        log("lookups: \(sum.lookupWaits) waits, \(sum.lookupTimeouts) timeouts, \(sum.lookupOverflows) overflows")
        if sum.lookupWaits == 0 { fail("the slow source has made no read wait") }
    }
}
