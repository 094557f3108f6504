import ClusterCore

/// Block-aligned buffers for the reads of one event loop.
///
/// They come from one mapping, always at the lowest address that fits. So only as many pages are ever touched as were needed
/// at once, and a read causes no page fault. A buffer that does not fit gets a mapping of its own.
struct ReadBuffers: ~Copyable {
    private let memory: UnsafeMutableRawBufferPointer
    /// The parts of `memory` that are in use, in ascending order.
    private var used: [Range<Int>] = []

    init(byteCount: Int) {
        memory = MappedMemory().allocate(byteCount: Self.wholeBlocks(byteCount))
        used.reserveCapacity(FileReader.readsMax)
    }

    deinit { MappedMemory().release(memory) }

    mutating func take(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        let length = Self.wholeBlocks(byteCount)
        var (start, place) = (0, 0)
        while place < used.count, used[place].lowerBound - start < length {
            (start, place) = (used[place].upperBound, place + 1)
        }
        guard start + length <= memory.count else { return MappedMemory().allocate(byteCount: byteCount) }
        used.insert(start..<(start + length), at: place)
        return UnsafeMutableRawBufferPointer(rebasing: memory[start..<(start + byteCount)])
    }

    mutating func giveBack(_ buffer: UnsafeMutableRawBufferPointer) {
        let start = Int(bitPattern: buffer.baseAddress) - Int(bitPattern: memory.baseAddress)
        guard let place = used.firstIndex(where: { $0.lowerBound == start }) else {
            return MappedMemory().release(buffer)
        }
        used.remove(at: place)
    }

    private static func wholeBlocks(_ bytes: Int) -> Int { (bytes + BlockFile.blockBytes - 1) & -BlockFile.blockBytes }
}
