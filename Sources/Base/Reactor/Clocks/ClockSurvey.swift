package import ClusterCore
import Glibc

/// What the system's files say about this machine's clock. They are all in `/sys` and `/dev`, because the units hide
/// `/proc/cpuinfo`.
package struct ClockSurvey: Sendable {
    /// The PTP clocks that ask the host at each reading, by their names in sysfs, with the links that udev makes.
    private static let hostClocks = [
        (name: "KVM virtual PTP", link: "/dev/ptp_kvm"), (name: "ptp_vmw", link: "/dev/ptp_vmw"),
    ]
    /// A machine has one PTP clock for each port of some network cards.
    private static let clockCountMax = 64
    /// `X86_FEATURE_HYPERVISOR` in the processor's modalias.
    private static let hypervisorFeature: Substring = "009F"
    /// The platforms whose makers document that the clock runs on; `docs/internals/clocks.md` has the sources.
    private static let runningProducts = ["Google Compute Engine"]
    /// Words that give a hypervisor away although it hides the processor's flag.
    private static let virtualWords: Set<Substring> = [
        "kvm-clock", "xen", "hyperv_clocksource_tsc_page", "hyperv_clocksource_msr", "qemu", "kvm", "vmware",
        "virtualbox", "virtual", "bochs", "parallels", "bhyve", "openstack",
    ]

    package let evidence: ClockEvidence
    /// Nil if the process can read no device of the host.
    package let hostClock: HostClock?

    /// - Parameter root: the directory that has `sys` and `dev`; tests pass one with recorded files.
    package init(root: String = "") {
        func text(_ path: String) -> String {
            let bytes = (try? WholeFile.read(root + path, bytesMax: 4096)) ?? []
            return String(decoding: bytes.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        }
        func exists(_ path: String) -> Bool { access(root + path, F_OK) == 0 }
        let numbers = (0..<Self.clockCountMax).filter { number in
            exists("/sys/class/ptp/ptp\(number)")
                && Self.hostClocks.map(\.name).contains(text("/sys/class/ptp/ptp\(number)/clock_name"))
        }
        let clocks = Self.hostClocks.map(\.link) + numbers.map { "/dev/ptp\($0)" }
        hostClock = HostClock(clocks: clocks.map { root + $0 }, markers: [root + "/dev/vmclock0"])
        if hostClock != nil {
            evidence = .hostClock
        } else if Self.runningProducts.contains(text("/sys/class/dmi/id/product_name")) {
            evidence = .runningClock
        } else if !numbers.isEmpty || exists("/sys/class/misc/vmclock0") {
            evidence = .unreadableHostClock
        } else {
            evidence = Self.platform(reading: text)
        }
    }

    private static func platform(reading text: (_ path: String) -> String) -> ClockEvidence {
        let processor = text("/sys/devices/system/cpu/modalias")
        let isX86 = processor.hasPrefix("cpu:type:x86,")
        let features = processor.split(separator: ",").dropFirst(2)
        let words = [
            "/sys/hypervisor/type", "/sys/devices/system/clocksource/clocksource0/available_clocksource",
            "/sys/class/dmi/id/sys_vendor", "/sys/class/dmi/id/product_name",
        ].flatMap { text($0).lowercased().split { $0 == " " || $0 == "," } }
        if (isX86 && features.contains(hypervisorFeature)) || words.contains(where: virtualWords.contains) {
            return .virtualMachine
        }
        // Other processors have no such flag, so its absence proves nothing.
        return isX86 && !features.isEmpty ? .noHypervisor : .unknown
    }
}
