import Glibc

/// How many descriptors the process may have open.
package enum Descriptors {
    /// Raises the limit, as far as the process may, so that `wanted` descriptors can be open; never lowers it. Returns
    /// the limit that holds then.
    package static func raiseLimit(to wanted: Int) -> Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 0 }
        let target = rlim_t(clamping: wanted)
        guard limit.rlim_cur < target else { return Int(clamping: limit.rlim_cur) }
        // Try to raise the hard limit too, which only root may do.
        var raised = rlimit(rlim_cur: target, rlim_max: max(limit.rlim_max, target))
        if setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &raised) == 0 { return wanted }
        raised = rlimit(rlim_cur: min(limit.rlim_max, target), rlim_max: limit.rlim_max)
        if setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &raised) == 0 { limit = raised }
        return Int(clamping: limit.rlim_cur)
    }

    /// The open descriptors, without standard input, output and error.
    package static func open() -> [Int32] {
        guard let directory = opendir("/proc/self/fd") else { return [] }
        defer { closedir(directory) }
        var found: [Int32] = []
        while let entry = readdir(directory) {
            // An entry ends with its name's terminator, so the whole array must not be copied.
            let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
            let name = String(cString: (UnsafeRawPointer(entry) + offset).assumingMemoryBound(to: CChar.self))
            if let number = Int32(name), number > STDERR_FILENO, number != dirfd(directory) { found.append(number) }
        }
        return found
    }
}
