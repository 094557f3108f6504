public import ClusterCore
import Glibc

extension Shard {
    /// Runs one operation as the primary, by memcached's rules.
    ///
    /// `version` is the stamp to use if the operation changes anything; the caller guarantees that it is above the
    /// row's `newest` and `floor`. Where a delayed flush may be due, `settle` first and read `newest` then: the flush
    /// kills what is stamped at or below its own version, also in the same call.
    ///
    /// An overwrite, a touch and a delete of an absent key are changes; a failed condition is none.
    /// If the operation `needsItem`, that must not be on disk.
    public mutating func apply(
        _ operation: Operation,
        version: UInt64,
        now: Now
    ) -> (outcome: Outcome, change: Change) {
        guard operation.key.count <= StoreConfiguration.keyBytesMax else { return (.tooLarge, .none) }
        if operation.kind == .get {
            guard let view = find(hash: operation.hash, key: operation.key, now: now) else { return (.miss, .none) }
            return (.hit(view), .none)
        }
        releaseLimbo()
        let row = items.rows[hash: operation.hash]
        let highest = max(row.pointee.newest, row.pointee.floor)
        items.rows.settle(row, now: now)
        // The key's slot holds a live item or a tombstone, or does not exist.
        var slot = items.locate(operation.hash, operation.key)
        if let found = slot, items.isDead(items.record(found.pointee), operation.hash, now) {
            cleaner.leaveGhost(found.pointee, operation.hash)
            items.reap(found, operation.hash, now)
            slot = nil
        }
        if let slot, Slot.isStub(slot.pointee) {
            precondition(!operation.needsItem, "\(operation.kind) of an item on disk")
        }
        let unique = operation.setsUnique ? operation.parameters.newUnique : itemRules.unique(at: version)
        let attempt = Attempt(version: version, unique: unique, now: now, slot: slot)
        let before = attempt.itemSlot?.pointee
        let result =
            switch operation.kind {
            case .get: preconditionFailure("a get is answered before")
            case .set: store(operation, attempt)
            case .add, .replace, .compareAndSet: storeConditionally(operation, attempt)
            case .append, .prepend: join(operation, attempt)
            case .increment, .decrement: count(operation, attempt)
            case .touch, .getAndTouch: touch(operation, attempt)
            case .delete: remove(operation, attempt)
            case .metaGet: tell(operation, attempt)
            }
        switch result.change {
        case .none: return result
        case .stored, .altered: noteWrite(operation.hash, operation.key, isNew: before == nil, now)
        case .removed:
            if let before { cleaner.leaveGhost(before, operation.hash) }
            note(.delete, operation.hash, operation.key, now)
        }
        precondition(
            version > highest,
            "a change was stamped \(version), not above the slice's newest version and floor, \(highest)"
        )
        return result
    }

    private typealias Decision = (outcome: Outcome, change: Change)

    /// The state of one operation during `apply`.
    private struct Attempt {
        var version: UInt64
        /// The CAS unique that a change of the content gives.
        var unique: UInt64
        var now: Now
        /// The slot of the key's item or tombstone.
        var slot: SlotPointer?

        /// The slot of a live item.
        var itemSlot: SlotPointer? {
            guard let slot, !Slot.isTombstone(slot.pointee) else { return nil }
            return slot
        }
    }

    private func record(_ slot: SlotPointer) -> Record { items.record(slot.pointee) }

    private func view(_ slot: SlotPointer, _ hash: UInt64) -> ItemView {
        let record = record(slot)
        return items.view(record, slot.pointee, hash, head: record.head)
    }

    private var valueBytesMax: Int { min(configuration.itemBytesMax, itemRules.valueBytesMax) }

    /// Why an operation that brings a value is refused before it is looked at.
    private func refusal(_ operation: Operation) -> Outcome? {
        if operation.value.count > valueBytesMax { return .tooLarge }
        return mayHold(valueBytes: operation.value.count) ? nil : .outOfMemory
    }

    private mutating func addTombstone(_ operation: Operation, _ attempt: Attempt) {
        leaveTombstone(
            hash: operation.hash,
            key: operation.key,
            version: attempt.version,
            over: attempt.slot,
            now: attempt.now
        )
    }

