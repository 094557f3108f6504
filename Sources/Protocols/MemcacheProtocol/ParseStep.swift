/// What the front of a connection's bytes turned out to be.
///
/// `consumed` is how many bytes the caller drops from the front before it asks again, always at least one.
public enum ParseStep: Sendable {
    /// Nothing usable yet. `hint` is how many bytes the whole request needs at the front, 0 if that is not known.
    case needMore(hint: Int)
    /// A whole request, data block included.
    case request(Request, consumed: Int)
    /// Answer with this, unless it is quiet. The parser swallows the data block itself, where there is one.
    case refused(Refusal, consumed: Int)
    /// A store too large: delete the key's old value, then answer with the request's `refusal`.
    ///
    /// Only key, parameters and style of the request count. The data block is swallowed by the steps that follow.
    case refusedStore(Request, consumed: Int)
    /// Part of a swallowed data block.
    case skip(consumed: Int)
    /// Close without an answer, after the answers to earlier requests. Every later step is this one again.
    case close
}

/// Why a request is refused before any lookup, and how the error is reported.
public struct Refusal: Sendable, Hashable {
    public var error: ErrorReply
    /// `noreply`: the error is not sent.
    public var quiet: Bool
    public var style: ReplyStyle
    /// The framing may be lost, so the connection closes after the reply.
    public var closes: Bool

    @inlinable
    public init(_ error: ErrorReply, quiet: Bool = false, style: ReplyStyle = ReplyStyle(), closes: Bool = false) {
        self.error = error
        self.quiet = quiet
        self.style = style
        self.closes = closes
    }
}
