/// What a `DiskLog` needs of the shell. Its lock may be taken while a shard's lock is held, and is a leaf.
public protocol DiskHost: PoolLock {
    /// `DiskLog.takeWrite` has something. Like the next, it may be called under the lock.
    func wakeWriter()
    /// The replication plane has something to do.
    func wakeReplication()
    /// Reads whole blocks into aligned memory, and returns whether it got all. It may block: only a start calls it.
    func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) -> Bool
}

/// Whole blocks that the shell must write. The bytes are aligned, and valid until `DiskLog.finishWrite`.
public struct DiskWrite {
    public let offset: Int
    public let bytes: UnsafeRawBufferPointer
    /// Whether all earlier writes must be durable before this one begins.
    public let syncsFirst: Bool
}

/// A range of the file that the shell must read. It is not aligned.
public struct DiskRead: Sendable {
    public let id: UInt64
    public let offset: Int
    public let byteCount: Int

    /// How many reads one thread has in flight at most.
    public static let countMax = 128

    public init(id: UInt64, offset: Int, byteCount: Int) {
        (self.id, self.offset, self.byteCount) = (id, offset, byteCount)
    }
}

extension DiskHost {
    /// Reads whole blocks; nil if that or `body` fails.
    func withBlocks<Result>(_ range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Result?) -> Result? {
        let bytes = UnsafeMutableRawBufferPointer.allocate(
            byteCount: range.count,
            alignment: DiskConfiguration.blockBytes
        )
        defer { bytes.deallocate() }
        return read(at: range.lowerBound, into: bytes) ? body(UnsafeRawBufferPointer(bytes)) : nil
    }
}
