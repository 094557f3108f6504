import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// Writes replies in the classic text protocol.
enum TextReplies {
    /// `reply` is no error.
    static func write(
        _ reply: ReplyView,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        switch format.command {
        case .get, .gets, .gat, .gats:
            if reply.status == .hit {
                let withUnique = format.command == .gets || format.command == .gats
                hit(withUnique ? reply.head.unique : nil, reply.head.flags, reply.value, key, to: &buffer)
            }
            if format.isLast { ResponseWriter.status(.end, to: &buffer) }
        case .increment, .decrement:
            if format.quiet { return }
            if case .counter(let value, _, _) = reply.decoded {
                ResponseWriter.number(value, to: &buffer)
            } else {
                ResponseWriter.status(line(reply.status), to: &buffer)
            }
        case .set, .add, .replace, .append, .prepend, .cas, .touch, .delete, .flushAll, .flushPrefix, .verbosity,
            .cacheMemoryLimit:
            if !format.quiet { ResponseWriter.status(line(reply.status), to: &buffer) }
        case .version: ResponseWriter.status(.version, to: &buffer)
        case .quit: break
        case .stats, .crawler, .configuration, .shutdown, .refreshCertificates, .watch:
            preconditionFailure("\(format.command) is answered line by line")
        case .metaGet, .metaDebug, .noop, .mechanisms, .authenticate:
            preconditionFailure("\(format.command) is none of the classic text protocol's")
        }
    }

    /// Writes the reply to a read hit. `unique` is given for gets and gats.
    @inline(__always)
    static func hit(
        _ unique: UInt64?,
        _ flags: UInt32,
        _ value: ItemValue,
        _ key: UnsafeRawBufferPointer,
        to buffer: inout ByteBuffer
    ) {
        _ = buffer.reserve(key.count &+ value.count &+ 64)
        ResponseWriter.valueHeader(key: key, flags: flags, valueLength: value.count, unique: unique, to: &buffer)
        if let whole = value.whole { buffer.append(whole) } else { value.append(to: &buffer) }
        buffer.append("\r\n")
    }

    private static func line(_ status: ReplyStatus) -> StatusLine {
        switch status {
        case .stored: .stored
        case .notStored: .notStored
        case .exists: .exists
        case .notFound: .notFound
        case .deleted: .deleted
        case .touched: .touched
        case .done: .ok
        case .hit, .miss, .number, .nonNumeric, .tooLarge, .outOfMemory, .notPrimary, .unknown, .busy, .forgotten,
            .deferred, .overtaken, .unverified, .denied, .superseded, .refilling, .refillEnded, .unchanged, .changed:
            preconditionFailure("\(status) is no line")
        }
    }
}
