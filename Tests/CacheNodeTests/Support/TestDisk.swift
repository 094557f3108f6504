import ClusterCore
import Testing

@testable import CacheNode
@testable import CacheStore

/// A node's disk, in memory. The test decides when items are demoted and when I/O completes.
final class TestDisk {
    private final class File: DiskHost, @unchecked Sendable {
        var bytes: [UInt8]

        init(byteCount: Int) { bytes = Array(repeating: 0, count: byteCount) }

        func lock() {}
        func unlock() {}
        func wakeWriter() {}
        func wakeReplication() {}
        func read(at offset: Int, into bytes: UnsafeMutableRawBufferPointer) -> Bool { false }
    }

    let log: DiskLog
    private let file: File
    /// While true, every read fails.
    var isUnreadable = false
    private(set) var readCount = 0

    init() {
        var settings = DiskConfiguration(regionCount: 16, regionBytes: 64 << 10, bufferBytes: 64 << 10)
        settings.itemBytesMin = 1
        file = File(byteCount: settings.fileBytes)
        log = DiskLog(settings, owner: NodeID(high: 0, low: 1), seed: 1, host: file)
    }

    func writeAll(now: Now) {
        log.flush()
        while let write = log.takeWrite() {
            file.bytes.replaceSubrange(write.offset..<(write.offset + write.bytes.count), with: write.bytes)
            log.finishWrite(isDone: true, now: now.instant)
        }
    }

    /// Hands the result of a read to `body`.
    func finish(_ read: DiskRead, _ body: (UInt64, UnsafeRawBufferPointer?) -> Void) {
        readCount += 1
        file.bytes[read.offset...].prefix(read.byteCount).withUnsafeBytes { body(read.id, isUnreadable ? nil : $0) }
    }

    /// Moves items from memory to the file, or only as far as the write buffer.
    func demote(_ keys: [[UInt8]], in shards: ShardTable, isWritten: Bool = true, now: Now) {
        for key in keys {
            let hash = KeyHash.hash(key)
            let isDemoted = shards.withShard(shards.index(of: Slice.index(of: hash))) { shard in
                guard shard.store.makeRoomForStub(now: now),
                    let slot = key.withUnsafeBytes({ shard.store.items.locate(hash, $0) })
                else { return false }
                return Slot.isStub(slot.pointee) || shard.store.items.demote(slot, hash, .write, now: now)
            }
            #expect(isDemoted, "\(String(decoding: key, as: UTF8.self))")
        }
        if isWritten { writeAll(now: now) }
    }

    /// Reads an item's record without counting the read.
    func withRecord<Value>(_ item: DiskItem?, _ body: (DiskRecord) -> Value?) -> Value? {
        guard let item else { return nil }
        let bytes = log.copyBuffered(item) ?? Array(file.bytes[item.range])
        return bytes.withUnsafeBytes { DiskRecord(item, verifying: $0).flatMap(body) }
    }

    /// Fills the write buffer with records that belong to no item.
    func fallBehind(_ pressure: DiskLog.Pressure, now: Now) {
        [UInt8](repeating: 0, count: 4000).withUnsafeBytes { value in
            let item = ItemView(key: .init(start: nil, count: 0), value: value, version: 1, unique: 1, hash: 1)
            for _ in 0..<100 where log.pressure(now: now.instant) < pressure { _ = log.append(item, .write, now: now) }
        }
        #expect(log.pressure(now: now.instant) == pressure)
    }
}

extension StoreConfiguration {
    init(memoryBytes: Int, disk: TestDisk?) {
        self.init(memoryBytes: memoryBytes)
        self.disk = disk?.log.configuration
    }
}

extension TestWorker {
    func demote(_ keys: [String], isWritten: Bool = true) {
        disk?.demote(keys.map { Array($0.utf8) }, in: shards, isWritten: isWritten, now: now)
    }

    func isOnDisk(_ key: String) -> Bool {
        let hash = KeyHash.hash(Array(key.utf8))
        return shards.withShard(shards.index(of: Slice.index(of: hash))) { $0.store.isOnDisk(hash: hash, now: now) }
    }

    /// Completes the reads that the worker has asked for so far, and returns their number.
    @discardableResult
    func finishDiskReads(afterMilliseconds delay: UInt64 = 0) -> Int {
        var reads: [DiskRead] = []
        while let read = plane.takeDiskRead(now: now.instant) { reads.append(read) }
        if delay > 0 { pass(delay) }
        for read in reads { disk?.finish(read) { plane.finishDiskRead($0, $1, &turn) } }
        return reads.count
    }
}

extension TestCluster {
    func demote(_ index: Int, _ keys: [[UInt8]]) { nodes[index].disk?.demote(keys, in: nodes[index].shards, now: now) }

    /// Runs `body` as a worker would after reading the key's record.
    func withRecord<Value>(_ index: Int, _ key: [UInt8], _ body: () -> Value) -> Value? {
        let item = look(index) { $0.diskItem(hash: KeyHash.hash(key), now: now) }
        return nodes[index].disk?.withRecord(item) { record in
            nodes[index].turn.diskRecord = record
            defer { nodes[index].turn.diskRecord = nil }
            return body()
        }
    }
}
