public import ClusterCore

/// What a request is in the cache-aside pattern. It travels in the top bits of the verb.
///
/// A *bound* is the number that a primary gives a miss. With it, the primary can tell later whether the key has been
/// invalidated since. 0 stands for none.
public enum CacheAsideRole: UInt8, Sendable {
    case none = 0
    /// A read whose client refills the key after a miss, or waits if another client does.
    case mayWait = 1
    /// The same read after a wait.
    case hasWaited = 2
    /// The same read after a wait that has reached its limit. It does not wait again.
    case hasTimedOut = 3
    /// A `set` or `add` that follows a miss.
    case refill = 4
    /// The same, but the coordinator may have lost older misses of the client's address.
    case refillInDoubt = 5
    /// A `set` or `add` whose own miss the coordinator may have lost.
    case unmatched = 6
    /// A `set` that follows a miss of another connection of its address, and so may be an update.
    case refillByAddress = 7

    @inlinable
    public var isAfterWait: Bool { self == .hasWaited || self == .hasTimedOut }

    @inlinable
    public var isWrite: Bool { rawValue >= Self.refill.rawValue }

    @inlinable
    func fits(_ verb: RequestFrame.Verb) -> Bool {
        isWrite
            ? verb == .set || verb == .add : self == .none || verb == .get || verb == .getAndTouch || verb == .metaGet
    }
}

extension RequestFrame {
    /// Whether it is a `set` or `add` without a CAS unique to compare.
    @inlinable
    public var mayBeRefill: Bool { (verb == .set || verb == .add) && !parameters.options.contains(.compares) }

    /// Of a refill, or of `endRefill`: the bound of its miss. It travels as `unique`, which these do not use.
    @inlinable
    public var bound: UInt64 {
        get { unique }
        set { unique = newValue }
    }

    /// Of a refill: the oldest bound among the misses that it may belong to. It travels as `delta`.
    @inlinable
    public var oldestBound: UInt64 {
        get { delta }
        set { delta = newValue }
    }

    /// Of `endRefill`: the hash of the key that was to be refilled. It travels as `delta`.
    @inlinable
    public var refillHash: UInt64 {
        get { delta }
        set { delta = newValue }
    }

    /// How many bits of its byte the verb takes.
    @inlinable static var verbBits: UInt8 { 5 }

    /// The byte at `verbOffset`.
    @inlinable
    public static func code(of verb: Verb, _ role: CacheAsideRole) -> UInt8 {
        verb.rawValue | role.rawValue &<< verbBits
    }
}
