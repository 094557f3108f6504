package import CacheStore
package import ClusterCore
import Glibc
package import HengeCommands
import NodeRuntime
import Reactor
package import Settings

/// The file of the disk tier before the node uses it: its checks, its lock and its size.
///
/// The lock belongs to the open file, so it passes through a hot restart with the descriptor.
package struct DiskFile: Sendable {
    /// A process that has just released its data directory may still hold this lock.
    private static let lockMillisecondsMax: UInt64 = 1000
    private static let pollMicroseconds: UInt32 = 10_000

    package let path: String
    private let directory: String
    private let byteCount: Int

    package init(path: String, directory: String, byteCount: Int) {
        (self.path, self.directory, self.byteCount) = (path, directory, byteCount)
    }

    /// Tells one file from all others on the host, whatever its path is. Nil if there is none.
    package var identity: String? {
        var status = stat()
        return lstat(path, &status) == 0 ? Self.identity(status) : nil
    }

    package static func identity(of descriptor: Int32) -> String? {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? identity(status) : nil
    }

    private static func identity(_ status: stat) -> String { "\(status.st_dev):\(status.st_ino)" }

    /// Nil unless the path has a readable file of that node.
    package static func geometry(at path: String, owner: NodeID) -> DiskGeometry? {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        let descriptor = Glibc.open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        let header = try? BlockFile(descriptor, path: path).readLimitingWait(at: 0, byteCount: BlockFile.blockBytes)
        return header?.withUnsafeBytes { DiskGeometry(header: $0, owner: owner) }
    }

    // MARK: - Checks, which change nothing

    /// Throws, with exit code 2, if a start could not use the file. It need not exist yet, and a node may be using it.
    ///
    /// - Parameter mayBeAnotherUser: leaves out what depends on the user.
    package func check(mayBeAnotherUser: Bool = false) throws(CommandError) {
        var status = stat()
        let exists = lstat(path, &status) == 0
        if !exists, errno != ENOENT {
            let code = errno
            if code == EACCES, mayBeAnotherUser { return }
            throw refusal("use \(path)", code)
        }
        if exists { try requireOwnFile(status, mayBeAnotherUser: mayBeAnotherUser) }
        let nearest = exists ? path : DirectoryContents.nearestExisting(directory)
        if access(nearest, exists ? R_OK | W_OK : W_OK | X_OK) != 0 {
            let code = errno
            if code != EACCES || !mayBeAnotherUser { throw refusal("\(exists ? "write" : "create") \(path)", code) }
        }
        // A node whose file system has filled up since must still be able to restart.
        guard !exists || status.st_size < byteCount else { return }
        try requireSpace(at: nearest, allocated: exists ? status.st_blocks * 512 : 0)
    }

    /// Throws if a process has locked the file. Its own node's lock counts too.
    package func requireUnused() throws(CommandError) {
        let descriptor = Glibc.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        if flock(descriptor, LOCK_SH | LOCK_NB) != 0, errno == EWOULDBLOCK { throw inUse }
    }

    private func requireOwnFile(_ status: stat, mayBeAnotherUser: Bool) throws(CommandError) {
        guard status.st_mode & S_IFMT == S_IFREG else {
            let kind = status.st_mode & S_IFMT == S_IFLNK ? "a symbolic link" : "not a regular file"
            throw CommandError(.usage, "the disk tier's file \(path) is \(kind): remove it, or change disk.path")
        }
        guard mayBeAnotherUser || status.st_uid == geteuid() else {
            throw CommandError(
                .usage,
                """
                the disk tier's file \(path) belongs to the user \(status.st_uid), who could read the items: remove it, \
                or give it to the node's user \(geteuid())
                """
            )
        }
    }

    private func requireSpace(at place: String, allocated: Int) throws(CommandError) {
        var limit = rlimit()
        if getrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit) == 0, limit.rlim_cur < byteCount {
            throw refusal("allocate \(byteCount) bytes for \(path)", EFBIG)
        }
        var system = statvfs()
        // Some file systems report no size.
        guard statvfs(place, &system) == 0, system.f_blocks > 0 else { return }
        let room = Int128(system.f_bavail) * Int128(system.f_frsize) + Int128(allocated)
        guard room < byteCount else { return }
        throw CommandError(
            .usage,
            """
            the disk tier's file \(path) needs \((byteCount + (1 << 20) - 1) >> 20)MiB, but its file system has space \
            for only \(room >> 20)MiB: lower disk.size, or free space there
            """
        )
    }

    private var inUse: CommandError {
        CommandError(
            .usage,
            "the disk tier's file \(path) is in use by another process; give each node its own with --disk-path"
        )
    }

    private func refusal(_ operation: String, _ code: Int32) -> CommandError {
        refusal(SystemError(.other(operation), code))
    }

    private func refusal(_ error: SystemError) -> CommandError {
        let remedy =
            switch error.code {
            case EROFS: "; under systemd, add the directory to ReadWritePaths=; otherwise change disk.path"
            case EACCES, EPERM: "; give the directory to the node's user \(geteuid()), or change disk.path"
            case ENOSPC, EDQUOT: ", or lower disk.size"
            case EFBIG: "; lower disk.size, or raise the limit on file sizes (LimitFSIZE, ulimit -f)"
            default: "; check disk.path and the disk"
            }
        return CommandError(.usage, "\(error)\(remedy)")
    }

    // MARK: - A start

    /// Creates or opens the file, locks it and gives it its size. Every error has exit code 2.
    ///
    /// - Parameters:
    ///   - inherited: the previous process's file, which may be another one. It is closed then.
    ///   - allocates: whether a file that grows gets its space now.
    func open(inherited: Int32?, allocates: Bool) throws(CommandError) -> BlockFile {
        let isNew = identity == nil
        let descriptor = if let kept = keep(inherited) { kept } else { try openAndLock() }
        let file = BlockFile(descriptor, path: path)
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw refusal("use \(path)", errno) }
        try requireOwnFile(status, mayBeAnotherUser: false)
        // Kubernetes gives the group access whenever it mounts a volume.
        guard status.st_mode & 0o7777 == 0o600 || fchmod(descriptor, 0o600) == 0 else {
            throw refusal("make \(path) private", errno)
        }
        if status.st_size == 0 { file.overwriteInPlace() }
        do throws(SystemError) {
            if status.st_size < byteCount, allocates {
                try file.allocate(byteCount: byteCount)
            } else if status.st_size != byteCount, ftruncate(descriptor, byteCount) != 0 {
                throw .last(.other("resize \(path)"))
            }
        } catch {
            // A failed allocation keeps the space that it has got.
            _ = isNew ? unlink(path) : ftruncate(descriptor, status.st_size)
            throw refusal(error)
        }
        // Otherwise a power failure could remove the file that a saved store refers to.
        if isNew, allocates { try? WholeFile.sync(directory, .other("sync \(directory)")) }
        return file
    }

    private func keep(_ inherited: Int32?) -> Int32? {
        guard let inherited else { return nil }
        if let identity, identity == Self.identity(of: inherited) { return inherited }
        close(inherited)
        return nil
    }

    private func openAndLock() throws(CommandError) -> Int32 {
        do throws(SystemError) {
            try WholeFile.makeDirectory(directory, mode: 0o700)
        } catch {
            throw refusal(error)
        }
        let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw refusal("open \(path)", errno) }
        let deadline = SystemClock.monotonic().advanced(byMilliseconds: Self.lockMillisecondsMax)
        while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
            let code = errno
            guard code == EWOULDBLOCK, SystemClock.monotonic() < deadline else {
                close(descriptor)
                throw code == EWOULDBLOCK ? inUse : refusal("lock \(path)", code)
            }
            usleep(Self.pollMicroseconds)
        }
        return descriptor
    }
}

extension DiskFile {
    /// Nil without a disk tier.
    package init?(_ settings: DiskSettings, byteCount: Int?) {
        guard let path = settings.file, let directory = settings.directory, let byteCount else { return nil }
        // Only the last part of a path is created privately, and a trailing slash would hide which one that is.
        var trimmed = directory.unicodeScalars[...]
        while trimmed.count > 1, trimmed.last == "/" { trimmed.removeLast() }
        self.init(path: path, directory: String(trimmed), byteCount: byteCount)
    }
}
