package import ClusterCore
import Glibc

/// Anonymous mappings. They come zeroed, and the system commits only the pages that are touched. Core dumps omit them.
///
/// A region of many megabytes asks for huge pages, which save a level of address translation on a random access.
package struct MappedMemory: MemorySource {
    /// From this size on huge pages are worth their zeroing.
    private static let hugePagesFromBytes = 4 << 20
    private static let hugePageBytes = 2 << 20

    package init() {}

    package var privateMemory: any MemorySource { self }

    package func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        let isHuge = byteCount >= Self.hugePagesFromBytes
        // A region that begins within a huge page would leave its first part in small ones.
        let extra = isHuge ? Self.hugePageBytes : 0
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
        guard let raw = mmap(nil, byteCount + extra, PROT_READ | PROT_WRITE, flags, -1, 0), raw != MAP_FAILED else {
            preconditionFailure("the system has no \(byteCount) bytes of address space for the store (errno \(errno))")
        }
        madvise(raw, byteCount + extra, MADV_DONTDUMP)
        guard isHuge else { return UnsafeMutableRawBufferPointer(start: raw, count: byteCount) }
        let skip = Self.hugePageBytes - Int(bitPattern: raw) & (Self.hugePageBytes - 1)
        munmap(raw, skip)
        if skip < extra { munmap(raw + skip + (byteCount + 4095) & -4096, extra - skip) }
        madvise(raw + skip, byteCount, MADV_HUGEPAGE)
        return UnsafeMutableRawBufferPointer(start: raw + skip, count: byteCount)
    }

    package func release(_ region: UnsafeMutableRawBufferPointer) {
        munmap(region.baseAddress, region.count)
    }
}
