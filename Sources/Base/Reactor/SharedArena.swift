import CLinux
import ClusterCore
import Glibc
import Synchronization

/// Equal regions of one memfd, so that the next process can map the same memory. `allocate` returns them in order.
///
/// The kernel gives shared memory no huge pages by default, but `prepare` can ask for them without privileges. Core dumps
/// omit the regions: they would take long to write, and hold the clients' data.
package final class SharedArena: MemorySource {
    /// From this size on huge pages are worth their zeroing.
    private static let hugePagesFromBytes = 32 << 20
    private static let hugePageBytes = 2 << 20

    private struct Region {
        /// Nil before `allocate` and after `release`.
        var address: UInt?
        var preparedBytes = 0
    }

    package let descriptor: Int32
    private let regionBytes: Int
    private let stride: Int
    private let state: Mutex<(next: Int, regions: [Region])>
    private let lacksHugePages: @Sendable (SystemError) -> Void
    private let hasReportedHugePages = Atomic(false)

    /// - Parameters:
    ///   - inherited: the memfd of an arena of the same sizes; nil for a new one.
    ///   - lacksHugePages: called once, when the kernel first refuses a huge page.
    package init(
        regions: Int,
        regionBytes: Int,
        inherited: Int32? = nil,
        lacksHugePages: @escaping @Sendable (SystemError) -> Void = { _ in }
    ) throws(SystemError) {
        let stride = (regionBytes + Self.hugePageBytes - 1) & -Self.hugePageBytes
        descriptor = if let inherited { inherited } else { try Self.create(bytes: regions * stride) }
        self.regionBytes = regionBytes
        self.stride = stride
        self.lacksHugePages = lacksHugePages
        state = Mutex((0, Array(repeating: Region(), count: regions)))
    }

    private static func create(bytes: Int) throws(SystemError) -> Int32 {
        let operation = SystemError.Operation.other("create \(bytes) bytes of shared memory")
        // Beyond this limit, the kernel would send SIGXFSZ.
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit)
        guard limit.rlim_cur >= bytes else { throw SystemError(operation, EFBIG) }
        let descriptor = clinux_memfd_create("henge-store")
        guard descriptor >= 0 else { throw .last(operation) }
        guard ftruncate(descriptor, off_t(bytes)) == 0 else {
            let error = SystemError.last(operation)
            close(descriptor)
            throw error
        }
        return descriptor
    }

    deinit { close(descriptor) }

    /// The memory that the arena occupies, whether or not this process has touched it.
    package var occupiedBytes: Int {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? Int(status.st_blocks) * 512 : 0
    }

    package func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        precondition(byteCount <= regionBytes, "\(byteCount) bytes in a region of \(regionBytes)")
        return state.withLock { state in
            let start = map(state.next)
            state.regions[state.next] = Region(address: UInt(bitPattern: start))
            state.next += 1
            return UInt(bitPattern: start)
        }.region(count: byteCount)
    }

    package func release(_ region: UnsafeMutableRawBufferPointer) {
        let address = UInt(bitPattern: region.baseAddress)
        state.withLock { state in
            for index in state.regions.indices where state.regions[index].address == address {
                state.regions[index].address = nil
            }
        }
        munmap(region.baseAddress, stride)
    }

    /// Maps a region for the duration of `body`, to save or load it.
    package func withRegion<Result, Failure>(
        _ index: Int,
        _ body: (UnsafeMutableRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let start = map(index)
        defer { munmap(start, stride) }
        return try body(UnsafeMutableRawBufferPointer(start: start, count: regionBytes))
    }

    /// Backs the start of an allocated region with huge pages. Each new one takes a fraction of a millisecond.
    package func prepare(_ index: Int, bytes: Int) {
        guard regionBytes >= Self.hugePagesFromBytes else { return }
        var (isDone, code) = (false, Int32(0))
        while !isDone {
            isDone = state.withLock { state in
                let region = state.regions[index]
                guard let address = region.address, region.preparedBytes < bytes,
                    region.preparedBytes + Self.hugePageBytes <= regionBytes
                else { return true }
                let page = UnsafeMutableRawPointer(bitPattern: address + UInt(region.preparedBytes))
                code = clinux_collapse_huge_page(page) == 0 ? 0 : errno
                state.regions[index].preparedBytes += Self.hugePageBytes
                return false
            }
            noteCollapse(code)
        }
    }

    /// The same for a part of `withRegion`'s mapping that begins at a multiple of 2 MiB.
    package func prepare(_ part: UnsafeMutableRawBufferPointer) {
        guard regionBytes >= Self.hugePagesFromBytes, let start = part.baseAddress else { return }
        for page in 0..<(part.count / Self.hugePageBytes) {
            noteCollapse(clinux_collapse_huge_page(start + page * Self.hugePageBytes) == 0 ? 0 : errno)
        }
    }

    /// The memory works without huge pages too. `EAGAIN` and `EBUSY` concern only one page at one moment.
    private func noteCollapse(_ code: Int32) {
        guard ![0, EAGAIN, EBUSY].contains(code), !hasReportedHugePages.exchange(true, ordering: .relaxed) else {
            return
        }
        lacksHugePages(SystemError(.other("get a huge page with MADV_COLLAPSE"), code))
    }

    /// Returns all memory to the kernel. No region may be in use.
    package func discard() { _ = ftruncate(descriptor, 0) }

    /// Maps a region at a multiple of the size of a huge page.
    private func map(_ index: Int) -> UnsafeMutableRawPointer {
        let extra = Self.hugePageBytes
        let room = mmap(nil, stride + extra, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
        guard let room, room != MAP_FAILED else {
            preconditionFailure("the system has no \(stride) bytes of address space for a shard (errno \(errno))")
        }
        let skip = extra - Int(bitPattern: room) & (extra - 1)
        let start = room + skip
        let mapped = mmap(start, stride, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, descriptor, index * stride)
        precondition(mapped == start, "cannot map \(stride) bytes of shared memory (errno \(errno))")
        munmap(room, skip)
        if skip < extra { munmap(start + stride, extra - skip) }
        madvise(start, stride, MADV_DONTDUMP)
        if regionBytes >= Self.hugePagesFromBytes { madvise(start, stride, MADV_HUGEPAGE) }
        return start
    }
}

extension UInt {
    fileprivate func region(count: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: UnsafeMutableRawPointer(bitPattern: self), count: count)
    }
}