    /// Adds a tombstone after an earlier step may have invalidated the key's slot, which is therefore looked up again.
    private mutating func addTombstoneAfterAll(_ operation: Operation, _ attempt: Attempt) {
        var attempt = attempt
        attempt.slot = items.locate(operation.hash, operation.key)
        addTombstone(operation, attempt)
    }

    // MARK: Stores

    private mutating func store(_ operation: Operation, _ attempt: Attempt) -> Decision {
        let result = storeUnlessRefused(operation, attempt)
        if case .none = result.change {
            addTombstoneAfterAll(operation, attempt)
            return (result.outcome, .removed)
        }
        return result
    }

    /// Stores the operation's value; with `stale`, the meta flags and the expiry of an item that is newer than the value.
    private mutating func storeUnlessRefused(
        _ operation: Operation,
        _ attempt: Attempt,
        stale: (metaFlags: MetaFlags, expiry: UInt32)? = nil
    ) -> Decision {
        if let refusal = refusal(operation) { return (refusal, .none) }
        let unique = attempt.unique
        let valueBytes = operation.value.count
        if operation.isExpired, stale == nil {
            addTombstone(operation, attempt)
            return (.stored(unique: unique, valueBytes: valueBytes), .removed)
        }
        let ownMetaFlags: MetaFlags = operation.parameters.options.contains(.encodesKey) ? .encodedKey : []
        let content = Content(
            hash: operation.hash,
            key: operation.key,
            first: operation.value,
            flags: operation.flags,
            expiry: stale?.expiry ?? operation.expiry,
            version: attempt.version,
            unique: unique,
            metaFlags: ownMetaFlags.union(stale?.metaFlags ?? [])
        )
        guard write(content, over: attempt.slot, now: attempt.now) else { return (.outOfMemory, .none) }
        return (.stored(unique: unique, valueBytes: valueBytes), .stored)
    }

    private mutating func storeConditionally(_ operation: Operation, _ attempt: Attempt) -> Decision {
        if let refusal = refusal(operation) { return (refusal, .none) }
        switch (operation.kind, attempt.itemSlot) {
        case (.add, let slot?):
            // A failed add counts as an access, but does not mark the item as fetched.
            noteRead(slot, record(slot), operation.hash, isFetch: false, attempt.now)
            return (.notStored, .none)
        case (.add, nil):
            // If the key's item was evicted, the add succeeds by mistake.
            note(.loss, operation.hash, operation.key, attempt.now)
        case (.replace, nil), (.compareAndSet, nil):
            noteMiss(operation.hash, operation.key, attempt.now)
            return (operation.kind == .replace ? .notStored : .notFound, .none)
        case (.compareAndSet, let slot?):
            let (unique, old) = (operation.unique, record(slot))
            if unique == 0 { return (.exists, .none) }
            if unique != old.unique {
                let isOutdated = itemRules.isOutdated(unique, by: old.unique)
                guard isOutdated, operation.parameters.options.contains(.invalidates) else { return (.exists, .none) }
                // The value was computed from outdated data. Store it as stale until a client recomputes it.
                let metaFlags = old.metaFlags.intersection(.won).union(.stale)
                return storeUnlessRefused(operation, attempt, stale: (metaFlags, old.expiry))
            }
        default:
            break
        }
        return storeUnlessRefused(operation, attempt)
    }

    /// Creates a missing item as the parameters specify. Returns the change to replicate; nil if there is no room.
    private mutating func create(
        _ operation: Operation,
        _ attempt: Attempt,
        value: UnsafeRawBufferPointer,
        flags: UInt32 = 0,
        metaFlags: MetaFlags = [],
        isFetched: Bool = false
    ) -> Change? {
        let expiry = operation.creationExpiry
        if expiry != 0, attempt.now.unixSeconds >= expiry {
            addTombstone(operation, attempt)
            return .removed
        }
        let content = Content(
            hash: operation.hash,
            key: operation.key,
            first: value,
            flags: flags,
            expiry: expiry,
            version: attempt.version,
            unique: attempt.unique,
            metaFlags: metaFlags,
            isFetched: isFetched
        )
        return write(content, over: attempt.slot, now: attempt.now) ? .stored : nil
    }

