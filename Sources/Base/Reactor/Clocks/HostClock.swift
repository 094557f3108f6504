package import ClusterCore
import Glibc
import Synchronization

/// The devices through which a virtual machine reads its host's clock, and a marker of disruptions.
///
/// Sendable because the page is only read, atomically, and stays mapped until `deinit`.
package final class HostClock: @unchecked Sendable {
    /// The start of `struct vmclock_abi` in Linux's `vmclock-abi.h`: "VCLK", and the offsets of two fields.
    private static let vmclock: (magic: UInt32, versionOffset: Int, markerOffset: Int) = (0x4b4c_4356, 8, 16)
    /// A reading of the host's clock that takes longer was preempted, and is repeated.
    private static let readingNanosecondsMax: UInt64 = 1_000_000
    private static let attemptsMax = 4

    /// A PTP clock that returns the host's time.
    private let descriptor: Int32?
    private let page: UnsafeMutableRawPointer?

    /// Uses the first device of each kind that works; nil if none does.
    package init?(clocks: [String], markers: [String]) {
        descriptor = clocks.lazy.compactMap(Self.openClock).first { _ in true }
        page = markers.lazy.compactMap(Self.mapPage).first { _ in true }
        if descriptor == nil, page == nil { return nil }
    }

    deinit {
        if let descriptor { close(descriptor) }
        if let page { munmap(page, Int(getpagesize())) }
    }

    /// A marker costs one load, and a clock a system call that leaves the virtual machine.
    package func read() -> HostReading {
        var reading = HostReading()
        if let descriptor {
            guard let lead = Self.leadMilliseconds(of: descriptor) else { return .failed }
            reading.leadMilliseconds = lead
        }
        if let page {
            atomicMemoryFence(ordering: .acquiring)
            let marker = (page + Self.vmclock.markerOffset).assumingMemoryBound(to: Atomic<UInt64>.self)
            // Without its top bit, no marker equals that of `HostReading.failed`.
            reading.marker = marker.pointee.load(ordering: .acquiring) & (.max >> 1)
        }
        return reading
    }

    private static func leadMilliseconds(of descriptor: Int32) -> Int64? {
        // The kernel's FD_TO_CLOCKID.
        let clock = (~descriptor << 3) | 3
        var (time, before) = (timespec(), Instant(nanoseconds: 0))
        for _ in 0..<attemptsMax {
            before = SystemClock.monotonic()
            guard clock_gettime(clock, &time) == 0 else { return nil }
            if SystemClock.monotonic().nanoseconds(since: before) <= readingNanosecondsMax { break }
        }
        let host = Int64(time.tv_sec) &* 1_000_000_000 &+ Int64(time.tv_nsec)
        return (host &- Int64(truncatingIfNeeded: before.nanoseconds)) / 1_000_000
    }

    private static func openClock(_ path: String) -> Int32? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        if leadMilliseconds(of: descriptor) != nil { return descriptor }
        close(descriptor)
        return nil
    }

    private static func mapPage(_ path: String) -> UnsafeMutableRawPointer? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        // The header is read first, because a page beyond the end of a plain file would raise SIGBUS.
        var header = [UInt8](repeating: 0, count: vmclock.markerOffset + 8)
        guard Glibc.read(descriptor, &header, header.count) == header.count,
            header.withUnsafeBytes({ $0.loadUnaligned(as: UInt32.self) }) == vmclock.magic,
            header.withUnsafeBytes({ $0.loadUnaligned(fromByteOffset: vmclock.versionOffset, as: UInt16.self) }) == 1,
            let page = mmap(nil, Int(getpagesize()), PROT_READ, MAP_SHARED, descriptor, 0), page != MAP_FAILED
        else { return nil }
        return page
    }
}
