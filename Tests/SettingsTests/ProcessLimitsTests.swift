import Testing

@testable import Settings

private func limits(_ cgroups: String, _ files: [String: String]) -> ProcessLimits {
    ProcessLimits {
        $0 == "/proc/self/cgroup" ? cgroups : files[$0] ?? files[String($0.dropFirst("/sys/fs/cgroup/".count))] ?? ""
    }
}

@Suite struct ProcessLimitsTests {
    @Test func `the least limit of a cgroup and its parents counts, the root included`() {
        let found = limits(
            "0::/system.slice/henge.service\n",
            [
                "memory.max": "1073741824\n", "system.slice/henge.service/memory.max": "max\n",
                "system.slice/memory.high": "536870912\n", "cpu.max": "max 100000\n",
                "system.slice/cpu.max": "150000 100000\n",
            ]
        )
        #expect(found.memoryBytes == 1 << 30 && found.memoryHighBytes == 1 << 29 && found.processors == 2)
    }

    @Test func `cgroup v1 is read too`() {
        let found = limits(
            "5:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n1:name=systemd:/\n",
            [
                "memory/memory.limit_in_bytes": "1073741824\n", "cpu/cpu.cfs_quota_us": "-1\n",
                "cpu/cpu.cfs_period_us": "100000\n", "cpu/docker/1f/cpu.cfs_quota_us": "50000\n",
                "cpu/docker/1f/cpu.cfs_period_us": "100000\n",
            ]
        )
        #expect(found.memoryBytes == 1 << 30 && found.processors == 1)
    }

    @Test func `the affinity limits the processors`() {
        #expect(limits("", ["/proc/self/status": "Name:\thenge\nCpus_allowed_list:\t0-3,8\n"]).processors == 5)
        #expect(limits("", [:]).processors == .max)
    }

    private func member(limit: Int, _ memory: String, workers: Int = 1) throws(SettingsError) -> NodeSettings {
        let machine = HostFacts(name: "n1", processors: 1, isRoot: true, memoryBytes: limit << 20)
        let flags = [flag("store.memory", memory), flag("cluster.seeds", "a"), flag("workers", "\(workers)")]
        return try resolve(flags: flags, host: machine).settings
    }

    @Test(arguments: [
        (128, "75%", "5 42"), (128, "120M", "7 40"), (256, "75%", "11 139"), (1024, "75%", "64 767"),
        (1024, "1G", "64 855"),
    ])
    func `the buffers and the store shrink until a node fits into its limit`(
        limit: Int,
        memory: String,
        wanted: String
    ) throws {
        let settings = try member(limit: limit, memory)
        #expect("\(settings.bufferBytes >> 20) \((settings.memoryBytes - settings.withheldBytes) >> 20)" == wanted)
    }

    @Test(arguments: [(64, 1), (128, 16)])
    func `a node that cannot fit into its limit is refused`(limit: Int, workers: Int) {
        #expect(throws: SettingsError.self) { try member(limit: limit, "75%", workers: workers) }
    }

    @Test(arguments: [1, 2, 4, 16, 64, 256])
    func `the least memory that the chart accepts is enough`(workers: Int) throws {
        #expect(try member(limit: 120 + 8 * workers, "75%", workers: workers).withheldBytes > 0)
    }

    @Test func `a percentage stays below memory.high, and a size above it is warned of`() throws {
        var machine = HostFacts(name: "n1", processors: 1, isRoot: true, memoryBytes: 8 << 30)
        machine.memoryHighBytes = 1000 << 20
        #expect(try resolve(flags: [flag("store.memory", "50%")], host: machine).settings.memoryBytes == 500 << 20)
        #expect(
            try resolve(flags: [flag("store.memory", "2G")], host: machine).warnings.first?.contains("memory.high")
                == true
        )
    }
}
