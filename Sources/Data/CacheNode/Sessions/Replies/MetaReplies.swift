import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// Writes replies to meta commands: a two-letter code, followed by the requested flags in the order of the request.
enum MetaReplies {
    /// `reply` is no error. What `q` hides is left out: the nominal answer of each command, which for a read is a miss.
    static func write(
        _ reply: ReplyView,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        switch format.command {
        case .metaGet:
            if reply.status == .hit, let facts = reply.head.facts {
                hit(reply.head.unique, reply.head.flags, reply.value, facts, key, format, to: &buffer)
            } else if !format.quiet {
                answer(.miss, reply, key, format, to: &buffer)
            }
        case .metaDebug:
            guard reply.status == .hit, let facts = reply.head.facts else {
                MetaResponse.code(.miss, to: &buffer)
                MetaResponse.lineEnd(to: &buffer)
                return
            }
            MetaResponse.debug(
                key: key,
                isEncoded: facts.metaFlags.contains(.encodedKey),
                secondsLeft: facts.secondsLeft,
                idleSeconds: facts.idleSeconds,
                unique: reply.head.unique,
                isFetched: facts.isFetched,
                classID: ItemClass.number,
                itemBytes: ItemClass.bytes(key: key.count, value: Int(facts.valueBytes)),
                to: &buffer
            )
        case .set, .add, .replace, .append, .prepend, .cas, .delete:
            let code = code(reply.status)
            if code == .done, format.quiet { return }
            answer(code, reply, key, format, to: &buffer)
        case .increment, .decrement:
            guard case .counter(let value, _, _) = reply.decoded else {
                answer(code(reply.status), reply, key, format, to: &buffer)
                return
            }
            if format.quiet { return }
            guard format.style.wantsValue else {
                answer(.done, reply, key, format, to: &buffer)
                return
            }
            MetaResponse.valueCode(length: digitCount(value), to: &buffer)
            flags(reply, key, format, to: &buffer)
            MetaResponse.lineEnd(to: &buffer)
            ResponseWriter.number(value, to: &buffer)
        case .noop:
            MetaResponse.code(.noop, to: &buffer)
            MetaResponse.lineEnd(to: &buffer)
        case .get, .gets, .gat, .gats, .touch, .flushAll, .version, .verbosity, .stats, .quit, .shutdown,
            .cacheMemoryLimit, .crawler, .refreshCertificates, .configuration, .mechanisms, .authenticate, .watch,
            .flushPrefix:
            preconditionFailure("\(format.command) is no meta command")
        }
    }

    /// The fast path for the usual mg, which wants the value and perhaps the client flags of an item without meta
    /// flags. In any other case it writes nothing and returns false.
    @inline(__always)
    static func plainHit(_ item: ItemView, _ style: ReplyStyle, to buffer: inout ByteBuffer) -> Bool {
        let returns = style.returns
        guard style.wantsValue, returns.isEmpty || returns.isClientFlags, item.metaFlags.isEmpty else { return false }
        _ = buffer.reserve(item.value.count &+ 64)
        MetaResponse.valueCode(length: item.value.count, to: &buffer)
        if !returns.isEmpty { MetaResponse.clientFlags(item.flags, to: &buffer) }
        MetaResponse.lineEnd(to: &buffer)
        item.value.append(to: &buffer)
        MetaResponse.lineEnd(to: &buffer)
        return true
    }

    /// Writes the reply to an mg hit.
    @inline(__always)
    static func hit(
        _ unique: UInt64,
        _ clientFlags: UInt32,
        _ value: ItemValue,
        _ facts: ItemFacts,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        let hasValue = format.style.wantsValue && !facts.isKnown
        if hasValue {
            _ = buffer.reserve(value.count &+ key.count &+ 96)
            MetaResponse.valueCode(length: value.count, to: &buffer)
        } else {
            MetaResponse.code(.done, to: &buffer)
        }
        var returns = format.style.returns
        while let flag = returns.next() {
            switch flag {
            case .opaque: MetaResponse.opaque(format.opaque, to: &buffer)
            case .key: MetaResponse.key(key, isEncoded: facts.metaFlags.contains(.encodedKey), to: &buffer)
            case .clientFlags: MetaResponse.clientFlags(clientFlags, to: &buffer)
            case .unique: MetaResponse.unique(unique, to: &buffer)
            case .size: MetaResponse.size(Int(facts.valueBytes), to: &buffer)
            case .secondsLeftBefore: MetaResponse.secondsLeft(facts.secondsLeftBefore, to: &buffer)
            case .secondsLeft: MetaResponse.secondsLeft(facts.secondsLeft, to: &buffer)
            case .isFetched: MetaResponse.isFetched(facts.isFetched, to: &buffer)
            case .idleSeconds: MetaResponse.idleSeconds(facts.idleSeconds, to: &buffer)
            }
        }
        MetaResponse.metaFlags(facts.metaFlags, isWinner: facts.isWinner, to: &buffer)
        MetaResponse.lineEnd(to: &buffer)
        if hasValue {
            value.append(to: &buffer)
            MetaResponse.lineEnd(to: &buffer)
        }
    }

    /// Writes a code and the requested flags, for the other meta replies.
    private static func answer(
        _ code: MetaCode,
        _ reply: ReplyView,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        MetaResponse.code(code, to: &buffer)
        flags(reply, key, format, to: &buffer)
        MetaResponse.lineEnd(to: &buffer)
    }

    private static func flags(
        _ reply: ReplyView,
        _ key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        to buffer: inout ByteBuffer
    ) {
        var returns = format.style.returns
        while let flag = returns.next() {
            switch flag {
            case .opaque: MetaResponse.opaque(format.opaque, to: &buffer)
            case .key: MetaResponse.key(key, isEncoded: format.options.contains(.encodesKey), to: &buffer)
            case .unique:
                // After a failure, only storage commands return a CAS unique, which is 0.
                if format.command.isStore || reply.status == .number {
                    MetaResponse.unique(reply.head.unique, to: &buffer)
                }
            case .size:
                guard format.command.isStore else { break }
                let size =
                    if case .stored(_, let valueBytes) = reply.decoded { valueBytes } else { Int(format.sentBytes) }
                MetaResponse.size(size, to: &buffer)
            case .secondsLeftBefore:
                if let facts = reply.head.facts { MetaResponse.secondsLeft(facts.secondsLeftBefore, to: &buffer) }
            case .secondsLeft:
                if let facts = reply.head.facts { MetaResponse.secondsLeft(facts.secondsLeft, to: &buffer) }
            case .clientFlags, .isFetched, .idleSeconds: break
            }
        }
    }

    private static func code(_ status: ReplyStatus) -> MetaCode {
        switch status {
        case .stored, .deleted: .done
        case .notStored: .notStored
        case .exists: .exists
        case .notFound: .notFound
        case .hit, .miss, .touched, .number, .done, .nonNumeric, .tooLarge, .outOfMemory, .notPrimary, .unknown, .busy,
            .deferred, .overtaken, .unverified, .denied, .superseded, .forgotten, .refilling, .refillEnded, .unchanged,
            .changed:
            preconditionFailure("\(status) has no code")
        }
    }

    private static func digitCount(_ number: UInt64) -> Int {
        var count = 1
        var rest = number / 10
        while rest > 0 {
            count += 1
            rest /= 10
        }
        return count
    }
}
