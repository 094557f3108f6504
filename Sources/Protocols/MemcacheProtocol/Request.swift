public import ClusterCore

/// One request of a client, in whatever protocol it came: numbers, and offsets into the bytes that were given to the
/// parser.
///
/// Holds nothing that is counted or allocated. The offsets are good for as long as those bytes are. What the protocols
/// share has one name: `ms` is a `set`, an `add`, a `cas` and so on by its mode, `md` a `delete`, `ma` an `increment`
/// or a `decrement`; what they demand beyond that is in `parameters`.
public struct Request: Sendable {
    /// What is asked. Unknown commands never become a request.
    public enum Command: UInt8, Sendable, CaseIterable {
        case get
        case gets
        /// Get and touch.
        case gat
        case gats
        case set
        case add
        case replace
        case append
        case prepend
        case cas
        case increment
        case decrement
        case touch
        case delete
        case flushAll
        case version
        case verbosity
        /// Its arguments are read by `StatsQuery`.
        case stats
        case quit
        /// Its argument is read by `ShutdownMode`.
        case shutdown
        /// The megabytes are in `delta`.
        case cacheMemoryLimit
        /// Its arguments are read by `CrawlerQuery`.
        case crawler
        case refreshCertificates
        /// Meta get: a get that may also touch or create the item, and select one client to recompute the value.
        case metaGet
        /// Meta debug: returns an item's metadata without its value.
        case metaDebug
        /// Answered when all earlier requests of the connection have ended.
        case noop
        /// The members that take clients, as ElastiCache's discovery asks for them.
        case configuration
        /// The mechanisms by which a binary client may log in.
        case mechanisms
        /// A binary client's login. The key field holds the SASL mechanism.
        case authenticate
        /// Its arguments are read by `WatchQuery`.
        case watch
        /// Its one argument is the prefix, of 1 to 250 bytes.
        case flushPrefix
    }

    public var command: Command
    /// Suppresses replies. `noreply` suppresses all, but does not apply to get, gets, gat, gats, version and stats.
    /// Meta's `q` and the quiet binary opcodes suppress only the nominal reply.
    public var quiet = false
    /// Where the key starts; of several, the first.
    @Short public var keyOffset = 0
    /// 1 to 250, or 0 for a command without key.
    @Short public var keyLength = 0
    /// How long the part of the line is that holds all keys of a text get, gets, gat and gats. It starts with the
    /// first; `KeyIterator` walks it.
    @Short public var keysLength = 0
    /// How many keys; 0 for a command without key. Each is valid.
    @Short public var keyCount = 0
    /// Where the value of a storage command starts.
    @Short public var valueOffset = 0
    /// How long it is, in bytes, without its line end. Of a store refused for its size: what was declared.
    @Short public var valueLength = 0
    /// The client flags of a storage command, and of md where it empties the value.
    public var flags: UInt32 = 0
    /// As the protocol gave it; `Exptime` reads it.
    /// flush_all: its delay, 0 if absent.
    public var exptime: Int64 = 0
    /// The CAS unique that cas compares with, and others as their parameters say; 0 matches no item.
    public var unique: UInt64 = 0
    /// The number of incr and decr, the level of verbosity, the megabytes of cache_memlimit.
    public var delta: UInt64 = 0
    /// Options and arguments beyond the basic command.
    public var parameters = OperationParameters()
    /// How the client wants to be answered.
    public var style = ReplyStyle()

    @inlinable
    init(_ command: Command) {
        self.command = command
    }

    /// The first or only key. `bytes` are those that the parser was given, as with the following.
    @inlinable
    public func key(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes[keyOffset..<(keyOffset &+ keyLength)])
    }

    /// All keys of a text get, gets, gat and gats, in order. Binary keys may hold spaces, so those have only `key`.
    @inlinable
    public func keys(in bytes: UnsafeRawBufferPointer) -> KeyIterator {
        KeyIterator(UnsafeRawBufferPointer(rebasing: bytes[keyOffset..<keysEnd]))
    }

    /// Where the part of the line that holds all keys ends, as an offset.
    @inlinable
    public var keysEnd: Int { keyOffset &+ keysLength }

    /// The value of a storage command.
    @inlinable
    public func value(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes[valueOffset..<(valueOffset &+ valueLength)])
    }

    /// The rest of the line of stats, lru_crawler, shutdown and watch, without spaces around it, or the prefix of
    /// flush_prefix; it is kept where others have their keys.
    public func arguments(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes[keyOffset..<keysEnd])
    }

    /// The error for a store whose item is too large. The request's `quiet` applies to it.
    public var refusal: Refusal { Refusal(.objectTooLarge, quiet: quiet, style: style) }
}

/// An offset or a length in 32 bits. A parsing step that fits 128 bytes is copied in place; a larger one calls `memcpy`
/// several times a request.
@propertyWrapper
public struct Short: Sendable {
    @usableFromInline var bits: UInt32

    @inlinable
    public init(wrappedValue: Int) {
        bits = UInt32(wrappedValue)
    }

    @inlinable
    public var wrappedValue: Int {
        get { Int(bits) }
        set { bits = UInt32(newValue) }
    }
}

/// Walks the keys of a multi-get, in the order of the request.
public struct KeyIterator: IteratorProtocol, Sequence {
    @usableFromInline var rest: LineCursor

    /// `line` is the part that holds the keys and nothing else; the keys point into it.
    @inlinable
    public init(_ line: UnsafeRawBufferPointer) {
        rest = LineCursor(line, from: 0, to: line.count)
    }

    @inlinable
    public mutating func next() -> UnsafeRawBufferPointer? {
        guard let token = rest.next() else { return nil }
        return rest.bytes(of: token)
    }
}
