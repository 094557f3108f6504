import Glibc
import Logging
import Reactor

/// The file of memcached's `-P`.
struct PidFile {
    private let path: String
    private let content = Array("\(getpid())\n".utf8)

    /// Writes the file in place, because its directory may be root's. As in memcached, a failure does not stop the node.
    init(writing path: String, logger: Logger) {
        self.path = path
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0o644)
        defer { if descriptor >= 0 { close(descriptor) } }
        if descriptor >= 0, WholeFile.write(content, to: descriptor) { return }
        let error = SystemError.last(.other("write \(path)"))
        logger.warning("running without a pid file", metadata: ["reason": "\(error)"])
    }

    /// Removes the file, unless it is a device or names another process by now.
    func remove() {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return }
        if (try? WholeFile.read(path, bytesMax: content.count)) == content { unlink(path) }
    }
}
