import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// What is needed to reply to a request, apart from its key. It is kept while the request waits. `TextReplies`,
/// `MetaReplies` or `BinaryReplies` writes the reply, depending on the client's protocol.
struct ReplyFormat {
    var command: Request.Command
    /// See `Request.quiet`.
    var quiet: Bool
    /// Whether this is the only or last key of a text request, after which the reply ends.
    var isLast = true
    var style: ReplyStyle
    /// How long the value was that the client sent, in bytes.
    var sentBytes: UInt32 = 0
    /// The request's options.
    var options = OperationParameters.Options(rawValue: 0)
    /// The error of a refused store whose old value is being removed. It is the reply, however the removal ends.
    var refusal: ErrorReply?
    /// The opaque token of a meta request: in the client's bytes, or in the request table's.
    var opaqueStart: UnsafeRawPointer?

    /// The format for a read in the text protocol.
    init(_ command: Request.Command) {
        self.command = command
        quiet = false
        style = ReplyStyle()
    }

    /// The format for the request at the front of `bytes`.
    @inline(__always)
    init(_ request: Request, in bytes: UnsafeRawBufferPointer) {
        command = request.command
        quiet = request.quiet
        style = request.style
        sentBytes = UInt32(truncatingIfNeeded: request.valueLength)
        options = request.parameters.options
        if style.opaqueLength > 0, let base = bytes.baseAddress { opaqueStart = base + Int(style.opaqueOffset) }
    }

    /// Whether the reply needs a slot in the session's reply queue. In the meta and binary protocols, the result
    /// decides whether a quiet request gets a reply.
    var isPlaced: Bool { !quiet || style.language != .text }

    /// Whether it is a meta get with `h`, `l` or `u`, which need the node's record of accesses.
    var concernsAccesses: Bool {
        var returns = style.returns
        while let flag = returns.next() { if flag == .isFetched || flag == .idleSeconds { return true } }
        return options.contains(.leavesNoTrace)
    }

    var opaque: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: opaqueStart, count: Int(style.opaqueLength))
    }

    /// Appends the reply, unless the request suppresses it. `stored` is the key in its stored form.
    func write(_ stored: UnsafeRawBufferPointer, _ reply: ReplyView, timedOut: Bool, to buffer: inout ByteBuffer) {
        if let refusal {
            write(refusal, to: &buffer)
            return
        }
        var reply = reply
        let error = reply.error(command, timedOut: timedOut)
        if let error {
            guard command.isRead else {
                write(error, to: &buffer)
                return
            }
            // In a multi-get an error line would be taken for another key's answer. See `FalseMisses`.
            reply = ReplyView(reply: .miss())
        }
        let key = StoredKey.shown(stored)
        switch style.language {
        case .text: TextReplies.write(reply, key, self, to: &buffer)
        case .meta: MetaReplies.write(reply, key, self, to: &buffer)
        case .binary: BinaryReplies.write(reply, key, self, to: &buffer)
        }
    }

    /// Appends the answer to a command without a key.
    func writeDone(to buffer: inout ByteBuffer) {
        write(UnsafeRawBufferPointer(start: nil, count: 0), ReplyView(reply: .done), timedOut: false, to: &buffer)
    }

    /// Appends an error, which only `noreply` silences.
    func write(_ error: ErrorReply, to buffer: inout ByteBuffer) {
        if isPlaced { ErrorReplies.write(error, style, to: &buffer) }
    }
}

/// Writes errors in every protocol.
enum ErrorReplies {
    static func write(_ error: ErrorReply, _ style: ReplyStyle, to buffer: inout ByteBuffer) {
        switch style.language {
        case .text, .meta: ResponseWriter.error(error, to: &buffer)
        case .binary: BinaryResponse.error(style, error, to: &buffer)
        }
    }
}

extension ReplyView {
    /// The error with which the request ended; nil for a normal outcome of its command.
    func error(_ command: Request.Command, timedOut: Bool) -> ErrorReply? {
        switch status {
        case .hit, .miss, .stored, .notStored, .exists, .notFound, .deleted, .touched, .number, .done: nil
        case .nonNumeric: .nonNumericValue
        case .tooLarge: .objectTooLarge
        case .outOfMemory:
            command == .increment || command == .decrement ? .outOfMemoryIncrementing : .outOfMemoryStoring
        case .notPrimary, .unknown, .forgotten: timedOut ? .noPrimary : .nodeLost
        case .busy, .deferred, .overtaken, .unverified, .superseded, .refilling, .refillEnded, .unchanged, .changed:
            .busy
        case .denied: .gatewayDenied
        }
    }
}

extension Request.Command {
    /// Whether it brings a value.
    var isStore: Bool {
        switch self {
        case .set, .add, .replace, .append, .prepend, .cas: true
        case .get, .gets, .gat, .gats, .metaGet, .metaDebug, .increment, .decrement, .touch, .delete, .flushAll,
            .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler, .refreshCertificates, .noop,
            .configuration, .mechanisms, .authenticate, .watch, .flushPrefix:
            false
        }
    }

    /// Whether the answer to a key is its item or nothing.
    var isRead: Bool {
        switch self {
        case .get, .gets, .gat, .gats, .metaGet, .metaDebug: true
        case .set, .add, .replace, .append, .prepend, .cas, .increment, .decrement, .touch, .delete, .flushAll,
            .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler, .refreshCertificates, .noop,
            .configuration, .mechanisms, .authenticate, .watch, .flushPrefix:
            false
        }
    }
}
