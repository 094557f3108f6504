import CacheStore
import ClusterCore
import Glibc
import Reactor

/// Private memory for the part of a store that is saved. Unlike a memfd, it is not subject to the limit on file sizes.
///
/// Sendable because one thread uses it.
final class ScratchArena: MemorySource, ArenaReader, @unchecked Sendable {
    private let region: UnsafeMutableRawBufferPointer

    init(byteCount: Int) { region = MappedMemory().allocate(byteCount: byteCount) }

    deinit { MappedMemory().release(region) }

    var privateMemory: any MemorySource { MappedMemory() }

    func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        precondition(byteCount <= region.count, "\(byteCount) bytes of an arena of \(region.count)")
        return .init(rebasing: region[..<byteCount])
    }

    func release(_ region: UnsafeMutableRawBufferPointer) {}

    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) {
        bytes.copyMemory(from: .init(rebasing: region[offset..<(offset + bytes.count)]))
    }

    func discard(_ range: Range<Int>) {
        // The kernel would round a part of a page up.
        guard range.count.isMultiple(of: Int(getpagesize())) else { return }
        madvise(region.baseAddress?.advanced(by: range.lowerBound), range.count, MADV_DONTNEED)
    }
}
