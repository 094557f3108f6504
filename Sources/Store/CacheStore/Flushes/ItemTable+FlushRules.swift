package import ClusterCore

extension Shard {
    package var flushRules: FlushRules { items.flushRules }

    /// Hides a slice's items by a rule. They leave no tombstones, so the floor stands for their removal.
    package mutating func flush(slice: Int, by rule: FlushRule) { items.add(rule, to: slice) }

    /// Finishes a slice's flushes at once and forgets them, so that it can store items of any version again.
    package mutating func forgetFlushes(slice: Int) { items.forgetFlushes(slice) }

    /// Removes the item of a record if its key shows that it was flushed. Until then it counts as an item on disk.
    package mutating func removeIfFlushed(_ record: DiskRecord) { items.removeIfFlushed(record) }
}

extension ItemTable {
    fileprivate mutating func add(_ rule: FlushRule, to slice: Int) {
        let row = rows[slice]
        row.pointee.floor = max(row.pointee.floor, rule.version)
        guard row.pointee.count > 0 else {
            flushRules.share(rule.filter)
            return
        }
        flushRules.add(rule, to: slice)
        if let oldest = flushRules.takeExcess(of: slice) { removeAll(thatMayMatch: oldest, in: slice) }
        rows.noteRules(upTo: flushRules.highestVersion)
    }

    fileprivate mutating func forgetFlushes(_ slice: Int) {
        let row = rows[slice]
        if row.pointee.count > 0 {
            let all = FlushRule(filter: FlushFilter(), version: row.pointee.flushVersion)
            for rule in flushRules[slice] + [all] { removeAll(thatMayMatch: rule, in: slice) }
        }
        flushRules.mark(slice, isSwept: true)
        flushRules.removeSwept(of: slice)
        rows.noteRules(upTo: flushRules.highestVersion)
        row.pointee.floor = max(row.pointee.floor, exchange(&row.pointee.flushVersion, with: 0))
    }

    /// Does the work of the sweep at once, without the disk. Items on disk that may not match count as evicted.
    private mutating func removeAll(thatMayMatch rule: FlushRule, in slice: Int) {
        let walk = walk(slice)
        var next: UInt64? = 0
        while let from = next {
            next = walk.page(from: from, isSorted: false) { entries in
                for (hash, slot) in entries where !Slot.isTombstone(slot.pointee) {
                    let record = record(slot.pointee)
                    if record.isStub {
                        guard rule.mayHide(Stub(record).fields) else { continue }
                        counters.evictions &+= 1
                        unlink(slot, hash)
                    } else if record.version <= rule.version, rule.filter.matches(record.key) {
                        removeFlushed(slot, hash, by: rule)
                    }
                }
            }
        }
    }

    /// Whether a rule hides an item in memory.
    func isHidden(_ record: Record, _ hash: UInt64) -> Bool { rule(hiding: record, hash) != nil }

    func rule(hiding record: Record, _ hash: UInt64) -> FlushRule? {
        guard record.kind == .item, !record.isStub, record.version <= flushRules.highestVersion else { return nil }
        return flushRules.rule(hiding: record.key, version: record.version, hash: hash)
    }

    /// Whether a rule hides the item that a record was read for.
    func isHidden(_ record: DiskRecord) -> Bool {
        flushRules.hides(record.key, version: record.item.version, hash: record.item.hash)
            && disk?.rules.filtersDiskRecords != false
    }

    mutating func removeIfFlushed(_ read: DiskRecord) {
        guard isHidden(read), let slot = locateStub(read.item.hash), record(slot.pointee).version == read.item.version,
            let rule = flushRules.rule(hiding: read.key, version: read.item.version, hash: read.item.hash)
        else { return }
        removeFlushed(slot, read.item.hash, by: rule)
    }

    mutating func removeFlushed(_ slot: SlotPointer, _ hash: UInt64, by rule: FlushRule) {
        counters.flushed &+= 1
        noteFlush(of: record(slot.pointee), hash, version: rule.version)
        unlink(slot, hash)
    }
}
