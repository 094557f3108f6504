import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// Writes replies in the binary protocol.
enum BinaryReplies {
    /// `reply` is no error. Quiet opcodes leave out their nominal answer, which for a read is a miss.
    static func write(
        _ reply: ReplyView,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        let style = format.style
        switch format.command {
        case .get, .gat:
            if reply.status == .hit {
                hit(reply.head.unique, reply.head.flags, reply.value, key, style, to: &buffer)
            } else if !format.quiet {
                BinaryResponse.miss(style, key: key, to: &buffer)
            }
        case .set, .add, .replace, .append, .prepend, .cas, .delete:
            if let failure = failure(reply.status, of: format.command) {
                BinaryResponse.error(style, failure, to: &buffer)
            } else if !format.quiet {
                // A deleted item has no CAS unique.
                BinaryResponse.done(style, unique: format.command == .delete ? 0 : reply.head.unique, to: &buffer)
            }
        case .increment, .decrement:
            if let failure = failure(reply.status, of: format.command) {
                BinaryResponse.error(style, failure, to: &buffer)
            } else if !format.quiet {
                BinaryResponse.number(style, reply.head.counterValue, unique: reply.head.unique, to: &buffer)
            }
        case .touch:
            if let failure = failure(reply.status, of: format.command) {
                BinaryResponse.error(style, failure, to: &buffer)
            } else {
                BinaryResponse.front(style, flags: reply.head.flags, unique: reply.head.unique, to: &buffer)
            }
        case .flushAll, .quit, .noop:
            if !format.quiet { BinaryResponse.done(style, to: &buffer) }
        case .version: BinaryResponse.text(style, ProtocolLimits.version, to: &buffer)
        case .stats: preconditionFailure("statistics are answered one by one")
        case .mechanisms, .authenticate: preconditionFailure("\(format.command) is answered where it ends")
        case .gets, .gats, .verbosity, .shutdown, .cacheMemoryLimit, .crawler, .refreshCertificates, .metaGet,
            .metaDebug, .configuration, .watch, .flushPrefix:
            preconditionFailure("\(format.command) is none of the binary protocol's")
        }
    }

    /// Writes the reply to a read hit.
    @inline(__always)
    static func hit(
        _ unique: UInt64,
        _ flags: UInt32,
        _ value: ItemValue,
        _ key: UnsafeRawBufferPointer,
        _ style: ReplyStyle,
        to buffer: inout ByteBuffer
    ) {
        let shown =
            BinaryOpcode.returnsKey(style.opcode) ? key : UnsafeRawBufferPointer(rebasing: key[..<0])
        BinaryResponse.front(style, flags: flags, key: shown, valueLength: value.count, unique: unique, to: &buffer)
        value.append(to: &buffer)
    }

    /// The status of a condition that failed; the protocol has one for each command where others say "not stored".
    private static func failure(_ status: ReplyStatus, of command: Request.Command) -> BinaryStatus? {
        switch status {
        case .notStored:
            switch command {
            case .add: .exists
            case .replace: .notFound
            default: .notStored
            }
        case .exists: .exists
        case .notFound: .notFound
        case .stored, .deleted, .touched, .number: nil
        case .hit, .miss, .done, .nonNumeric, .tooLarge, .outOfMemory, .notPrimary, .unknown, .busy, .forgotten,
            .deferred, .overtaken, .unverified, .denied, .superseded, .refilling, .refillEnded, .unchanged, .changed:
            preconditionFailure("\(command) ended in \(status)")
        }
    }
}
