public import ClusterCore
import Glibc

/// Compresses a large record for the cleaner, without the shard's lock.
///
/// A record of 256 KiB takes about 0.4 ms, and a worker that needs the shard meanwhile stops its whole event loop. So the cleaner pauses
/// before such a record. The next write, or else the `MemoryBalancer`, copies it out, compresses it, and lets the cleaner resume. Only a
/// write that finds no room meanwhile compresses it under the lock.
public enum CleanerAssistance {
    /// Assists with records until they add up to `bytes`, and with one at least. Returns whether there was one.
    ///
    /// - Parameter withShard: runs a step on the shard, under its lock.
    @discardableResult
    public static func give(forBytes bytes: Int = 0, now: Now, withShard: ((inout Shard) -> Void) -> Void) -> Bool {
        var done = 0
        repeat {
            guard let count = assist(now, withShard) else { return done > 0 }
            done += count
        } while done < bytes * Cleaner.passedPerByte.upperBound
        return true
    }

    /// Returns the record's length; nil if the cleaner needs no assistance.
    private static func assist(_ now: Now, _ withShard: ((inout Shard) -> Void) -> Void) -> Int? {
        var (location, prepared) = (nil as UInt64?, nil as PreparedValue?)
        var copy = ByteBuffer(capacity: 0)
        withShard { shard in
            location = shard.cleaner.beginAssistance(shard.items)
            guard let location, let record = shard.plainRecord(at: location) else { return }
            copy.append(record.payload)
            let head = record.kind == .chunk ? shard.items.record(shard.items.slot(ofChunk: location).pointee) : record
            let tenant = StoredKey.tenant(of: head.key)
            prepared = shard.items.compressor.prepare(copy.bytes, tenant: tenant, partBytes: copy.count)
        }
        guard let location else { return nil }
        prepared?.compress()
        withShard { shard in
            guard shard.cleaner.assistedLocation(shard.items) == location else { return }
            shard.releaseLimbo()
            // A write may have changed the record in place.
            if let prepared, let record = shard.plainRecord(at: location), record.bodyBytes == copy.count,
                let stored = record.payload.baseAddress, let copied = copy.bytes.baseAddress,
                memcmp(stored, copied, copy.count) == 0
            {
                prepared.value = record.payload
                shard.items.compressor.prepared = [prepared]
            }
            shard.cleaner.resume(&shard.items, now: now)
            shard.items.compressor.prepared = []
        }
        return max(copy.count, LargeWrite.valueBytesMin)
    }
}

extension Shard {
    /// Whether cleaning has paused for a `CleanerAssistance`.
    @inline(__always)
    public var needsAssistance: Bool { cleaner.needsAssistance }

    fileprivate func plainRecord(at location: UInt64) -> Record? {
        let record = items.segments.record(location)
        return record.kind == .filler || record.isStub || record.isChunked || record.isCompressed ? nil : record
    }
}
