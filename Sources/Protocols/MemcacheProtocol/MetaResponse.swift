public import ClusterCore

/// How the line of a meta answer begins.
public enum MetaCode: UInt8, Sendable, CaseIterable {
    /// Done; of mg, a hit without its value.
    case done
    /// mg and me found nothing.
    case miss
    case notFound
    case notStored
    /// The CAS unique does not match.
    case exists
    /// The answer to mn.
    case noop

    @inlinable
    public var text: StaticString {
        switch self {
        case .done: "HD"
        case .miss: "EN"
        case .notFound: "NF"
        case .notStored: "NS"
        case .exists: "EX"
        case .noop: "MN"
        }
    }
}

/// Writes the parts of a meta reply: a code, the requested flags, the meta flags and the line end, optionally followed
/// by a value and another line end.
public enum MetaResponse {
    @inlinable
    public static func code(_ code: MetaCode, to buffer: inout ByteBuffer) {
        buffer.append(code.text)
    }

    /// `VA length`, instead of a code where a value follows behind the line.
    @inlinable
    public static func valueCode(length: Int, to buffer: inout ByteBuffer) {
        buffer.append("VA ")
        buffer.appendDecimal(UInt64(length))
    }

    @inlinable
    public static func lineEnd(to buffer: inout ByteBuffer) {
        buffer.append("\r\n")
    }

    /// ` Otoken`.
    @inlinable
    public static func opaque(_ token: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
        buffer.append(" O")
        buffer.append(token)
    }

    /// ` kkey`, or ` kbase64 b` where the key came encoded or cannot stand in a line.
    @inlinable
    public static func key(_ key: UnsafeRawBufferPointer, isEncoded: Bool, to buffer: inout ByteBuffer) {
        buffer.append(" k")
        if isEncoded || Base64Key.breaksLine(key) {
            Base64Key.encode(key, to: &buffer)
            buffer.append(" b")
        } else {
            buffer.append(key)
        }
    }

    /// ` fflags`.
    @inlinable
    public static func clientFlags(_ flags: UInt32, to buffer: inout ByteBuffer) {
        number("f", UInt64(flags), to: &buffer)
    }

    /// ` cunique`; 0 where nothing was stored.
    @inlinable
    public static func unique(_ unique: UInt64, to buffer: inout ByteBuffer) {
        number("c", unique, to: &buffer)
    }

    /// ` sbytes`.
    @inlinable
    public static func size(_ bytes: Int, to buffer: inout ByteBuffer) {
        number("s", UInt64(bytes), to: &buffer)
    }

    /// ` tseconds`; ` t-1` for never, which is nil.
    @inlinable
    public static func secondsLeft(_ seconds: UInt32?, to buffer: inout ByteBuffer) {
        if let seconds {
            number("t", UInt64(seconds), to: &buffer)
        } else {
            buffer.append(" t-1")
        }
    }

    /// ` h1` or ` h0`.
    @inlinable
    public static func isFetched(_ isFetched: Bool, to buffer: inout ByteBuffer) {
        number("h", isFetched ? 1 : 0, to: &buffer)
    }

    /// ` lseconds`.
    @inlinable
    public static func idleSeconds(_ seconds: UInt32, to buffer: inout ByteBuffer) {
        number("l", UInt64(seconds), to: &buffer)
    }

    /// ` Z`, ` X` and ` W`, in this order: somebody else won before, the value is stale, this reader has won.
    @inlinable
    public static func metaFlags(_ metaFlags: MetaFlags, isWinner: Bool, to buffer: inout ByteBuffer) {
        if metaFlags.contains(.won) { buffer.append(" Z") }
        if metaFlags.contains(.stale) { buffer.append(" X") }
        if isWinner { buffer.append(" W") }
    }

    /// Writes the whole reply to `me`. `secondsLeft` is nil if the item never expires.
    public static func debug(
        key: UnsafeRawBufferPointer,
        isEncoded: Bool,
        secondsLeft: UInt32?,
        idleSeconds: UInt32,
        unique: UInt64,
        isFetched: Bool,
        classID: UInt32,
        itemBytes: Int,
        to buffer: inout ByteBuffer
    ) {
        buffer.append("ME ")
        if isEncoded || Base64Key.breaksLine(key) {
            Base64Key.encode(key, to: &buffer)
        } else {
            buffer.append(key)
        }
        buffer.append(" exp=")
        if let secondsLeft {
            buffer.appendDecimal(UInt64(secondsLeft))
        } else {
            buffer.append("-1")
        }
        buffer.append(" la=")
        buffer.appendDecimal(UInt64(idleSeconds))
        buffer.append(" cas=")
        buffer.appendDecimal(unique)
        buffer.append(" fetch=")
        buffer.append(isFetched ? "yes" : "no")
        buffer.append(" cls=")
        buffer.appendDecimal(UInt64(classID))
        buffer.append(" size=")
        buffer.appendDecimal(UInt64(itemBytes))
        buffer.append("\r\n")
    }

    @inlinable
    static func number(_ letter: Unicode.Scalar, _ value: UInt64, to buffer: inout ByteBuffer) {
        buffer.append(0x20)
        buffer.append(UInt8(ascii: letter))
        buffer.appendDecimal(value)
    }
}
