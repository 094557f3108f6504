import CacheStore
import ClusterCore
import Reactor

/// The one thread that writes the disk tier's file. It may block for any time: no other thread waits for it.
final class DiskWriter: Sendable {
    private static let retryMilliseconds: UInt64 = 1000

    private let waker: Waker
    private let ended = Promise<Void>()

    init(
        _ log: DiskLog,
        to file: BlockFile,
        on loop: EventLoop,
        report: @escaping @Sendable (DiskEvent) -> Void
    ) throws(SystemError) {
        waker = loop.waker
        let parcel = Parcel(loop)
        _ = try ThreadHandle(name: "henge-disk") { [ended] in
            Self.prepare(file, byteCount: log.configuration.fileBytes, report)
            Self.run(log, to: file, on: parcel.open(), report)
            ended.fulfill(())
        }
    }

    /// No write begins after this. Call it once.
    func stop(waitMilliseconds: Int) {
        waker.stop()
        _ = ended.wait(milliseconds: waitMilliseconds)
    }

    /// A hot restart leaves the allocation to this thread, because clients would wait for it.
    private static func prepare(_ file: BlockFile, byteCount: Int, _ report: (DiskEvent) -> Void) {
        do throws(SystemError) {
            try file.allocate(byteCount: byteCount)
        } catch {
            report(.writeFailed(error))
        }
        file.loadExtents()
    }

    private static func run(_ log: DiskLog, to file: BlockFile, on loop: EventLoop, _ report: (DiskEvent) -> Void) {
        var retryAt = Instant(nanoseconds: 0)
        loop.run { now in
            guard retryAt <= now.instant else { return retryAt }
            while !loop.waker.isStopped, let write = log.takeWrite() {
                var isSyncing = write.syncsFirst
                let began = SystemClock.monotonic()
                do throws(SystemError) {
                    if isSyncing { try file.sync() }
                    isSyncing = false
                    try file.write(write.bytes, at: write.offset)
                    let ended = SystemClock.monotonic()
                    log.finishWrite(isDone: true, nanoseconds: ended.nanoseconds(since: began), now: ended)
                } catch {
                    if isSyncing {
                        log.failSync()
                    } else {
                        log.finishWrite(isDone: false, now: SystemClock.monotonic())
                    }
                    report(.writeFailed(error))
                    retryAt = SystemClock.monotonic().advanced(byMilliseconds: retryMilliseconds)
                    return retryAt
                }
            }
            return .distantFuture
        }
    }
}
