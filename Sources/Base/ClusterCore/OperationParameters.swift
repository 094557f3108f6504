/// What a client demands of an operation beyond its verb: the conditions and side effects of memcached's meta commands,
/// some of which the binary protocol has too.
///
/// Flat, and empty for classic requests. It is forwarded unchanged, so that only the primary's clock converts an expiry
/// to an absolute time. Everything is inlined, since a constant in another module costs a call per request.
public struct OperationParameters: Sendable, Hashable {
    /// Which of the parameters there are.
    public struct Options: OptionSet, Sendable, Hashable {
        public let rawValue: UInt16

        @inlinable
        public init(rawValue: UInt16) {
            self.rawValue = rawValue
        }

        /// The operation's `unique` must be the item's (meta `C`, a CAS in a binary header).
        @inlinable public static var compares: Options { Options(rawValue: 1 << 0) }
        /// A store whose `unique` is lower than the item's leaves a stale value; a delete marks the item stale instead
        /// of removing it (meta `I`).
        @inlinable public static var invalidates: Options { Options(rawValue: 1 << 1) }
        /// The item gets `newUnique` as its CAS unique (meta `E`).
        @inlinable public static var setsUnique: Options { Options(rawValue: 1 << 2) }
        /// A miss creates the item, to live by `creationExptime` (meta `N`; binary incr and decr).
        @inlinable public static var creates: Options { Options(rawValue: 1 << 3) }
        /// The item gets the operation's expiry (meta `T` of mg, ma and md).
        @inlinable public static var touches: Options { Options(rawValue: 1 << 4) }
        /// An item that expires before `recacheExptime` makes one reader the winner (meta `R`).
        @inlinable public static var recaches: Options { Options(rawValue: 1 << 5) }
        /// A delete empties the value, and keeps item and CAS unique (meta `x`).
        @inlinable public static var empties: Options { Options(rawValue: 1 << 6) }
        /// The key came encoded in base64, and is shown so (meta `b`).
        @inlinable public static var encodesKey: Options { Options(rawValue: 1 << 7) }
        /// A read does not count as an access (meta `u`).
        @inlinable public static var leavesNoTrace: Options { Options(rawValue: 1 << 8) }
        /// The answer has no value: a read from another node brings none along (mg without `v`, touch).
        @inlinable public static var omitsValue: Options { Options(rawValue: 1 << 9) }
        /// `R` uses the expiry that `T` has just set, because it followed `T` in the request.
        @inlinable public static var recachesLast: Options { Options(rawValue: 1 << 10) }

        /// The options with which a meta get can change the item. Winning a stale item changes it too.
        @inlinable public static var changes: Options { [.creates, .touches, .recaches] }
        /// The options of a read that can be answered from the item alone.
        @inlinable public static var plainRead: Options { [.omitsValue, .leavesNoTrace, .encodesKey] }
        @inlinable public static var all: Options { Options(rawValue: 1 << 11 - 1) }
    }

    public var options: Options
    /// A reader becomes the winner if the item expires before this. The format is that of `creationExptime`.
    public var recacheExptime: Int32 = 0
    /// As the protocol gives an expiry: 0 never, up to 30 days from now, else a date; negative is past.
    public var creationExptime: Int64 = 0
    public var newUnique: UInt64 = 0
    /// The initial value of a counter that a miss creates.
    public var initial: UInt64 = 0

    @inlinable
    public init() {
        options = []
    }
}

/// The meta flags of an item, which are stored and replicated with it.
public struct MetaFlags: OptionSet, Sendable, Hashable {
    public let rawValue: UInt8

    @inlinable
    public init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    /// Invalidated, but still served until a client recomputes it.
    @inlinable public static var stale: MetaFlags { MetaFlags(rawValue: 1 << 0) }
    /// A reader has won the right to recompute the value.
    @inlinable public static var won: MetaFlags { MetaFlags(rawValue: 1 << 1) }
    /// The key came encoded in base64.
    @inlinable public static var encodedKey: MetaFlags { MetaFlags(rawValue: 1 << 2) }

    @inlinable public static var all: MetaFlags { [.stale, .won, .encodedKey] }
}

/// The metadata that a meta command returns for an item beside its value, flags and CAS unique.
public struct ItemFacts: Sendable, Hashable {
    /// The time of the lookup at the primary, by its clock, in Unix seconds.
    public var unixSeconds: UInt32 = 0
    /// Absolute Unix seconds before the request; 0 is never.
    public var expiryBefore: UInt32 = 0
    /// The same after it.
    public var expiry: UInt32 = 0
    /// The time since the last access before this request.
    public var idleSeconds: UInt32 = 0
    /// The value's length, even if the value is omitted.
    public var valueBytes: UInt32 = 0
    /// The flags as they were before this request.
    public var metaFlags: MetaFlags
    /// Whether the item was read before, since it was stored.
    public var isFetched = false
    /// Whether this reader has won the right to recompute the value.
    public var isWinner = false
    /// Whether this request created the item.
    public var isCreated = false
    /// Whether the client's CAS unique shows that it already has the value, which is then omitted.
    public var isKnown = false

    @inlinable
    public init() {
        metaFlags = []
    }

    @inlinable
    public init(at now: Now) {
        self.init()
        unixSeconds = now.unixSeconds
    }

    /// How long the item had to live before the request; nil is for ever.
    public var secondsLeftBefore: UInt32? { seconds(until: expiryBefore) }

    /// How long it has to live after the request; nil is for ever.
    public var secondsLeft: UInt32? { seconds(until: expiry) }

    private func seconds(until expiry: UInt32) -> UInt32? {
        expiry == 0 ? nil : expiry - min(expiry, unixSeconds)
    }
}
