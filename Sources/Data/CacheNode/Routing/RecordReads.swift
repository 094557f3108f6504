import CacheStore
import DequeModule

/// The disk records that a worker's requests wait for: one read for each hash, which is also the read's id.
struct RecordReads {
    private struct Read {
        /// Nil if the item had left the disk already when the read was to begin.
        let item: DiskItem?
        var isInFlight = false
    }

    private let bytesMax: Int
    private var reads: [UInt64: Read] = [:]
    /// Reads that wait for the shell, and those that may not need it.
    private var queue: Deque<UInt64> = []
    private var local: Deque<UInt64> = []
    private var flightCount = 0
    private var flightBytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    func contains(_ hash: UInt64) -> Bool { reads[hash] != nil }

    /// Whether `takeLocal` may have something.
    @inline(__always)
    var hasLocal: Bool { !local.isEmpty }

    mutating func add(_ item: DiskItem?, hash: UInt64) {
        reads[hash] = Read(item: item)
        if item?.isBuffered == false { queue.append(hash) } else { local.append(hash) }
    }

    /// The next read that is finished without the shell: its record is still in the write buffer, or is no longer needed.
    mutating func takeLocal(from log: DiskLog) -> (hash: UInt64, bytes: [UInt8]?)? {
        while let hash = local.popFirst() {
            guard let item = reads[hash]?.item else { return (hash, nil) }
            if let bytes = log.copyBuffered(item) { return (hash, bytes) }
            queue.append(hash)
        }
        return nil
    }

    /// The next read for the shell, if the limits allow another.
    @inline(__always)
    mutating func takeRead() -> DiskRead? {
        guard flightCount < DiskRead.countMax, flightBytes < bytesMax, let hash = queue.popFirst(),
            let range = reads[hash]?.item?.range
        else { return nil }
        reads[hash]?.isInFlight = true
        (flightCount, flightBytes) = (flightCount + 1, flightBytes + range.count)
        return DiskRead(id: hash, offset: range.lowerBound, byteCount: range.count)
    }

    /// Ends a read, and returns what it was for.
    mutating func finish(_ hash: UInt64) -> DiskItem? {
        guard let read = reads.removeValue(forKey: hash), let item = read.item else { return nil }
        if read.isInFlight { (flightCount, flightBytes) = (flightCount - 1, flightBytes - item.range.count) }
        return item
    }

    /// Forgets the queued reads that nobody waits for any more.
    mutating func removeQueued(where isUnwanted: (UInt64) -> Bool) {
        for hash in queue where isUnwanted(hash) { reads[hash] = nil }
        queue.removeAll(where: isUnwanted)
    }
}
