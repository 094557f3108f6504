import ClusterCore

// What requests tell the `EvictionPolicy`, and the other nodes of their slices.
extension Shard {
    /// Counts a read; writes only what changes. It is hinted if it changes the item's kind, or begins an epoch.
    ///
    /// - Parameter isFetch: false if the request does not get the value.
    /// - Parameter isPrimary: if not, each second is an epoch, because clients can ask the primary for the last access.
    @inline(__always)
    mutating func noteRead(
        _ slot: SlotPointer,
        _ record: Record,
        _ hash: UInt64,
        isPrimary: Bool = true,
        isFetch: Bool = true,
        _ now: Now
    ) {
        let (number, last) = (items.reservation(at: Slot.location(slot.pointee)), record.lastAccess)
        if Slot.frequency(slot.pointee) < Slot.frequencyMax || (isFetch && !record.isFetched) {
            Slot.raiseFrequency(slot)
            hint(hash)
        } else if accesses.isEnabled, last != now.unixSeconds & Record.accessMask,
            !isPrimary || cleaner.policies[number].beginsEpoch(hash, lastAccess: last, now: now)
        {
            hint(hash)
        }
        record.noteAccess(now.unixSeconds, isRead: isFetch)
        cleaner.policies.uses.note(record, atUnixMilliseconds: now.unixMilliseconds)
        if cleaner.policies[number].isSampled(hash), isPrimary { learn(.hit, hash, at: slot, in: number, now) }
        if isFetch, record.mayBeLarge { items.noteLargeRead(record, hash) }
    }

    /// Counts a use of an item that is no read here. The caller records the access, and tells the replicas.
    @inline(__always)
    mutating func noteUse(_ slot: SlotPointer, _ hash: UInt64, as event: WaitSample.Event = .hit, _ now: Now) {
        Slot.raiseFrequency(slot)
        let number = items.reservation(at: Slot.location(slot.pointee))
        if cleaner.policies[number].isSampled(hash) {
            learn(event, hash, at: event == .hit ? slot : nil, in: number, now)
        }
    }

    @inline(__always)
    mutating func hint(_ hash: UInt64) {
        if !accesses.record(hash) { items.counters.accessesDropped &+= 1 }
    }

    /// Counts a request that needs an item which the shard does not have.
    @inline(never)
    mutating func noteMiss(_ hash: UInt64, _ key: UnsafeRawBufferPointer, isLoss: Bool = false, _ now: Now) {
        if !isLoss { cleaner.noteMiss(hash) }
        note(isLoss ? .loss : .miss, hash, key, now)
    }

    /// Counts a write of the primary. A new item's frequency counts the miss that it refills, and continues its ghost's.
    @inline(__always)
    mutating func noteWrite(_ hash: UInt64, _ key: UnsafeRawBufferPointer, isNew: Bool, _ now: Now) {
        if isNew, let frequency = cleaner.frequency(ofRefill: hash), let slot = items.locate(hash, key) {
            Slot.raiseFrequency(slot, to: frequency)
        }
        note(.write, hash, key, now)
    }

    @inline(__always)
    mutating func note(_ event: WaitSample.Event, _ hash: UInt64, _ key: UnsafeRawBufferPointer, _ now: Now) {
        let number = items.ledger.map.number(of: key)
        guard cleaner.policies[number].isSampled(hash) else { return }
        learn(event, hash, at: event == .write ? items.locate(hash, key) : nil, in: number, now)
    }

    @inline(never)
    private mutating func learn(
        _ event: WaitSample.Event,
        _ hash: UInt64,
        at slot: SlotPointer?,
        in number: Int,
        _ now: Now
    ) {
        var item: ItemTraits?
        if let slot = slot?.pointee, Slot.isInMemory(slot) {
            item = ItemTraits(items.record(slot), slot: slot, idleMilliseconds: 0)
        }
        cleaner.policies[number].note(event, hash, leaving: item, now: now)
    }
}
