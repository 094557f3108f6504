public import ClusterCore

/// Writes answers to binary clients, each whole but for a value, which the caller appends.
public enum BinaryResponse {
    /// The front of an answer whose value is `valueLength` bytes long, with client flags or without.
    ///
    /// The room for the value is reserved along, so that it does not move the buffer.
    @inlinable
    public static func front(
        _ style: ReplyStyle,
        status: BinaryStatus = .success,
        flags: UInt32? = nil,
        key: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
        valueLength: Int = 0,
        unique: UInt64 = 0,
        to buffer: inout ByteBuffer
    ) {
        let extrasLength = flags == nil ? 0 : 4
        let bodyLength = extrasLength &+ key.count &+ valueLength
        _ = buffer.reserve(BinaryHeader.byteCount &+ bodyLength)
        BinaryHeader(
            opcode: style.opcode,
            keyLength: UInt16(truncatingIfNeeded: key.count),
            extrasLength: UInt8(truncatingIfNeeded: extrasLength),
            status: status.rawValue,
            bodyLength: UInt32(truncatingIfNeeded: bodyLength),
            opaque: style.opaque,
            unique: unique
        ).append(to: &buffer)
        if let flags { buffer.appendInteger(flags.byteSwapped) }
        buffer.append(key)
    }

    /// Success without a body.
    @inlinable
    public static func done(_ style: ReplyStyle, unique: UInt64 = 0, to buffer: inout ByteBuffer) {
        front(style, unique: unique, to: &buffer)
    }

    /// What incr and decr answer.
    @inlinable
    public static func number(_ style: ReplyStyle, _ value: UInt64, unique: UInt64, to buffer: inout ByteBuffer) {
        front(style, valueLength: 8, unique: unique, to: &buffer)
        buffer.appendInteger(value.byteSwapped)
    }

    /// A failure with its text.
    @inlinable
    public static func error(_ style: ReplyStyle, _ status: BinaryStatus, to buffer: inout ByteBuffer) {
        text(style, status.text, status: status, to: &buffer)
    }

    /// An error. What memcached has no status for says in its text what it is.
    public static func error(_ style: ReplyStyle, _ error: ErrorReply, to buffer: inout ByteBuffer) {
        switch error {
        case .noPrimary, .nodeLost, .abandoned, .busy, .flushFailed, .gatewayDenied:
            let line = UnsafeRawBufferPointer(start: error.line.utf8Start, count: error.line.utf8CodeUnitCount)
            let text = UnsafeRawBufferPointer(rebasing: line.dropFirst("SERVER_ERROR ".utf8.count).dropLast(2))
            front(style, status: error.binaryStatus, valueLength: text.count, to: &buffer)
            buffer.append(text)
        default: Self.error(style, error.binaryStatus, to: &buffer)
        }
    }

    /// A response with a text body: the version, or a failure with a custom message.
    @inlinable
    public static func text(
        _ style: ReplyStyle,
        _ text: StaticString,
        status: BinaryStatus = .success,
        to buffer: inout ByteBuffer
    ) {
        front(style, status: status, valueLength: text.utf8CodeUnitCount, to: &buffer)
        buffer.append(text)
    }

    /// A get that found nothing. Those that return the key have it in place of the text.
    @inlinable
    public static func miss(_ style: ReplyStyle, key: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
        if BinaryOpcode.returnsKey(style.opcode) {
            front(style, status: .notFound, key: key, to: &buffer)
        } else {
            error(style, .notFound, to: &buffer)
        }
    }

    /// One statistic. Call `done` after the last.
    public static func stat(_ style: ReplyStyle, _ name: String, _ value: String, to buffer: inout ByteBuffer) {
        let name = Array(name.utf8)
        let value = Array(value.utf8)
        name.withUnsafeBytes { front(style, key: $0, valueLength: value.count, to: &buffer) }
        buffer.append(value)
    }
}
