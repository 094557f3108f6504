import ClusterCore
import Foundation
import Reactor
import Testing

/// The files of the KVM guest are recorded from one, with the list of features shortened. The others follow the formats
/// of the kernel's drivers.
@Suite final class ClockSurveyTests {
    private static let processor = "/sys/devices/system/cpu/modalias"
    private static let sources = "/sys/devices/system/clocksource/clocksource0/available_clocksource"
    private static let product = "/sys/class/dmi/id/product_name"
    private static let guest = [
        processor: "cpu:type:x86,ven0002fam0017mod0001:feature:,0000,0002,0003,009D,009E,009F,00C0,02AB,02AC",
        sources: "tsc kvm-clock ",
    ]
    private static let metal = [
        processor: "cpu:type:x86,ven0000fam0006mod009F:feature:,0000,0001,0002,009D,009E,00C0,019F",
        sources: "tsc hpet acpi_pm ", product: "PowerEdge R640",
    ]
    private static let arm = [processor: "cpu:type:aarch64:feature:,0000,0001,0002,0003", sources: "arch_sys_counter "]

    private let root = "/tmp/henge-test-\(UInt64.random(in: 0...UInt64.max))"

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ bytes: [UInt8], to path: String) throws {
        let url = URL(filePath: root + path)
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: url)
    }

    private func survey(_ base: [String: String], _ further: [String: String] = [:]) throws -> ClockSurvey {
        for (path, text) in base.merging(further, uniquingKeysWith: { $1 }) {
            try write(Array("\(text)\n".utf8), to: path)
        }
        return ClockSurvey(root: root)
    }

    /// The start of a vmclock page, of version 1.
    private func page(magic: String = "VCLK", marker: UInt8) -> [UInt8] {
        Array(magic.utf8) + [0, 16, 0, 0, 1, 0, 1, 0, 2, 0, 0, 0] + [marker] + Array(repeating: 0, count: 4079)
    }

    @Test(
        arguments: [
            ([:], [:], .unknown),
            (metal, [:], .noHypervisor),
            (metal, ["/sys/class/ptp/ptp0/clock_name": "mlx5_ptp"], .noHypervisor),
            (metal, [processor: "cpu:type:x86,"], .unknown),
            (metal, ["/sys/hypervisor/type": "xen"], .virtualMachine),
            (metal, ["/sys/class/dmi/id/sys_vendor": "VMware, Inc."], .virtualMachine),
            (metal, [sources: "tsc kvm-clock "], .virtualMachine),
            (arm, [:], .unknown),
            (arm, [product: "KVM Virtual Machine"], .virtualMachine),
            (arm, [product: "Google Compute Engine"], .runningClock),
            (guest, [:], .virtualMachine),
            (guest, [sources: "tsc "], .virtualMachine),
            (guest, [product: "Google Compute Engine"], .runningClock),
            (guest, ["/sys/class/ptp/ptp0/clock_name": "hyperv"], .virtualMachine),
            (guest, ["/sys/class/ptp/ptp2/clock_name": "KVM virtual PTP"], .unreadableHostClock),
            (guest, ["/sys/class/ptp/ptp0/clock_name": "ptp_vmw", "/dev/ptp0": "no clock"], .unreadableHostClock),
            (guest, ["/sys/class/misc/vmclock0/dev": "10:262", "/dev/vmclock0": "VCLK"], .unreadableHostClock),
        ] as [([String: String], [String: String], ClockEvidence)]
    )
    func `the system's files decide`(base: [String: String], further: [String: String], evidence: ClockEvidence) throws
    {
        let survey = try survey(base, further)
        #expect(survey.evidence == evidence && survey.hostClock == nil)
    }

    @Test func `a vmclock page is a clock of the host, and shows a migration`() throws {
        try write(page(marker: 7), to: "/dev/vmclock0")
        let survey = try survey(Self.guest)
        let clock = try #require(survey.hostClock)
        let before = clock.read()
        #expect(survey.evidence == .hostClock && clock.read() == before)

        let file = try FileHandle(forWritingTo: URL(filePath: root + "/dev/vmclock0"))
        try file.write(contentsOf: page(marker: 8))
        try file.close()
        #expect(clock.read().differs(from: before, by: 1000) && !clock.read().hasFailed)
    }

    @Test func `a page of another kind is no evidence`() throws {
        try write(page(magic: "JUNK", marker: 7), to: "/dev/vmclock0")
        #expect(try survey(Self.guest).evidence == .virtualMachine)
    }
}