    /// Append and prepend. The joined value is a new one: no meta flag of the old stays.
    private mutating func join(_ operation: Operation, _ attempt: Attempt) -> Decision {
        if let refusal = refusal(operation) { return (refusal, .none) }
        guard let slot = attempt.itemSlot else {
            noteMiss(operation.hash, operation.key, attempt.now)
            guard operation.parameters.options.contains(.creates) else { return (.notStored, .none) }
            let metaFlags: MetaFlags = operation.parameters.options.contains(.encodesKey) ? .encodedKey : []
            let made = create(operation, attempt, value: operation.value, flags: operation.flags, metaFlags: metaFlags)
            guard let change = made else { return (.outOfMemory, .none) }
            return (.stored(unique: attempt.unique, valueBytes: operation.value.count), change)
        }
        if operation.isRefused(by: record(slot)) { return (.exists, .none) }
        noteUse(slot, operation.hash, attempt.now)
        let old = view(slot, operation.hash)
        let valueBytes = operation.value.count + old.value.count
        guard valueBytes <= valueBytesMax else { return (.notStored, .none) }
        guard mayHold(valueBytes: valueBytes) else { return (.outOfMemory, .none) }
        // Making room may move the old value.
        let isWritten = withUnsafeTemporaryAllocation(byteCount: max(1, old.value.count), alignment: 8) { copy in
            if let start = copy.baseAddress { old.value.copy(to: start) }
            let kept = UnsafeRawBufferPointer(rebasing: copy[..<old.value.count])
            let isAppend = operation.kind == .append
            let content = Content(
                hash: operation.hash,
                key: operation.key,
                first: isAppend ? kept : operation.value,
                second: isAppend ? operation.value : kept,
                flags: old.flags,
                expiry: old.expiry,
                version: attempt.version,
                unique: attempt.unique
            )
            return write(content, over: slot, now: attempt.now)
        }
        guard isWritten else { return (.outOfMemory, .none) }
        return (.stored(unique: attempt.unique, valueBytes: valueBytes), .stored)
    }

    // MARK: Counters

    /// Increment wraps at 2^64, decrement stops at 0; a shorter result is padded with spaces to the old length.
    private mutating func count(_ operation: Operation, _ attempt: Attempt) -> Decision {
        guard let slot = attempt.itemSlot else {
            noteMiss(operation.hash, operation.key, isLoss: true, attempt.now)
            return operation.parameters.options.contains(.creates)
                ? createCounter(operation, attempt) : (.notFound, .none)
        }
        let old = view(slot, operation.hash)
        // memcached stores larger values in chunks, and refuses incr and decr on those.
        let countableBytesMax = configuration.itemBytesMax / 2
        if old.value.count == 0 || old.value.count > countableBytesMax { return (.nonNumeric, .none) }
        if operation.isRefused(by: record(slot)) { return (.exists, .none) }
        guard let before = old.value.withBytes({ DecimalNumber.parse($0) }) else { return (.nonNumeric, .none) }
        noteUse(slot, operation.hash, attempt.now)
        // A number with so much padding that it is chunked or compressed is stored as a new record.
        let isWhole = old.value.whole != nil
        let number =
            if operation.kind == .increment {
                before &+ operation.delta
            } else {
                before > operation.delta ? before - operation.delta : 0
            }
        let unique = attempt.unique
        var facts = ItemFacts(at: attempt.now)
        facts.expiryBefore = old.expiry
        facts.expiry = old.expiry
        if operation.parameters.options.contains(.touches) {
            facts.expiry = operation.isExpired ? Self.passed : operation.expiry
            if operation.isExpired {
                addTombstone(operation, attempt)
                return (.number(number, unique: unique, facts: facts), .removed)
            }
        }
        let textBytes = old.value.count
        let room = max(DecimalNumber.digitsMax, textBytes)
        let isWritten = withUnsafeTemporaryAllocation(byteCount: room, alignment: 1) { digits in
            let digitCount = DecimalNumber.write(number, to: digits)
            let length = max(digitCount, textBytes)
            if let start = digits.baseAddress { memset(start + digitCount, 32, length - digitCount) }
            let value = UnsafeRawBufferPointer(rebasing: digits[..<length])
            // A number that fits into the old length keeps the item's meta flags. A longer one counts as a new item.
            let metaFlags = length > textBytes ? [] : old.metaFlags
            let state = ItemState(version: attempt.version, unique: unique, expiry: facts.expiry, metaFlags: metaFlags)
            if length == textBytes, isWhole, let slot = alter(slot, operation.hash, to: state, now: attempt.now) {
                let record = record(slot)
                record.noteAccess(attempt.now.unixSeconds, isRead: false)
                if let start = value.baseAddress { memcpy(record.bodyStart, start, length) }
                return true
            }
            let content = Content(
                hash: operation.hash,
                key: operation.key,
                first: value,
                flags: old.flags,
                expiry: facts.expiry,
                version: attempt.version,
                unique: unique,
                metaFlags: metaFlags,
                isFetched: length == textBytes && old.isFetched
            )
            return write(content, over: items.locate(operation.hash, operation.key), now: attempt.now)
        }
        guard isWritten else { return (.outOfMemory, .none) }
        return (.number(number, unique: unique, facts: facts), .stored)
    }

