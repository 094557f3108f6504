import CacheStore
import ClusterCore
import DequeModule

/// The disk records that a worker's requests wait for: one read for each hash, which is also the read's id.
///
/// The timeout measures the device. Time in the queue does not count while the reads before it complete in time.
struct RecordReads {
    private let bytesMax: Int
    private let timeoutMilliseconds: UInt64
    private let timesOnlyTheDevice: Bool
    /// The item is nil if it had left the disk already when the read was to begin.
    private var items: [UInt64: DiskItem?] = [:]
    /// Reads that wait for the shell, and those that may not need it.
    private var queue: Deque<UInt64> = []
    private var local: Deque<UInt64> = []
    /// The reads that the device has, oldest first.
    private var flights: [(hash: UInt64, deadline: Instant)] = []
    private var flightBytes = 0

    init(_ configuration: DataPlaneConfiguration) {
        (bytesMax, timeoutMilliseconds) = (configuration.buffers.diskReadBytes, configuration.lookupMilliseconds)
        timesOnlyTheDevice = configuration.rules.timesOnlyTheDevice
    }

    /// Whether `takeLocal` may have something.
    @inline(__always)
    var hasLocal: Bool { !local.isEmpty }

    private var hasRoom: Bool { flights.count < DiskRead.countMax && flightBytes < bytesMax }

    /// From when the device is late with this read, or with the oldest of those that it is queued behind.
    private func deadline(of hash: UInt64) -> Instant? {
        (flights.first { $0.hash == hash } ?? flights.first)?.deadline
    }

    /// When a request that begins to wait now has to ask `isLate`. A read that is stuck already does not shorten that.
    func checkTime(of hash: UInt64, _ now: Instant) -> Instant {
        if timesOnlyTheDevice, let deadline = deadline(of: hash), now < deadline { return deadline }
        return now.advanced(byMilliseconds: timeoutMilliseconds)
    }

    func isLate(with hash: UInt64, _ now: Instant) -> Bool {
        items[hash] != nil && (deadline(of: hash) ?? .distantFuture <= now || !timesOnlyTheDevice)
    }

    /// Whether a wait would be in vain: the device is late with this read, or with all others while no further one can begin.
    func isStalled(for hash: UInt64, _ now: Instant) -> Bool {
        (flights.first { $0.hash == hash } ?? (hasRoom ? nil : flights.last))?.deadline ?? .distantFuture <= now
    }

    /// Begins a read, unless there is one to join.
    mutating func add(hash: UInt64, _ waits: WaitTable, item: () -> DiskItem?) {
        guard items[hash] == nil else { return }
        if queue.count > 2 * waits.count + DiskRead.countMax {
            // Most of the queue is for requests that have ended.
            for hash in queue where waits.count(of: .record(hash: hash)) == 0 { items[hash] = nil }
            queue.removeAll { [items] in items[$0] == nil }
        }
        let item = item()
        items[hash] = .some(item)
        if item?.isBuffered == false { queue.append(hash) } else { local.append(hash) }
    }

    /// The next read that is finished without the shell: its record is still in the write buffer, or is no longer needed.
    mutating func takeLocal(from log: DiskLog) -> (hash: UInt64, bytes: [UInt8]?)? {
        while let hash = local.popFirst() {
            guard case let item?? = items[hash] else { return (hash, nil) }
            if let bytes = log.copyBuffered(item) { return (hash, bytes) }
            queue.append(hash)
        }
        return nil
    }

    /// The next read for the shell, if the limits allow another.
    @inline(__always)
    mutating func takeRead(now: () -> Instant) -> DiskRead? {
        guard hasRoom, let hash = queue.popFirst(), let range = items[hash]??.range else { return nil }
        flights.append((hash, now().advanced(byMilliseconds: timeoutMilliseconds)))
        flightBytes += range.count
        return DiskRead(id: hash, offset: range.lowerBound, byteCount: range.count)
    }

    /// Ends a read, and returns what it was for.
    mutating func finish(_ hash: UInt64) -> DiskItem? {
        guard case let item?? = items.removeValue(forKey: hash) else { return nil }
        if let index = flights.firstIndex(where: { $0.hash == hash }) {
            flights.remove(at: index)
            flightBytes -= item.range.count
        }
        return item
    }
}
