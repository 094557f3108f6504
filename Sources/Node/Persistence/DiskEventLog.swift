import CacheStore
import ClusterCore
import Glibc
import Logging
import NodeRuntime
import Reactor
import Synchronization

/// Writes the events of the disk tier to the log. A failing disk gets one line a minute for reads, and one for writes.
final class DiskEventLog: Sendable {
    private static let repeatMilliseconds: UInt64 = 60_000

    private struct Errors {
        var loggedAt: Instant?
        var unloggedCount = 0

        /// Counts one, and returns the number since the last line if the next line is due.
        mutating func count(now: Instant) -> Int? {
            unloggedCount += 1
            if let loggedAt, now < loggedAt.advanced(byMilliseconds: repeatMilliseconds) { return nil }
            loggedAt = now
            return exchange(&unloggedCount, with: 0)
        }
    }

    private let file: BlockFile
    private let configuration: DiskConfiguration
    private let logger: Logger
    private let readErrors = Mutex(Errors())
    private let writeErrors = Mutex(Errors())
    private let hasLoggedAIO = Atomic(false)

    init(of file: BlockFile, _ configuration: DiskConfiguration, logger: Logger) {
        (self.file, self.configuration, self.logger) = (file, configuration, logger)
    }

    func log(_ event: DiskEvent) {
        switch event {
        case .started(let start, let usesAIO): logStart(start, usesAIO: usesAIO)
        case .lacksAIO(let error):
            guard !hasLoggedAIO.exchange(true, ordering: .relaxed) else { return }
            let remedy =
                switch error.code {
                case EAGAIN: "raise sysctl fs.aio-max-nr"
                case EPERM, ENOSYS: "allow io_setup, io_submit, io_getevents and io_destroy in the sandbox"
                default: "use ext4 or XFS"
                }
            logger.notice(
                "the disk tier reads with threads instead of AIO, which takes more CPU",
                metadata: ["reason": "\(error)", "remedy": "\(remedy)"]
            )
        case .readFailed(let error):
            guard let count = readErrors.withLock({ $0.count(now: SystemClock.monotonic()) }) else { return }
            let remedy =
                error.code == ENODATA ? "the file was truncated: restart the node to restore its size" : Self.checkDisk
            logger.warning(
                "cannot read from the disk tier; the affected items are misses",
                metadata: metadata(error, count: count, remedy: remedy)
            )
        case .writeFailed(let error):
            guard let count = writeErrors.withLock({ $0.count(now: SystemClock.monotonic()) }) else { return }
            let isFull = [ENOSPC, EDQUOT, EFBIG].contains(error.code)
            logger.warning(
                "cannot write to the disk tier; while that lasts, items lose their copy here",
                metadata: metadata(
                    error,
                    count: count,
                    remedy: isFull ? "free space, or lower disk.size" : Self.checkDisk
                )
            )
        }
    }

    private static let checkDisk = "check the kernel's log and the disk; to replace it, drain the node"

    private func metadata(_ error: SystemError, count: Int, remedy: String) -> Logger.Metadata {
        [
            "path": "\(file.path)", "error": "\(SystemError.describe(error.code))", "count": "\(count)",
            "remedy": "\(remedy)",
        ]
    }

    private func logStart(_ start: DiskStatistics.Start, usesAIO: Bool) {
        logger.notice(
            "opened the disk tier",
            metadata: [
                "path": "\(file.path)", "size": "\(configuration.fileBytes >> 20)MiB", "start": "\(start)",
                "io": "\(usesAIO ? "aio" : "threads")", "access": "\(file.isDirect ? "direct" : "buffered")",
            ]
        )
        guard start == .discarded else { return }
        logger.warning(
            "discarded the items on disk: the file does not match the kept store; it was replaced, damaged or made much smaller",
            metadata: ["path": "\(file.path)"]
        )
    }
}