    private mutating func createCounter(_ operation: Operation, _ attempt: Attempt) -> Decision {
        let number = operation.parameters.initial
        let made = withUnsafeTemporaryAllocation(byteCount: DecimalNumber.digitsMax, alignment: 1) { digits in
            let digitCount = DecimalNumber.write(number, to: digits)
            return create(operation, attempt, value: UnsafeRawBufferPointer(rebasing: digits[..<digitCount]))
        }
        guard let change = made else { return (.outOfMemory, .none) }
        var facts = ItemFacts(at: attempt.now)
        facts.expiry = operation.creationExpiry
        facts.isCreated = true
        return (.number(number, unique: attempt.unique, facts: facts), change)
    }

    // MARK: Reads that change

    /// An expiry in the past, for the reply about an item that the request itself has expired.
    private static let passed: UInt32 = 1

    private mutating func touch(_ operation: Operation, _ attempt: Attempt) -> Decision {
        let returnsValue = operation.kind == .getAndTouch
        guard let slot = attempt.itemSlot else {
            noteMiss(operation.hash, operation.key, attempt.now)
            return (returnsValue ? .miss : .notFound, .none)
        }
        let record = record(slot)
        noteRead(slot, record, operation.hash, attempt.now)
        let (before, unique, flags) = (record.version, record.unique, record.flags)
        if operation.isExpired {
            // The reply still includes the value, so a copy is kept until the next mutation.
            let outcome: Outcome =
                returnsValue ? .hit(keep(view(slot, operation.hash))) : .touched(unique: unique, flags: flags)
            addTombstone(operation, attempt)
            return (outcome, .removed)
        }
        let state = ItemState(
            version: attempt.version,
            unique: unique,
            expiry: operation.expiry,
            metaFlags: record.metaFlags
        )
        // Without room for the change, a read reports a miss.
        guard let slot = alter(slot, operation.hash, to: state, now: attempt.now) else {
            return (returnsValue ? .miss : .outOfMemory, .none)
        }
        let outcome: Outcome =
            returnsValue ? .hit(view(slot, operation.hash)) : .touched(unique: unique, flags: flags)
        return (outcome, .altered(from: before))
    }

    /// A meta get that may change the item: touch it, create it, or make this reader the winner.
    private mutating func tell(_ operation: Operation, _ attempt: Attempt) -> Decision {
        let options = operation.parameters.options
        guard let slot = attempt.itemSlot else {
            if !options.contains(.leavesNoTrace) { noteMiss(operation.hash, operation.key, attempt.now) }
            return options.contains(.creates) ? createForReader(operation, attempt) : (.miss, .none)
        }
        let item = view(slot, operation.hash)
        var facts = item.facts(now: attempt.now)
        if options.contains(.touches) { facts.expiry = operation.isExpired ? Self.passed : operation.expiry }
        let end = options.contains(.recachesLast) ? facts.expiry : facts.expiryBefore
        let isDue = options.contains(.recaches) && end != 0 && end < operation.recacheExpiry
        facts.isWinner = !item.metaFlags.contains(.won) && (isDue || item.metaFlags.contains(.stale))
        if !options.contains(.leavesNoTrace) { noteRead(slot, record(slot), operation.hash, attempt.now) }
        guard facts.isWinner || options.contains(.touches) else { return (.metaHit(item, facts), .none) }
        if options.contains(.touches), operation.isExpired {
            let last = keep(item)
            addTombstone(operation, attempt)
            return (.metaHit(last, facts), .removed)
        }
        let state = ItemState(
            version: attempt.version,
            unique: item.unique,
            expiry: facts.expiry,
            metaFlags: facts.isWinner ? item.metaFlags.union(.won) : item.metaFlags
        )
        // Report a miss if the win cannot be recorded, or a second client would win too.
        guard let slot = alter(slot, operation.hash, to: state, now: attempt.now) else { return (.miss, .none) }
        return (.metaHit(view(slot, operation.hash), facts), .altered(from: item.version))
    }

