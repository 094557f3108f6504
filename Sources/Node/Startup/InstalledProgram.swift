import Glibc

/// The file that the next restart executes.
struct InstalledProgram {
    private static let partBytes = 64 << 10

    let path: String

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
        guard let one = fopen(path, "re") else { return false }
        defer { fclose(one) }
        guard let other = fopen(running, "re") else { return false }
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
