import ClusterCore

extension ItemTable {
    /// Records an item that is about to be removed. If it is expired or flushed, that is the reason instead of `removal`.
    @inline(__always)
    mutating func noteRemoval(of record: Record, _ hash: UInt64, _ removal: Removal, _ now: Now) {
        guard record.kind == .item else { return }
        let tenant = record.isStub ? Stub(record).tenant : StoredKey.tenant(of: record.key)
        removals.record(isDead(record, hash, now) ? death(of: record, hash, now) : removal, hash: hash, tenant: tenant)
    }

    /// The same for an item that a flush of that version removes, where the present time is not at hand.
    mutating func noteFlush(of record: Record, _ hash: UInt64, version: UInt64) {
        let then = Now(instant: Instant(nanoseconds: 0), unixMilliseconds: version >> 16)
        noteRemoval(of: record, hash, Removal(.flushed, version: version), then)
    }

    /// The earlier of a dead item's expiry and the flush that has killed it; `unknown` if it may not be the key's last item.
    @inline(never)
    private func death(of record: Record, _ hash: UInt64, _ now: Now) -> Removal {
        var version = rows[hash: hash].pointee.flushVersion(now: now)
        if version < record.version { version = .max }
        if !record.isStub, let rule = flushRules.rule(hiding: record.key, version: record.version, hash: hash) {
            version = min(version, rule.version)
        }
        var flush = Removal(.flushed, version: version)
        // A slice's versions may be ahead of the clock.
        flush.unixSeconds = min(flush.unixSeconds, now.unixSeconds)
        let death =
            record.expiry != 0 && record.expiry <= flush.unixSeconds ? Removal(.expired, at: record.expiry) : flush
        return removals.wasSkippedByResync(death, version: record.version, hash: hash)
            ? Removal(.unknown, at: 0) : death
    }

    mutating func lastRemoval(_ hash: UInt64, _ key: UnsafeRawBufferPointer, _ now: Now) -> Removal? {
        guard let record = item(hash, key) else { return removals.find(hash, now: now) }
        guard isDead(record, hash, now), case let death = death(of: record, hash, now) else { return nil }
        let shortened = Removal(.shortened, at: death.unixSeconds)
        if death.reason == .expired, removals.find(hash, now: now) == shortened { return shortened }
        return death.reason == .unknown ? nil : death
    }

    mutating func countMisses(_ count: Int, _ hash: UInt64, _ key: UnsafeRawBufferPointer, _ now: Now) {
        let reason = item(hash, key).map { isDead($0, hash, now) ? death(of: $0, hash, now).reason : .unknown }
        removals.countMisses(count, hash: hash, tenant: StoredKey.tenant(of: key), reason: reason, now: now)
    }

    /// A key's item, also a dead one that has not been swept.
    private func item(_ hash: UInt64, _ key: UnsafeRawBufferPointer) -> Record? {
        locate(hash, key).flatMap { Slot.isTombstone($0.pointee) ? nil : record($0.pointee) }
    }
}
