import CLinux
package import ClusterCore
import Glibc
import Synchronization

/// A store's memory in a memfd, so that the next process can map it too. It is mapped once at a time.
///
/// The kernel gives shared memory no huge pages by default, but `prepare` can ask for them without privileges. Core dumps
/// omit the arena: it would take long to write, and holds the clients' data.
package final class SharedArena: MemorySource {
    package static let hugePageBytes = 2 << 20
    /// From this size on huge pages are worth their zeroing.
    private static let hugePagesFromBytes = 32 << 20
    /// The bytes that one system call unmaps or frees. Each call delays other threads.
    private static let stepBytes = 64 << 20

    private struct State {
        var fileBytes: Int
        /// Nil before `allocate` and after `release`.
        var mapping: (address: UInt, byteCount: Int)?
    }

    package let descriptor: Int32
    private let state: Mutex<State>
    private let lacksHugePages: @Sendable (SystemError) -> Void
    private let hasReportedHugePages = Atomic(false)

    /// - Parameters:
    ///   - inherited: the memfd of another arena, which is extended if it is smaller; nil for a new one. It is the caller's
    ///     again if this throws.
    ///   - lacksHugePages: called once, when the kernel first refuses a huge page.
    package init(
        bytes: Int,
        inherited: Int32? = nil,
        lacksHugePages: @escaping @Sendable (SystemError) -> Void = { _ in }
    ) throws(SystemError) {
        let operation = SystemError.Operation.other("create \(bytes) bytes of shared memory")
        let descriptor = inherited ?? clinux_memfd_create("henge-store")
        guard descriptor >= 0 else { throw .last(operation) }
        var (status, limit) = (stat(), rlimit())
        fstat(descriptor, &status)
        // Beyond this limit, the kernel would send SIGXFSZ.
        getrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit)
        guard status.st_size >= bytes || (limit.rlim_cur >= bytes && ftruncate(descriptor, off_t(bytes)) == 0) else {
            let error = limit.rlim_cur >= bytes ? SystemError.last(operation) : SystemError(operation, EFBIG)
            if inherited == nil { close(descriptor) }
            throw error
        }
        self.descriptor = descriptor
        self.lacksHugePages = lacksHugePages
        state = Mutex(State(fileBytes: max(status.st_size, bytes)))
    }

    deinit { close(descriptor) }

    package var privateMemory: any MemorySource { MappedMemory() }

    /// The memory that the arena occupies, whether or not this process has touched it.
    package var occupiedBytes: Int {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? Int(status.st_blocks) * 512 : 0
    }

    /// Maps the start of the arena at a multiple of the size of a huge page.
    package func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        let (extra, mappedBytes) = (Self.hugePageBytes, Self.roundUp(byteCount))
        let room = mmap(nil, mappedBytes + extra, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
        guard let room, room != MAP_FAILED else {
            preconditionFailure("the system has no \(byteCount) bytes of address space for the store (errno \(errno))")
        }
        let skip = extra - Int(bitPattern: room) & (extra - 1)
        let start = room + skip
        let mapped = mmap(start, mappedBytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, descriptor, 0)
        precondition(mapped == start, "cannot map \(byteCount) bytes of shared memory (errno \(errno))")
        munmap(room, skip)
        if skip < extra { munmap(start + mappedBytes, extra - skip) }
        madvise(start, mappedBytes, MADV_DONTDUMP)
        if byteCount >= Self.hugePagesFromBytes { madvise(start, mappedBytes, MADV_HUGEPAGE) }
        let address = UInt(bitPattern: start)
        state.withLock { state in
            precondition(byteCount <= state.fileBytes, "\(byteCount) bytes of an arena of \(state.fileBytes)")
            state.mapping = (address, byteCount)
        }
        return UnsafeMutableRawBufferPointer(start: start, count: byteCount)
    }

    /// Unmaps the arena. Its content stays.
    package func release(_ region: UnsafeMutableRawBufferPointer) {
        state.withLock { $0.mapping = nil }
        let mappedBytes = Self.roundUp(region.count)
        for offset in stride(from: 0, to: mappedBytes, by: Self.stepBytes) {
            munmap(region.baseAddress?.advanced(by: offset), min(Self.stepBytes, mappedBytes - offset))
        }
    }

    /// Maps the start of the arena for the duration of `body`, to load it.
    package func withMapping<Result, Failure>(
        byteCount: Int,
        _ body: (UnsafeMutableRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let region = allocate(byteCount: max(1, byteCount))
        defer { release(region) }
        return try body(region)
    }

    /// Backs those parts of a range with huge pages that fill one. Each new one takes a fraction of a millisecond.
    package func prepare(_ range: Range<Int>) {
        for offset in stride(
            from: Self.roundUp(range.lowerBound),
            through: range.upperBound - Self.hugePageBytes,
            by: Self.hugePageBytes
        ) {
            let code: Int32? = state.withLock { state in
                guard let mapping = state.mapping, state.fileBytes >= Self.hugePagesFromBytes,
                    offset + Self.hugePageBytes <= min(mapping.byteCount, state.fileBytes)
                else { return nil }
                let page = UnsafeMutableRawPointer(bitPattern: mapping.address + UInt(offset))
                return clinux_collapse_huge_page(page) == 0 ? 0 : errno
            }
            guard let code else { return }
            // The memory works without huge pages too. `EAGAIN` and `EBUSY` concern only one page at one moment.
            if ![0, EAGAIN, EBUSY].contains(code), !hasReportedHugePages.exchange(true, ordering: .relaxed) {
                lacksHugePages(SystemError(.other("get a huge page with MADV_COLLAPSE"), code))
            }
        }
    }

    package func trim(to byteCount: Int) -> Bool {
        // `prepare` may hold the lock for a long time in all.
        state.withLockIfAvailable { state in
            guard state.fileBytes > byteCount else { return true }
            state.fileBytes = max(byteCount, state.fileBytes - Self.stepBytes)
            _ = ftruncate(descriptor, off_t(state.fileBytes))
            return state.fileBytes == byteCount
        } ?? false
    }

    /// Returns all memory to the kernel. The arena must not be in use.
    package func discard() { _ = ftruncate(descriptor, 0) }

    private static func roundUp(_ bytes: Int) -> Int { (bytes + hugePageBytes - 1) & -hugePageBytes }
}
