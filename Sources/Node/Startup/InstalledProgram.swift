import Glibc
import Synchronization

/// The file that the next restart executes.
final class InstalledProgram: Sendable {
    private static let partBytes = 64 << 10

    let path: String
    /// The last comparison of the contents, with the device, inode and change time that the installed file had.
    private let compared = Mutex<(file: [Int], differs: Bool)?>(nil)

    init(path: String) { self.path = path }

    /// Nil if it has the content of `running`, or if either file cannot be read.
    func warning(running: String = "/proc/self/exe") -> String? {
        guard differs(from: running) else { return nil }
        return """
            the process runs another program than the installed \(path): run 'henge restart', and correct what that \
            refuses before the next stop
            """
    }

    private func differs(from running: String) -> Bool {
        var (installed, own) = (stat(), stat())
        guard stat(path, &installed) == 0, stat(running, &own) == 0 else { return false }
        if installed.st_dev == own.st_dev, installed.st_ino == own.st_ino { return false }
        if installed.st_size != own.st_size { return true }
        let file: [Int] = [
            Int(truncatingIfNeeded: installed.st_dev), Int(truncatingIfNeeded: installed.st_ino),
            installed.st_ctim.tv_sec, installed.st_ctim.tv_nsec,
        ]
        if let last = compared.withLock({ $0 }), last.file == file { return last.differs }
        guard let result = contentDiffers(from: running) else { return false }
        compared.withLock { $0 = (file, result) }
        return result
    }

    /// Nil if a file cannot be opened.
    private func contentDiffers(from running: String) -> Bool? {
        guard let one = fopen(path, "re") else { return nil }
        defer { fclose(one) }
        guard let other = fopen(running, "re") else { return nil }
        defer { fclose(other) }
        var first = [UInt8](repeating: 0, count: Self.partBytes)
        var second = first
        while true {
            let count = fread(&first, 1, Self.partBytes, one)
            guard count > 0, fread(&second, 1, count, other) == count else { return false }
            if memcmp(first, second, count) != 0 { return true }
        }
    }
}
