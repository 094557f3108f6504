import CacheStore
import ClusterCore
import PeerProtocol

// Locks a shard for a request or an entry that may store a large value, after the `LargeWrite`'s preparation. Nothing is prepared
// for one that would be refused or held back now, because it may come again every few milliseconds. Every write first gives the
// `CleanerAssistance` that the shard waits for.
//
// `ShardPlane.endWrite` must follow each of these locks before the shard is unlocked.

extension ShardTable {
    @inline(never)
    func lock(
        _ index: Int,
        forLarge frame: RequestFrame,
        hash: UInt64,
        _ turn: borrowing Turn
    ) -> UnsafeMutablePointer<ShardPlane> {
        let shard = lock(index, toWrite: frame.value.count, turn.now)
        guard shard.pointee.expectsToStore(frame, hash: hash, turn) else { return shard }
        unlock(index)
        return lock(index, after: LargeWrite(hash: hash, key: frame.key, value: frame.value), turn.now)
    }

    /// For a write of a value that is not large.
    @inline(__always)
    func lock(_ index: Int, toWrite bytes: Int, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        let shard = lock(index)
        if bytes > 0, shard.pointee.core.store.needsAssistance { assistCleaner(index, forBytes: bytes, now) }
        return shard
    }

    /// Releases the shard's lock meanwhile.
    @inline(never)
    private func assistCleaner(_ index: Int, forBytes bytes: Int, _ now: Now) {
        unlock(index)
        CleanerAssistance.give(forBytes: bytes, now: now) { body in step(index) { body(&$0.store) } }
        _ = lock(index)
    }

    @inline(__always)
    func lock(_ index: Int, for entry: EntryFrame, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        if entry.payload.count < LargeWrite.valueBytesMin { return lock(index, toWrite: entry.payload.count, now) }
        return lock(index, forLarge: entry, now)
    }

    @inline(never)
    private func lock(_ index: Int, forLarge entry: EntryFrame, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        let writes = entry.largeWrites
        let shard = lock(index, toWrite: entry.payload.count, now)
        guard let first = writes.first, shard.pointee.isNext(entry) else { return shard }
        unlock(index)
        if entry.kind == .stored { return lock(index, after: first, now) }
        // No room is made ahead, because a part's removals come first.
        let prepared = writes.compactMap { write in
            write.compress { body in
                step(index) { shard in
                    shard.store.prefersCompaction = entry.kind == .part
                    body(&shard.store)
                    shard.store.prefersCompaction = false
                }
            }
        }
        return lock(index, with: prepared)
    }

    private func lock(_ index: Int, after write: LargeWrite, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        let prepared = write.prepare(now: now) { body in step(index) { body(&$0.store) } }
        return lock(index, with: prepared.map { [$0] } ?? [])
    }

    private func lock(_ index: Int, with prepared: [PreparedValue]) -> UnsafeMutablePointer<ShardPlane> {
        let shard = lock(index)
        LargeWrite.begin(with: prepared, in: &shard.pointee.store)
        return shard
    }
}

extension EntryFrame {
    /// The large values that it stores. Malformed bytes end the list, and are refused when the entry is applied.
    var largeWrites: [LargeWrite] {
        var (reader, writes) = (ByteReader(payload), [LargeWrite]())
        if kind == .part {
            reader = ByteReader((try? ResyncPart(&reader))?.items ?? UnsafeRawBufferPointer(start: nil, count: 0))
        }
        guard kind == .stored || kind == .part || kind == .snapshot else { return [] }
        while reader.remaining >= LargeWrite.valueBytesMin {
            if kind == .snapshot { _ = try? reader.integer(UInt8.self) }
            guard let item = try? WireItem(&reader) else { break }
            if item.value.count >= LargeWrite.valueBytesMin {
                let hash = KeyHash.hash(item.key)
                if Slice.index(of: hash) == slice {
                    writes.append(LargeWrite(hash: hash, key: item.key, value: item.value))
                }
            }
            if kind == .stored { break }
        }
        return writes
    }
}

extension ShardPlane {
    /// - Parameter bytes: the length of the request's value, or of the entry's payload.
    @inline(__always)
    mutating func endWrite(ofBytes bytes: Int) {
        if bytes >= LargeWrite.valueBytesMin { LargeWrite.end(in: &core.store) }
    }

    fileprivate func expectsToStore(_ frame: RequestFrame, hash: UInt64, _ turn: borrowing Turn) -> Bool {
        switch frame.verb {
        case .set, .add, .replace, .compareAndSet:
            return primary.wouldAdmit(frame, hash: hash, core.slice(ofKey: hash), core, turn)
        default:
            return false
        }
    }

    fileprivate func isNext(_ entry: EntryFrame) -> Bool {
        let slice = core.slice(entry.slice)
        let applied: UInt64 = slice.state.source?.applied ?? 0
        return slice.state.source?.id == entry.stream && entry.sequence == applied + 1
    }
}
