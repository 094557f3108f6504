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
