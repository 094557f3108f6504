import CacheStore
import ClusterCore
import PeerProtocol

// Locks a shard for a request or an entry that may store a large value, after the `LargeWrite`'s preparation. Nothing is prepared
// for one that would be refused or held back now, because it may come again every few milliseconds.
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
        let shard = lock(index)
        guard shard.pointee.expectsToStore(frame, hash: hash, turn) else { return shard }
        unlock(index)
        return lock(index, after: LargeWrite(hash: hash, key: frame.key, value: frame.value), turn.now)
    }

    @inline(__always)
    func lock(_ index: Int, for entry: EntryFrame, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        if entry.payload.count < LargeWrite.valueBytesMin { return lock(index) }
        return lock(index, forLarge: entry, now)
    }

    @inline(never)
    private func lock(_ index: Int, forLarge entry: EntryFrame, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        var reader = ByteReader(entry.payload)
        guard entry.kind == .stored, let item = try? WireItem(&reader) else { return lock(index) }
        let hash = KeyHash.hash(item.key)
        let shard = lock(index)
        guard item.value.count >= LargeWrite.valueBytesMin, Slice.index(of: hash) == entry.slice,
            shard.pointee.isNext(entry)
        else { return shard }
        unlock(index)
        return lock(index, after: LargeWrite(hash: hash, key: item.key, value: item.value), now)
    }

    private func lock(_ index: Int, after write: LargeWrite, _ now: Now) -> UnsafeMutablePointer<ShardPlane> {
        let prepared = write.prepare(now: now) { body in step(index) { body(&$0.store) } }
        let shard = lock(index)
        LargeWrite.begin(with: prepared, in: &shard.pointee.store)
        return shard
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
