import CacheStore
import ClusterCore

/// The simplest model of a shard: a dictionary and a clock, without a memory limit.
struct StoreModel {
    struct Row {
        var newest: UInt64 = 0
        var flushVersion: UInt64 = 0
        var flushAt: UInt64 = 0
    }

    /// How an item has been accessed since it was stored.
    struct Access {
        var isFetched = false
        /// Unix seconds.
        var last: UInt32
    }

    var items: [[UInt8]: Entry] = [:]
    var accesses: [[UInt8]: Access] = [:]
    var rows: [Int: Row] = [:]
    let hasher: Hasher
    let itemBytesMax: Int
    /// The millisecond at which dead items were last removed; nil if that must be done again.
    private var settledAt: UInt64?

    init(hasher: Hasher, itemBytesMax: Int) {
        self.hasher = hasher
        self.itemBytesMax = itemBytesMax
    }

    func slice(_ key: [UInt8]) -> Int { Slice.index(of: hasher(key)) }

    /// Applies delayed flushes and removes dead items.
    mutating func settle(_ now: Now) {
        if settledAt == now.unixMilliseconds { return }
        settledAt = now.unixMilliseconds
        for (slice, row) in rows where row.flushAt != 0 && now.unixMilliseconds >= row.flushAt {
            let version = row.flushAt << 16
            rows[slice] = Row(newest: max(row.newest, version), flushVersion: max(row.flushVersion, version))
        }
        items = items.filter { key, entry in
            let isFlushed = entry.version <= rows[slice(key), default: Row()].flushVersion
            let isExpired = entry.expiry != 0 && now.unixMilliseconds / 1000 >= UInt64(entry.expiry)
            return !isFlushed && !isExpired
        }
    }

    mutating func flush(slice: Int, version: UInt64) {
        rows[slice, default: Row()].flushVersion = version
        settledAt = nil
    }

    /// Stores a new item, or removes the key.
    mutating func set(_ key: [UInt8], _ entry: Entry?, isFetched: Bool = false, now: Now) {
        items[key] = entry
        accesses[key] = Access(isFetched: isFetched, last: now.unixSeconds)
        if entry?.expiry != 0 { settledAt = nil }
    }

    /// Updates an item in place, keeping its access history.
    private mutating func change(_ entry: Entry) {
        items[entry.key] = entry
        if entry.expiry != 0 { settledAt = nil }
    }

    mutating func saw(_ version: UInt64, _ key: [UInt8]) {
        rows[slice(key), default: Row()].newest = max(rows[slice(key), default: Row()].newest, version)
    }

    /// The facts that a meta get returns for an item that it does not change.
    func facts(_ entry: Entry, now: Now) -> ItemFacts {
        var facts = ItemFacts()
        (facts.expiryBefore, facts.expiry) = (entry.expiry, entry.expiry)
        facts.valueBytes = UInt32(entry.value.count)
        facts.metaFlags = entry.metaFlags
        if let access = accesses[entry.key] {
            facts.idleSeconds = now.unixSeconds - access.last
            facts.isFetched = access.isFetched
        }
        return facts
    }

    mutating func apply(_ request: Request, version: UInt64, now: Now) -> (answer: Answer, change: Change) {
        settle(now)
        let result = decide(request, version: version, now: now)
        if result.change != .none { saw(version, request.key) }
        return result
    }

