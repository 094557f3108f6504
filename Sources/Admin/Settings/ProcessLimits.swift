/// The limits that the CPU affinity and the cgroups (v1 and v2) put on this process. `Int.max` is no limit.
struct ProcessLimits: Hashable {
    private(set) var memoryBytes = Int.max
    private(set) var memoryHighBytes = Int.max
    /// A quota is rounded up.
    private(set) var processors = Int.max

    /// - Parameter read: the content of a file of /proc or /sys; empty if there is none.
    init(reading read: (String) -> String) {
        func numbers(_ path: String) -> [Int?] { read(path).split(whereSeparator: \.isWhitespace).map { Int($0) } }
        func limit(_ path: String) -> Int { numbers(path).first?.flatMap { $0 > 0 ? $0 : nil } ?? .max }
        processors = Self.allowedProcessors(status: read("/proc/self/status"))
        // Lines such as `0::/system.slice/henge.service` in v2, and `4:cpu,cpuacct:/docker/1f` in v1.
        for line in read("/proc/self/cgroup").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let controllers = fields[1].split(separator: ",")
            // A container may see its own cgroup at the root, whatever the path is.
            let names = fields[2].split(separator: "/")
            for depth in 0...names.count {
                let path = names.prefix(depth).map { "/" + $0 }.joined()
                if controllers.isEmpty {
                    memoryBytes = min(memoryBytes, limit("/sys/fs/cgroup\(path)/memory.max"))
                    memoryHighBytes = min(memoryHighBytes, limit("/sys/fs/cgroup\(path)/memory.high"))
                    noteQuota(numbers("/sys/fs/cgroup\(path)/cpu.max"))
                }
                if controllers.contains("memory") {
                    memoryBytes = min(memoryBytes, limit("/sys/fs/cgroup/memory\(path)/memory.limit_in_bytes"))
                }
                if controllers.contains("cpu") {
                    noteQuota(["quota", "period"].flatMap { numbers("/sys/fs/cgroup/cpu\(path)/cpu.cfs_\($0)_us") })
                }
            }
        }
    }

    /// - Parameter numbers: the quota and its period.
    private mutating func noteQuota(_ numbers: [Int?]) {
        guard numbers.count == 2, let quota = numbers[0], let period = numbers[1], quota > 0, period > 0 else { return }
        processors = min(processors, (quota - 1) / period + 1)
    }

    /// Counts a line such as `Cpus_allowed_list: 0-3,8`.
    private static func allowedProcessors(status: String) -> Int {
        let name = "Cpus_allowed_list:"
        guard let line = status.split(separator: "\n").first(where: { $0.hasPrefix(name) }) else { return .max }
        let count = line.dropFirst(name.count).unwrapped.split(separator: ",").reduce(0) { count, range in
            let ends = range.split(separator: "-").compactMap { Int($0) }
            return count + (ends.count == 2 ? ends[1] - ends[0] + 1 : ends.count)
        }
        return count > 0 ? count : .max
    }
}
