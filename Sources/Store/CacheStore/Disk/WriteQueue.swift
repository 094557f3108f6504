import Glibc

/// The bytes that are on their way to the file, in order.
///
/// Records are gathered in a ring buffer, where they can still be read. Summaries and headers bring their own memory.
struct WriteQueue: ~Copyable {
    /// A write that has not completed, as an image stores it.
    struct Saved: Sendable {
        var offset: Int
        var bytes: [UInt8]
        /// The region whose summary it is.
        var summaryOf: Int?
    }

    private struct Write {
        var offset: Int
        var bytes: UnsafeMutableRawBufferPointer
        /// The end of the bytes in the ring; nil if the bytes are an allocation of their own.
        var ringEnd: Int?
        var summaryOf: Int?

        var end: Int { offset + bytes.count }
    }

    private static let blockBytes = DiskConfiguration.blockBytes

    private let ring: UnsafeMutableRawBufferPointer
    /// Records are written once there are so many bytes of them.
    private let batchBytes: Int
    /// Positions in the ring buffer. They keep increasing when it wraps around.
    private var head = 0
    private var tail = 0
    /// The last bytes before `head`, which belong to no write yet. They end at `cursor` in the file.
    private var openBytes = 0
    private(set) var cursor = 0
    private var writes: [Write] = []
    /// How many of them the shell has.
    private var takenCount = 0
    private(set) var pendingBytes = 0

    init(bytes: Int) {
        ring = .allocate(byteCount: bytes, alignment: Self.blockBytes)
        batchBytes = min(bytes / 8, 512 << 10)
    }

    deinit {
        for write in writes where write.ringEnd == nil { write.bytes.deallocate() }
        ring.deallocate()
    }

    /// Whether `take` has nothing.
    var isEmpty: Bool { writes.isEmpty }

    // MARK: Adding

    /// Makes the following records begin at a block of the file.
    mutating func seek(to offset: Int) {
        seal()
        cursor = offset
    }

    /// Memory for the next record, and its place in the file, which is at most up to the next block after `cursor`. Nil if
    /// the ring is full. The caller fills the memory before any other call.
    mutating func reserve(_ count: Int) -> (offset: Int, bytes: UnsafeMutableRawBufferPointer)? {
        if (head - openBytes) % ring.count + openBytes + count > ring.count { seal() }
        if head == tail { (head, tail) = (0, 0) }
        let start = head % ring.count + count > ring.count ? (head / ring.count + 1) * ring.count : head
        guard DiskConfiguration.wholeBlocks(start + count) - tail <= ring.count else {
            seal()
            return nil
        }
        let offset = cursor
        (head, cursor, openBytes, pendingBytes) = (
            start + count, cursor + count, openBytes + count, pendingBytes + count
        )
        if openBytes >= batchBytes { seal() }
        return (offset, memory(at: start, count: count))
    }

    /// Makes a write of the records that have been gathered.
    mutating func seal() {
        guard openBytes > 0 else { return }
        let bytes = memory(at: head - openBytes, count: DiskConfiguration.wholeBlocks(openBytes))
        let (offset, padding) = (cursor - openBytes, bytes.count - openBytes)
        if let start = bytes.baseAddress { memset(start + openBytes, 0, padding) }
        (head, cursor, openBytes, pendingBytes) = (head + padding, cursor + padding, 0, pendingBytes + padding)
        writes.append(Write(offset: offset, bytes: bytes, ringEnd: head))
    }

    /// Queues a copy of whole blocks.
    mutating func add(_ blocks: UnsafeRawBufferPointer, at offset: Int, summaryOf region: Int? = nil) {
        seal()
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: blocks.count, alignment: Self.blockBytes)
        bytes.copyMemory(from: blocks)
        writes.append(Write(offset: offset, bytes: bytes, summaryOf: region))
        pendingBytes += bytes.count
    }

    private func memory(at position: Int, count: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: ring[(position % ring.count)...].prefix(count))
    }

    // MARK: Reading

    /// A record's bytes, if they have not reached the file.
    func find(_ range: Range<Int>) -> UnsafeRawBufferPointer? {
        if range.lowerBound >= cursor - openBytes, range.upperBound <= cursor {
            return UnsafeRawBufferPointer(memory(at: head - (cursor - range.lowerBound), count: range.count))
        }
        guard let write = writes.last(where: { $0.offset <= range.lowerBound && range.upperBound <= $0.end }) else {
            return nil
        }
        return UnsafeRawBufferPointer(rebasing: write.bytes[(range.lowerBound - write.offset)...].prefix(range.count))
    }

    /// Call `seal` first.
    var saved: [Saved] { writes.map { Saved(offset: $0.offset, bytes: Array($0.bytes), summaryOf: $0.summaryOf) } }

    // MARK: Writing

    /// The oldest write, with those that continue it.
    mutating func take() -> DiskWrite? {
        guard let first = writes.first else { return nil }
        var count = first.bytes.count
        takenCount = 1
        for next in writes.dropFirst() {
            guard first.ringEnd != nil, next.ringEnd != nil, next.offset == first.offset + count,
                next.bytes.baseAddress == first.bytes.baseAddress?.advanced(by: count),
                count + next.bytes.count <= min(ring.count / 4, 4 << 20)
            else { break }
            (count, takenCount) = (count + next.bytes.count, takenCount + 1)
        }
        let bytes = UnsafeRawBufferPointer(start: first.bytes.baseAddress, count: count)
        // A summary must not name records that a power failure can lose.
        return DiskWrite(offset: first.offset, bytes: bytes, syncsFirst: first.summaryOf != nil)
    }

    /// Records that the bytes from `take` have been written.
    mutating func finish() -> (bytes: Int, summaryOf: Int?) {
        let (before, region) = (pendingBytes, writes.first?.summaryOf)
        for write in writes.prefix(takenCount) {
            pendingBytes -= write.bytes.count
            if let end = write.ringEnd { tail = end } else { write.bytes.deallocate() }
        }
        writes.removeFirst(takenCount)
        takenCount = 0
        return (before - pendingBytes, region)
    }
}
