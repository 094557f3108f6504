public import ClusterCore

/// A borrowed view of one item. Its bytes are in a shard or a message, and are valid until their owner is next mutated.
/// Reads (`find`, `look`, `peek`, `scan`) do not count as mutations.
public struct ItemView {
    public var key: UnsafeRawBufferPointer
    /// Empty for a tombstone.
    public var value: ItemValue
    /// The client's flags, opaque.
    public var flags: UInt32
    /// Absolute Unix seconds from which the item is dead; 0 is never.
    public var expiry: UInt32
    /// The stamp of the last change of the item.
    public var version: UInt64
    /// The CAS unique: that of the last change of the content (`ItemRules`), which a touch keeps, or what a client has set.
    public var unique: UInt64
    /// The hash of the key.
    public var hash: UInt64
    /// The record's first eight bytes before this read. For an item from outside the shard, only its meta flags.
    @usableFromInline let head: UInt64
    /// The bit position of the meta flags, here and in a record's first word.
    @usableFromInline static var metaFlagsShift: UInt64 { 27 }
    /// How often the key was requested, 0 to 3. The miss that the item has refilled counts too.
    public var frequency: UInt8
    /// A tombstone records that the key was deleted at `version`.
    public var isTombstone: Bool

    public init(
        key: UnsafeRawBufferPointer,
        value: UnsafeRawBufferPointer,
        flags: UInt32 = 0,
        expiry: UInt32 = 0,
        version: UInt64,
        unique: UInt64,
        hash: UInt64,
        frequency: UInt8 = 0,
        isTombstone: Bool = false,
        metaFlags: MetaFlags = []
    ) {
        self.init(
            key: key,
            value: ItemValue(value),
            flags: flags,
            expiry: expiry,
            version: version,
            unique: unique,
            hash: hash,
            head: UInt64(Record.bits(metaFlags)),
            frequency: frequency,
            isTombstone: isTombstone
        )
    }

    @inline(__always)
    init(
        key: UnsafeRawBufferPointer,
        value: ItemValue,
        flags: UInt32,
        expiry: UInt32,
        version: UInt64,
        unique: UInt64,
        hash: UInt64,
        head: UInt64,
        frequency: UInt8,
        isTombstone: Bool
    ) {
        self.key = key
        self.value = value
        self.flags = flags
        self.expiry = expiry
        self.version = version
        self.unique = unique
        self.hash = hash
        self.head = head
        self.frequency = frequency
        self.isTombstone = isTombstone
    }

    /// Describes an item from its stub alone; see `isOnDisk`.
    init(_ stub: Stub.Fields, frequency: UInt8) {
        self.init(
            key: UnsafeRawBufferPointer(start: nil, count: 0),
            value: ItemValue(elsewhere: stub.recordBytes - DiskRecord.headerBytes),
            flags: 0,
            expiry: stub.expiry,
            version: stub.version,
            unique: 0,
            hash: stub.hash,
            head: UInt64(stub.tenant) << 32 | UInt64(Stub.bit),
            frequency: frequency,
            isTombstone: false
        )
    }

    /// If true, only the hash, version, expiry, frequency and tenant are known. `value.count` is a bound on key and
    /// value together.
    public var isOnDisk: Bool { UInt32(truncatingIfNeeded: head) & Stub.bit != 0 }

    /// See `StoredKey`.
    public var tenant: UInt32 { isOnDisk ? UInt32(head >> 32) : StoredKey.tenant(of: key) }

    // MARK: Metadata for meta commands

    // Inlined, as the next: every meta get looks at them.
    @inlinable
    public var metaFlags: MetaFlags {
        MetaFlags(rawValue: UInt8(truncatingIfNeeded: head &>> Self.metaFlagsShift) & MetaFlags.all.rawValue)
    }

    /// Whether the next meta get wins the right to recompute the value, regardless of its flags: the item is stale and
    /// has no winner yet.
    @inlinable
    public var awaitsWinner: Bool { metaFlags.intersection([.stale, .won]) == .stale }

    /// Whether the item was read between its store and this read. False for an item from outside the shard.
    public var isFetched: Bool { UInt32(truncatingIfNeeded: head) & Record.fetchedBit != 0 }

    /// As `Record.lastAccess`.
    var lastAccess: UInt32 { UInt32(truncatingIfNeeded: head &>> 32) & Record.accessMask }

    /// Seconds since the last access before this read. The record keeps 24 bits, so it wraps after 194 days.
    public func idleSeconds(now: Now) -> UInt32 { Record.idleSeconds(since: lastAccess, now: now) }

    /// The metadata for the reply to a request that changed nothing.
    public func facts(now: Now) -> ItemFacts {
        var facts = ItemFacts(at: now)
        facts.expiryBefore = expiry
        facts.expiry = expiry
        facts.idleSeconds = idleSeconds(now: now)
        facts.valueBytes = UInt32(truncatingIfNeeded: value.count)
        facts.metaFlags = metaFlags
        facts.isFetched = isFetched
        return facts
    }
}
