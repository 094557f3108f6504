import CacheNode
import CacheStore
import ClusterCore

/// What the shell does for the disk tier of one process: it runs the writer thread and carries out the planes' reads.
///
/// Sendable because a simulation has one thread.
final class DiskDriver: DiskHost, @unchecked Sendable {
    enum Event {
        case wakeWriter
        case wakeReplication
        case written
        /// `early`: the bytes as they were at its start. A read that overlaps a write may return either.
        case read(DiskRead, thread: Int, early: [UInt8]?)
    }

    private static let wakeNanoseconds: UInt64 = 20_000
    private static let retryNanoseconds: UInt64 = 1_000_000_000

    let disk: SimulatedDisk
    private(set) var readCount = 0

    private unowned let world: World
    /// Nil until the process has started.
    private weak var process: Process?
    /// The write in flight.
    private var write: (offset: Int, bytes: [UInt8], syncsFirst: Bool)?
    /// By the monotonic clock, which a freeze stops.
    private var writeBegan = Instant(nanoseconds: 0)
    /// False while the writer writes, or has a wake scheduled.
    private var isWriterAsleep = false
    private var isReplicationWoken = false

    init(_ world: World, _ disk: SimulatedDisk) {
        (self.world, self.disk) = (world, disk)
    }

    func start(in process: Process) {
        self.process = process
        schedule(.wakeWriter, after: Self.wakeNanoseconds)
    }

    /// The process has ended.
    func end() {
        guard let write = write.take() else { return }
        disk.abandon(write.bytes, at: write.offset, syncsFirst: write.syncsFirst, time: world.time)
    }

    // MARK: - DiskHost

    func lock() {}
    func unlock() {}

    func wakeWriter() {
        if exchange(&isWriterAsleep, with: false) { schedule(.wakeWriter, after: Self.wakeNanoseconds) }
    }

    func wakeReplication() {
        guard process != nil, !exchange(&isReplicationWoken, with: true) else { return }
        schedule(.wakeReplication, after: Self.wakeNanoseconds)
    }

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) -> Bool {
        checkAlignment(offset, bytes.count)
        guard let found = disk.read(at: offset, byteCount: bytes.count, time: world.time) else { return false }
        bytes.copyBytes(from: found)
        return true
    }

    // MARK: - Events

    /// Starts the reads that a thread's iteration has asked for.
    func submitReads(of thread: SimulatedThread, _ process: Process) {
        while let read = thread.role == .worker
            ? process.workers[thread.index - 1].plane.takeDiskRead(now: process.node.instant(at: world.time))
            : process.replication.takeDiskRead()
        {
            let isEarly = disk.newSeed().isMultiple(of: 2)
            let early = isEarly ? disk.read(at: read.offset, byteCount: read.byteCount, time: world.time) : nil
            schedule(
                .read(read, thread: thread.index, early: early),
                after: disk.readNanoseconds(byteCount: read.byteCount)
            )
        }
    }

    func handle(_ event: Event, _ process: Process) {
        switch event {
        case .wakeWriter: startWrite(process)
        case .wakeReplication:
            isReplicationWoken = false
            world.finishTurn(process, process.replicationThread)
        case .written:
            guard !postponeIfStalled(event), let write = write.take() else { return }
            let isDone = disk.write(write.bytes, at: write.offset, syncsFirst: write.syncsFirst, time: world.time)
            let now = process.node.instant(at: world.time)
            process.shards.disk?.finishWrite(isDone: isDone, nanoseconds: now.nanoseconds(since: writeBegan), now: now)
            if isDone { startWrite(process) } else { schedule(.wakeWriter, after: Self.retryNanoseconds) }
        case .read(let read, let index, let early):
            guard !postponeIfStalled(event) else { return }
            readCount += 1
            if let bytes = early ?? disk.read(at: read.offset, byteCount: read.byteCount, time: world.time) {
                bytes.withUnsafeBytes { finish(read, $0, process, process.threads[index]) }
            } else {
                finish(read, nil, process, process.threads[index])
            }
            world.finishTurn(process, process.threads[index])
        }
    }

    private func startWrite(_ process: Process) {
        guard let next = process.shards.disk?.takeWrite() else {
            isWriterAsleep = true
            return
        }
        checkAlignment(next.offset, next.bytes.count)
        write = (next.offset, Array(next.bytes), next.syncsFirst)
        writeBegan = process.node.instant(at: world.time)
        schedule(
            .written,
            after: disk.writeNanoseconds(byteCount: next.bytes.count, syncsFirst: next.syncsFirst, time: world.time)
        )
    }

    private func finish(
        _ read: DiskRead,
        _ bytes: UnsafeRawBufferPointer?,
        _ process: Process,
        _ thread: SimulatedThread
    ) {
        guard thread.role == .replication else {
            return world.work(process, thread) { $0.finishDiskRead(read.id, bytes, &$1) }
        }
        thread.turn.context = world.context(process, at: world.time)
        process.replication.finishDiskRead(read.id, bytes, &thread.turn)
    }

    private func postponeIfStalled(_ event: Event) -> Bool {
        guard let end = disk.stallEnd(at: world.time) else { return false }
        schedule(event, after: end - world.time + disk.resumeNanoseconds())
        return true
    }

    private func schedule(_ event: Event, after nanoseconds: UInt64) {
        if let process { world.schedule(.disk(process, event), after: nanoseconds) }
    }

    /// `O_DIRECT` would refuse it.
    private func checkAlignment(_ offset: Int, _ byteCount: Int) {
        guard !(offset | byteCount).isMultiple(of: DiskConfiguration.blockBytes) else { return }
        world.fail("\(byteCount) bytes at offset \(offset) of the disk are not whole blocks")
    }
}
