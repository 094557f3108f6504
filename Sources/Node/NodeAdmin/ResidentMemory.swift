import Reactor

/// The memory that this process occupies.
///
/// The kernel counts only the pages of the store that the process has touched, and after a hot restart those are few.
enum ResidentMemory {
    /// - Parameter storeBytes: what the store's shared memory occupies.
    static func bytes(storeBytes: Int) -> Int? {
        let status = (try? WholeFile.read("/proc/self/status")) ?? []
        return bytes(status: String(decoding: status, as: UTF8.self), storeBytes: storeBytes)
    }

    /// - Parameter status: see proc_pid_status(5).
    static func bytes(status: String, storeBytes: Int) -> Int? {
        let lines = status.split(separator: "\n").map { $0.split(whereSeparator: \.isWhitespace) }
        func field(_ name: Substring) -> Int? {
            lines.first { $0.count > 1 && $0[0] == name }.flatMap { Int($0[1]) }.map { $0 * 1024 }
        }
        guard let resident = field("VmRSS:") else { return nil }
        // gVisor does not say how much of it is shared.
        return resident + max(0, storeBytes - (field("RssShmem:") ?? resident))
    }
}
