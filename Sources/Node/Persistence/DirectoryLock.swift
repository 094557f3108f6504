import ClusterCore
import Glibc
package import HengeCommands
package import Logging
import Reactor

/// The lock of a data directory. It is held until the process ends: two processes with one directory would be two nodes
/// with one id.
package enum DirectoryLock {
    private static let pollMicroseconds: UInt32 = 10_000

    /// Returns the descriptor that holds the lock; nil if the directory has no lock file yet. Creates nothing.
    ///
    /// - Parameters:
    ///   - inherited: the lock of the previous process, which may be that of another directory.
    ///   - waitMilliseconds: how long to wait for another process to release the directory.
    package static func takeExisting(
        in directory: String,
        inherited: Int32?,
        waitMilliseconds: UInt64,
        logger: Logger
    ) throws(CommandError) -> Int32? {
        var (held, present) = (stat(), stat())
        let exists = stat(directory + "/lock", &present) == 0
        if let inherited {
            if exists, fstat(inherited, &held) == 0, held.st_dev == present.st_dev, held.st_ino == present.st_ino {
                return inherited
            }
            close(inherited)
        }
        return exists ? try take(in: directory, waitMilliseconds: waitMilliseconds, logger: logger) : nil
    }

    package static func take(
        in directory: String,
        waitMilliseconds: UInt64 = 0,
        logger: Logger
    ) throws(CommandError) -> Int32 {
        let path = directory + "/lock"
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw CommandError(.usage, "cannot write \(path): \(String(cString: strerror(errno)))")
        }
        func tryLock() -> Bool { flock(descriptor, LOCK_EX | LOCK_NB) == 0 }
        if waitMilliseconds > 0, !tryLock() {
            logger.notice(
                "the data directory is in use; waiting for the previous process to exit",
                metadata: ["data-dir": "\(directory)", "timeout-milliseconds": "\(waitMilliseconds)"]
            )
            let deadline = SystemClock.monotonic().advanced(byMilliseconds: waitMilliseconds)
            while !tryLock(), SystemClock.monotonic() < deadline { usleep(pollMicroseconds) }
        }
        guard tryLock() else {
            close(descriptor)
            throw inUse(directory)
        }
        return descriptor
    }

    static func inUse(_ directory: String) -> CommandError {
        CommandError(
            .usage,
            "the data directory \(directory) is in use by another henge process; give each node its own with --data-dir"
        )
    }
}
