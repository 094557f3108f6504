public import ClusterCore

/// What a primary is asked to do with one key.
public struct Operation {
    /// The verbs of memcached.
    public enum Kind: UInt8, Sendable {
        case get = 1
        case getAndTouch
        case set
        case add
        case replace
        case append
        case prepend
        case compareAndSet
        case increment
        case decrement
        case touch
        case delete
        /// A get that, depending on `parameters`, may also touch or create the item, and select a winner.
        case metaGet
    }

    public var kind: Kind
    /// The hash of the key; its top bits name the slice.
    public var hash: UInt64
    /// At most `StoreConfiguration.keyBytesMax` bytes.
    public var key: UnsafeRawBufferPointer
    /// The value to store, append or prepend.
    public var value: UnsafeRawBufferPointer
    /// The client flags for set, add, replace and compareAndSet, and where `parameters` create or empty an item.
    public var flags: UInt32
    /// Absolute Unix seconds, 0 never; for set, add, replace, compareAndSet, touch and getAndTouch, and where `parameters`
    /// touch.
    public var expiry: UInt32
    /// The expiry lay in the past: a store is a delete that answers `stored`, a touch or getAndTouch kills the item.
    public var isExpired: Bool
    /// The CAS unique that compareAndSet demands, and every other operation whose `parameters` compare; 0 matches nothing.
    public var unique: UInt64
    /// The amount by which increment and decrement change the number.
    public var delta: UInt64
    /// Further options and arguments. Their expiry times are ignored in favour of the next two fields.
    public var parameters: OperationParameters
    /// The expiry of an item that `parameters` create, in Unix seconds; 0 is never, and 1 is already expired.
    public var creationExpiry: UInt32
    /// Absolute Unix seconds: an item that expires before makes one reader the winner.
    public var recacheExpiry: UInt32

    @inlinable
    public init(
        _ kind: Kind,
        hash: UInt64,
        key: UnsafeRawBufferPointer,
        value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
        flags: UInt32 = 0,
        expiry: UInt32 = 0,
        isExpired: Bool = false,
        unique: UInt64 = 0,
        delta: UInt64 = 0,
        parameters: OperationParameters = OperationParameters(),
        creationExpiry: UInt32 = 0,
        recacheExpiry: UInt32 = 0
    ) {
        self.kind = kind
        self.hash = hash
        self.key = key
        self.value = value
        self.flags = flags
        self.expiry = expiry
        self.isExpired = isExpired
        self.unique = unique
        self.delta = delta
        self.parameters = parameters
        self.creationExpiry = creationExpiry
        self.recacheExpiry = recacheExpiry
    }

    /// Whether the outcome depends on more of the key's item than its existence. An item on disk must be promoted first then.
    public var needsItem: Bool { kind != .set && (kind != .delete || !parameters.options.isEmpty) }
}

/// How an operation ended, for the client.
public enum Outcome {
    /// get or getAndTouch found the item; after getAndTouch with its new expiry, or as it was if that lay in the past.
    case hit(ItemView)
    /// metaGet found the item or created it.
    case metaHit(ItemView, ItemFacts)
    /// get, getAndTouch or metaGet found nothing.
    case miss
    /// The value is stored (or, with a past expiry, was stored and is gone): its CAS unique, and how long it is now.
    case stored(unique: UInt64, valueBytes: Int)
    /// The store itself never returns these two. Cache-aside lets a value stay for only so many seconds; with 0, it has
    /// dropped the value and deleted the key.
    case limited(unique: UInt64, valueBytes: Int, seconds: UInt32)
    /// Cache-aside has dropped an `add`.
    case droppedAdd
    /// A condition of add, replace, append or prepend failed, or the joined value was too large.
    case notStored
    /// The item's CAS unique does not match.
    case exists
    /// compareAndSet, increment, decrement, touch or delete found nothing.
    case notFound
    /// delete removed, emptied or invalidated the item.
    case deleted
    /// touch: the item's CAS unique and flags.
    case touched(unique: UInt64, flags: UInt32)
    /// The new number, the item's CAS unique, and of `facts` the expiries and `isCreated`.
    case number(UInt64, unique: UInt64, facts: ItemFacts)
    /// The value to increment or decrement is not a number.
    case nonNumeric
    /// The value or key is over its limit. A refused set has removed the old value.
    case tooLarge
    /// The shard cannot hold the item at all. A refused set has removed the old value.
    case outOfMemory
}

/// What must be replicated after an operation.
public enum Change: Hashable, Sendable {
    /// Nothing.
    case none
    /// The item, as `peek` returns it now.
    case stored
    /// The key is gone at the operation's version.
    case removed
    /// The item is as `peek` returns it now, and its value and flags are those that it had at version `from`: a replica
    /// that has that version needs no value.
    case altered(from: UInt64)
}
