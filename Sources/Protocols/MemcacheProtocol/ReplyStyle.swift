/// How a client wants to be answered: in which protocol, and what that protocol's writer needs of the request.
///
/// Flat, since it stays with each request that waits for another node.
public struct ReplyStyle: Sendable, Hashable {
    /// The protocols of the client port.
    public enum Language: UInt8, Sendable, CaseIterable {
        case text
        case meta
        case binary
    }

    public var language = Language.text
    /// The opcode of a binary request, which its answer repeats.
    public var opcode: UInt8 = 0
    /// Whether a meta request asks for the value (`v`).
    public var wantsValue = false
    /// The length of a meta request's opaque token, in bytes, without its `O`; 0 where it has none.
    public var opaqueLength: UInt8 = 0
    /// Where that token starts in the bytes that were given to the parser.
    public var opaqueOffset: UInt32 = 0
    /// The opaque number of a binary request, which its answer repeats.
    public var opaque: UInt32 = 0
    /// The other fields that a meta request wants returned.
    public var returns = MetaReturns()

    @inlinable
    public init() {}
}

/// The flags by which a meta request asks for something in the line of the answer, in the order of the request. No flag
/// comes twice. The parser leaves out what memcached leaves out:
///
///     mg hit            O k f c s t h l     the key as it was stored, ` b` behind it where it came encoded then
///     mg miss           O k                 here and below the key as the request has it, ` b` where that has `b`
///     ms                O k c s             also on failure: c0, and the size that was sent
///     md                O k                 whatever becomes of it
///     ma done           O k c t             also where it creates the number
///     ma otherwise      O k
///     mn, errors                            nothing
///
/// `b` by itself is never repeated, nor are flags that change something.
public struct MetaReturns: Sendable, Hashable {
    /// The numbers fit four bits; 0 ends a list.
    public enum Flag: UInt8, Sendable, CaseIterable {
        /// `O`: the opaque token.
        case opaque = 1
        /// `k`: the key.
        case key
        /// `f`: the client's flags.
        case clientFlags
        /// `c`: the CAS unique.
        case unique
        /// `s`: the size of the value.
        case size
        /// `t` before `T` and `N`: seconds left as they were before this request.
        case secondsLeftBefore
        /// `t` behind `T` or `N`: seconds left from now on.
        case secondsLeft
        /// `h`: whether the item was read before.
        case isFetched
        /// `l`: seconds since the last access.
        case idleSeconds

        /// Whether that meta command returns this flag. Other commands ignore its letter.
        @inline(__always)
        func isKnown(to command: Request.Command) -> Bool {
            switch self {
            case .opaque, .key: true
            case .unique: command != .delete
            case .size: command == .metaGet || command == .set
            case .secondsLeftBefore, .secondsLeft: command == .metaGet || command == .increment
            case .clientFlags, .isFetched, .idleSeconds: command == .metaGet
            }
        }
    }

    @usableFromInline var bits: UInt32 = 0

    @inlinable
    public init() {}

    @inlinable
    public var isEmpty: Bool { bits == 0 }

    /// Whether the client's flags are asked for, and nothing else.
    @inlinable
    public var isClientFlags: Bool { bits == UInt32(Flag.clientFlags.rawValue) }

    /// Adds a flag behind the others; there is room for eight, one for each letter.
    @inlinable
    public mutating func append(_ flag: Flag) {
        let shift = UInt32(32 &- bits.leadingZeroBitCount &+ 3) & ~3
        precondition(shift < 32, "more return flags than there are letters")
        bits |= UInt32(flag.rawValue) &<< shift
    }

    /// Takes the first flag; nil at the end.
    @inlinable
    public mutating func next() -> Flag? {
        let code = UInt8(truncatingIfNeeded: bits & 15)
        bits &>>= 4
        return Flag(rawValue: code)
    }
}
