package import CacheStore
package import ClusterCore
import Glibc
package import Reactor
import Synchronization

/// What the log has to know about a node's disk tier. Any thread may report it.
package enum DiskEvent: Sendable {
    /// The shards exist, and have taken what they could from the file.
    case started(DiskStatistics.Start, usesAIO: Bool)
    /// An event loop has to read through the thread pool.
    case lacksAIO(SystemError)
    case readFailed(SystemError)
    /// A write, a sync or the reservation of space.
    case writeFailed(SystemError)
}

/// A node's disk tier in the running process: its log, and the threads that read and write the file for it.
package final class DiskTier: Sendable {
    /// A stop waits this long for the disk, and so does each read of a start.
    static let blockingMillisecondsMax = 10_000
    /// A hot restart waits this long for the AIO contexts before the clients' pause, and for the last write during it.
    private static let aioMillisecondsMax: UInt64 = 1000
    private static let lastWriteMillisecondsMax = 100

    package let log: DiskLog
    package let file: BlockFile
    let pool: ReadPool
    let report: @Sendable (DiskEvent) -> Void
    private let host: RuntimeDiskHost
    private let writer: DiskWriter
    private let allowsAIO: Bool
    private let isAIOSuspended = Atomic(false)
    private let readers = Mutex<[DiskReaderPort]>([])

    /// Starts the writer, which has nothing to write before the shards exist.
    package init(
        _ configuration: DiskConfiguration,
        owner: NodeID,
        file: BlockFile,
        allowsAIO: Bool,
        report: @escaping @Sendable (DiskEvent) -> Void
    ) throws(SystemError) {
        let loop = try EventLoop()
        var random = SystemRandomNumberGenerator()
        host = RuntimeDiskHost(file: file, writer: loop.waker, report: report)
        log = DiskLog(configuration, owner: owner, seed: random.next(), host: host)
        pool = try ReadPool(reading: file)
        writer = try DiskWriter(log, to: file, on: loop, report: report)
        (self.file, self.allowsAIO, self.report) = (file, allowsAIO, report)
    }

    /// Call it before the shards exist.
    func connect(replication waker: Waker) { host.connect(replication: waker) }

    func register(_ reader: DiskReaderPort) { readers.withLock { $0.append(reader) } }

    var wantsAIO: Bool { allowsAIO && !isAIOSuspended.load(ordering: .relaxed) }

    var statistics: DiskIOStatistics {
        let all = readers.withLock { $0 }.map { $0.statistics.withLock { $0 } }
        var sum = all.reduce(into: DiskIOStatistics()) { $0.add($1) }
        sum.isDirect = file.isDirect
        sum.usesAIO = sum.isDirect && !all.isEmpty && all.allSatisfy(\.usesAIO) && !sum.isAIORefused
        return sum
    }

    // MARK: - The end of the process

    /// Makes all reads use the thread pool, and waits until the AIO contexts are gone: `execve` would wait for them
    /// during the clients' pause.
    package func suspendAIO() async {
        let ports = setAIO(isSuspended: true)
        let deadline = SystemClock.monotonic().advanced(byMilliseconds: Self.aioMillisecondsMax)
        while ports.contains(where: { $0.contexts.load(ordering: .relaxed) > 0 }), SystemClock.monotonic() < deadline {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// The restart does not take place.
    package func resumeAIO() { _ = setAIO(isSuspended: false) }

    private func setAIO(isSuspended: Bool) -> [DiskReaderPort] {
        isAIOSuspended.store(isSuspended, ordering: .relaxed)
        let ports = readers.withLock { $0 }
        for port in ports { port.waker.wake() }
        return ports
    }

    /// Call it before another process gets the file. A write that ends later could replace that process's records, which
    /// would then be unreadable.
    package func stopWriting() { writer.stop(waitMilliseconds: Self.lastWriteMillisecondsMax) }

    /// Makes the records durable that a checkpoint refers to. Returns false if the disk may have lost some. One that is
    /// merely slow has not.
    package func sync() -> Bool {
        do throws(SystemError) {
            try file.limitingWait(to: "sync") { [file] () throws(SystemError) in try file.sync() }
            return true
        } catch {
            report(.writeFailed(error))
            return error.code == ETIMEDOUT
        }
    }
}