    /// Creates an empty placeholder item after a miss, and makes this client the winner.
    private mutating func createForReader(_ operation: Operation, _ attempt: Attempt) -> Decision {
        let empty = UnsafeRawBufferPointer(start: nil, count: 0)
        let isFetched = !operation.parameters.options.contains(.leavesNoTrace)
        guard let change = create(operation, attempt, value: empty, metaFlags: .won, isFetched: isFetched) else {
            return (.miss, .none)
        }
        var facts = ItemFacts(at: attempt.now)
        facts.expiry = operation.creationExpiry
        facts.isWinner = true
        facts.isCreated = true
        let item = ItemView(
            key: operation.key,
            value: empty,
            expiry: operation.creationExpiry,
            version: attempt.version,
            unique: attempt.unique,
            hash: operation.hash,
            metaFlags: .won
        )
        return (.metaHit(item, facts), change)
    }

    /// Copies an item's bytes into `limbo`, which the next mutation frees.
    private mutating func keep(_ item: ItemView) -> ItemView {
        let bytes = UnsafeMutableRawBufferPointer.allocate(
            byteCount: max(1, item.key.count + item.value.count),
            alignment: 8
        )
        limbo = bytes
        guard let start = bytes.baseAddress else { return item }
        if let key = item.key.baseAddress { memcpy(start, key, item.key.count) }
        item.value.copy(to: start + item.key.count)
        var kept = item
        kept.key = UnsafeRawBufferPointer(rebasing: bytes[..<item.key.count])
        let end = item.key.count + item.value.count
        kept.value = ItemValue(UnsafeRawBufferPointer(rebasing: bytes[item.key.count..<end]))
        return kept
    }

    // MARK: Deletes

    private mutating func remove(_ operation: Operation, _ attempt: Attempt) -> Decision {
        if let slot = attempt.itemSlot, !operation.parameters.options.isEmpty {
            if operation.isRefused(by: record(slot)) { return (.exists, .none) }
            // If there is no room for the stale or emptied item, it is deleted entirely.
            if let change = spare(operation, attempt, slot) { return (.deleted, change) }
            addTombstoneAfterAll(operation, attempt)
            return (.deleted, .removed)
        }
        let outcome: Outcome = attempt.itemSlot == nil ? .notFound : .deleted
        addTombstone(operation, attempt)
        return (outcome, .removed)
    }

    /// A delete that keeps the item, marked stale or emptied. Nil if the item should not or cannot be kept.
    private mutating func spare(_ operation: Operation, _ attempt: Attempt, _ slot: SlotPointer) -> Change? {
        let isInvalidating = operation.parameters.options.contains(.invalidates)
        if operation.isExpired { return nil }
        let old = record(slot)
        if operation.parameters.options.contains(.empties) {
            let content = Content(
                hash: operation.hash,
                key: operation.key,
                first: UnsafeRawBufferPointer(start: nil, count: 0),
                flags: operation.flags,
                expiry: operation.expiry,
                version: attempt.version,
                unique: isInvalidating || operation.setsUnique ? attempt.unique : old.unique,
                metaFlags: isInvalidating ? .stale : []
            )
            return write(content, over: slot, now: attempt.now) ? .stored : nil
        }
        guard isInvalidating else { return nil }
        let before = old.version
        let state = ItemState(
            version: attempt.version,
            unique: attempt.unique,
            expiry: operation.parameters.options.contains(.touches) ? operation.expiry : old.expiry,
            metaFlags: old.metaFlags.subtracting(.won).union(.stale)
        )
        return alter(slot, operation.hash, to: state, now: attempt.now) == nil ? nil : .altered(from: before)
    }
}

extension Operation {
    /// Whether the client gives the CAS unique; 0 is never one.
    fileprivate var setsUnique: Bool { parameters.options.contains(.setsUnique) && parameters.newUnique != 0 }

    /// Whether the parameters demand another CAS unique than the item has.
    fileprivate func isRefused(by record: Record) -> Bool {
        parameters.options.contains(.compares) && (unique == 0 || unique != record.unique)
    }
}