    private mutating func decide(_ request: Request, version: UInt64, now: Now) -> (answer: Answer, change: Change) {
        let key = request.key
        let parameters = request.parameters.options
        let old = items[key]
        let isTooLarge = request.value.count > itemBytesMax
        let setsUnique = parameters.contains(.setsUnique) && request.parameters.newUnique != 0
        let unique = setsUnique ? request.parameters.newUnique : version
        let isRefused = parameters.contains(.compares) && request.unique != old?.unique
        let ownMetaFlags: MetaFlags = parameters.contains(.encodesKey) ? .encodedKey : []
        func fresh(_ value: [UInt8], flags: UInt32, expiry: UInt32, metaFlags: MetaFlags = []) -> Entry {
            Entry(
                key: key,
                value: value,
                flags: flags,
                expiry: expiry,
                version: version,
                unique: unique,
                metaFlags: metaFlags
            )
        }
        func store() -> (Answer, Change) {
            let entry = fresh(request.value, flags: request.flags, expiry: request.expiry, metaFlags: ownMetaFlags)
            set(key, request.isExpired ? nil : entry, now: now)
            return (.stored(unique, bytes: request.value.count), request.isExpired ? .removed : .stored)
        }
        func create(_ value: [UInt8], flags: UInt32 = 0, metaFlags: MetaFlags = [], isFetched: Bool = false) -> Change {
            let entry = fresh(value, flags: flags, expiry: request.creationExpiry, metaFlags: metaFlags)
            let isDead = entry.expiry != 0 && now.unixSeconds >= entry.expiry
            set(key, isDead ? nil : entry, isFetched: isFetched, now: now)
            return isDead ? .removed : .stored
        }
        switch request.kind {
        case .get:
            guard let old else { return (.miss, .none) }
            accesses[key] = Access(isFetched: true, last: now.unixSeconds)
            return (.hit(old), .none)
        case .set:
            if isTooLarge {
                items[key] = nil
                return (.tooLarge, .removed)
            }
            return store()
        case .add:
            if isTooLarge { return (.tooLarge, .none) }
            if old == nil { return store() }
            accesses[key]?.last = now.unixSeconds
            return (.notStored, .none)
        case .replace:
            if isTooLarge { return (.tooLarge, .none) }
            return old != nil ? store() : (.notStored, .none)
        case .compareAndSet:
            if isTooLarge { return (.tooLarge, .none) }
            guard let old else { return (.notFound, .none) }
            if request.unique == old.unique { return store() }
            guard parameters.contains(.invalidates), request.unique != 0, request.unique < old.unique else {
                return (.exists, .none)
            }
            let metaFlags = ownMetaFlags.union(.stale).union(old.metaFlags.intersection(.won))
            set(key, fresh(request.value, flags: request.flags, expiry: old.expiry, metaFlags: metaFlags), now: now)
            return (.stored(unique, bytes: request.value.count), .stored)
        case .append, .prepend:
            if isTooLarge { return (.tooLarge, .none) }
            guard let old else {
                guard parameters.contains(.creates) else { return (.notStored, .none) }
                let change = create(request.value, flags: request.flags, metaFlags: ownMetaFlags)
                return (.stored(unique, bytes: request.value.count), change)
            }
            if isRefused { return (.exists, .none) }
            let value = request.kind == .append ? old.value + request.value : request.value + old.value
            if value.count > itemBytesMax { return (.notStored, .none) }
            set(key, fresh(value, flags: old.flags, expiry: old.expiry), now: now)
            return (.stored(unique, bytes: value.count), .stored)
        case .increment, .decrement:
            var facts = ItemFacts()
            guard let old else {
                guard parameters.contains(.creates) else { return (.notFound, .none) }
                facts.expiry = request.creationExpiry
                facts.isCreated = true
                let number = request.parameters.initial
                let change = create(Array(String(number).utf8))
                return (.number(number, unique, facts), change)
            }
            if old.value.isEmpty || old.value.count > itemBytesMax / 2 { return (.nonNumeric, .none) }
            if isRefused { return (.exists, .none) }
            let blanks = Set(" \t\n\u{b}\u{c}\r".utf8)
            let word = old.value.drop(while: { blanks.contains($0) }).prefix(while: { !blanks.contains($0) })
            guard word.first != UInt8(ascii: "-"), let number = UInt64(String(decoding: word, as: UTF8.self)) else {
                return (.nonNumeric, .none)
            }
            let result =
                request.kind == .increment
                ? number &+ request.delta : (number < request.delta ? 0 : number - request.delta)
            var digits = Array(String(result).utf8)
            while digits.count < old.value.count { digits.append(32) }
            (facts.expiryBefore, facts.expiry) = (old.expiry, old.expiry)
            if parameters.contains(.touches) {
                facts.expiry = request.isExpired ? 1 : request.expiry
                if request.isExpired {
                    items[key] = nil
                    return (.number(result, unique, facts), .removed)
                }
            }
            let fits = digits.count == old.value.count
            let entry = fresh(digits, flags: old.flags, expiry: facts.expiry, metaFlags: fits ? old.metaFlags : [])
            set(key, entry, isFetched: fits && accesses[key]?.isFetched == true, now: now)
            return (.number(result, unique, facts), .stored)
        case .touch, .getAndTouch:
            let isGet = request.kind == .getAndTouch
            guard var item = old else { return (isGet ? .miss : .notFound, .none) }
            accesses[key] = Access(isFetched: true, last: now.unixSeconds)
            let before = item.version
            if request.isExpired {
                items[key] = nil
            } else {
                item.expiry = request.expiry
                item.version = version
                change(item)
            }
            let answer: Answer = isGet ? .hit(item) : .touched(item.unique, flags: item.flags)
            return (answer, request.isExpired ? .removed : .altered(from: before))
        case .delete:
            guard var item = old else { return (.notFound, .removed) }
            if isRefused { return (.exists, .none) }
            guard !request.isExpired, !parameters.isDisjoint(with: [.invalidates, .empties]) else {
                items[key] = nil
                return (.deleted, .removed)
            }
            let before = item.version
            if parameters.contains(.empties) {
                item = fresh([], flags: request.flags, expiry: request.expiry)
                if !setsUnique, let old { item.unique = old.unique }
                set(key, item, now: now)
            }
            item.version = version
            if parameters.contains(.invalidates) {
                item.metaFlags = item.metaFlags.union(.stale).subtracting(.won)
                item.unique = unique
                if parameters.contains(.touches) { item.expiry = request.expiry }
            }
            change(item)
            return (.deleted, parameters.contains(.empties) ? .stored : .altered(from: before))
        case .metaGet:
            guard let old else {
                guard parameters.contains(.creates) else { return (.miss, .none) }
                var facts = ItemFacts()
                facts.expiry = request.creationExpiry
                (facts.isWinner, facts.isCreated) = (true, true)
                let change = create([], metaFlags: .won, isFetched: !parameters.contains(.leavesNoTrace))
                return (.metaHit(fresh([], flags: 0, expiry: request.creationExpiry, metaFlags: .won), facts), change)
            }
            var item = old
            var facts = facts(old, now: now)
            if !parameters.contains(.leavesNoTrace) {
                accesses[key] = Access(isFetched: true, last: now.unixSeconds)
            }
            if parameters.contains(.touches) { item.expiry = request.isExpired ? 1 : request.expiry }
            facts.expiry = item.expiry
            let end = parameters.contains(.recachesLast) ? item.expiry : old.expiry
            let isDue = parameters.contains(.recaches) && end != 0 && end < request.recacheExpiry
            if !old.metaFlags.contains(.won), old.metaFlags.contains(.stale) || isDue {
                facts.isWinner = true
                item.metaFlags.insert(.won)
            }
            if item == old, !parameters.contains(.touches) { return (.metaHit(old, facts), .none) }
            if parameters.contains(.touches), request.isExpired {
                items[key] = nil
                return (.metaHit(old, facts), .removed)
            }
            item.version = version
            change(item)
            return (.metaHit(item, facts), .altered(from: old.version))
        }
    }
}
