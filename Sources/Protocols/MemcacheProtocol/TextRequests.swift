/// Reads the lines of the classic text protocol, and hands those of meta commands on.
enum TextRequests {
    /// Parses the line up to `lineEnd`, whose line end is the last of the bytes that are `consumed`. Where a store
    /// declares a data block, that follows.
    @inline(__always)
    static func parse(
        _ bytes: UnsafeRawBufferPointer,
        lineEnd: Int,
        consumed: Int,
        _ request: inout Request,
        _ framing: inout Framing
    ) -> ParseOutcome {
        var line = LineCursor(bytes, from: 0, to: lineEnd)
        guard bytes[0] != 0x20, let name = line.next() else { return unknown(line, consumed: consumed, &framing) }
        guard let command = command(name, in: line) else {
            if let meta = MetaRequests.command(name, in: line) {
                return MetaRequests.parse(&line, meta, consumed: consumed, &request, &framing)
            }
            return unknown(line, consumed: consumed, &framing)
        }
        request.command = command
        switch command {
        case .get, .gets:
            return parseKeys(&line, consumed: consumed, &request)
        case .set, .add, .replace, .append, .prepend, .cas:
            return parseStore(&line, consumed: consumed, &request, &framing)
        case .gat, .gats:
            return parseGetAndTouch(&line, consumed: consumed, &request)
        case .increment, .decrement:
            return parseDelta(&line, consumed: consumed, &request)
        case .touch:
            return parseTouch(&line, consumed: consumed, &request)
        case .delete:
            return parseDelete(&line, consumed: consumed, &request)
        case .flushAll:
            return parseFlush(&line, consumed: consumed, &request)
        case .flushPrefix:
            return parseFlushPrefix(&line, consumed: consumed, &request)
        case .verbosity:
            return parseVerbosity(&line, consumed: consumed, &request)
        case .cacheMemoryLimit:
            return parseMemoryLimit(&line, consumed: consumed, &request)
        case .stats, .crawler, .shutdown, .watch:
            request.quiet = command == .watch && line.endsInNoreply(behind: 0)
            let arguments = line.rest
            request.keyOffset = arguments.start
            request.keysLength = arguments.count
            return .accepted(consumed: consumed)
        case .version, .quit, .refreshCertificates:
            return .accepted(consumed: consumed)
        case .configuration:
            guard let verb = line.next(), line.equals(verb, "get"), let topic = line.next(),
                line.equals(topic, "cluster")
            else { return unknown(line, consumed: consumed, &framing) }
            return .accepted(consumed: consumed)
        case .metaGet, .metaDebug, .noop, .mechanisms, .authenticate:
            preconditionFailure("\(command) has no classic name")
        }
    }

    /// The classic command of that name. None gives `metaGet`, `metaDebug` and `noop`.
    private static func command(_ name: LineCursor.Token, in line: LineCursor) -> Request.Command? {
        switch name.count {
        case 3:
            if line.equals(name, "get") { return .get }
            if line.equals(name, "set") { return .set }
            if line.equals(name, "add") { return .add }
            if line.equals(name, "cas") { return .cas }
            if line.equals(name, "gat") { return .gat }
        case 4:
            if line.equals(name, "gets") { return .gets }
            if line.equals(name, "incr") { return .increment }
            if line.equals(name, "decr") { return .decrement }
            if line.equals(name, "gats") { return .gats }
            if line.equals(name, "quit") { return .quit }
        case 5:
            if line.equals(name, "touch") { return .touch }
            if line.equals(name, "stats") { return .stats }
            if line.equals(name, "watch") { return .watch }
        case 6:
            if line.equals(name, "delete") { return .delete }
            if line.equals(name, "append") { return .append }
            if line.equals(name, "config") { return .configuration }
        case 7:
            if line.equals(name, "replace") { return .replace }
            if line.equals(name, "prepend") { return .prepend }
            if line.equals(name, "version") { return .version }
        case 8:
            if line.equals(name, "shutdown") { return .shutdown }
        case 9:
            if line.equals(name, "flush_all") { return .flushAll }
            if line.equals(name, "verbosity") { return .verbosity }
        case 11:
            if line.equals(name, "lru_crawler") { return .crawler }
        case 12:
            if line.equals(name, "flush_prefix") { return .flushPrefix }
        case 13:
            if line.equals(name, "refresh_certs") { return .refreshCertificates }
        case 14:
            if line.equals(name, "cache_memlimit") { return .cacheMemoryLimit }
        default:
            break
        }
        return nil
    }

    private static func unknown(_ line: LineCursor, consumed: Int, _ framing: inout Framing) -> ParseOutcome {
        // A browser, or a page that makes one send commands as the body of a POST.
        if let last = line.last, line.starts(last, "HTTP/") { return framing.close() }
        return .refused(Refusal(.unknownCommand, quiet: line.endsInNoreply(behind: 0)), consumed: consumed)
    }

    // MARK: Retrieval

    /// One key too long refuses the line as a whole; `noreply` is a key like others.
    private static func parseKeys(_ line: inout LineCursor, consumed: Int, _ request: inout Request) -> ParseOutcome {
        guard let first = line.next() else { return badLine(consumed) }
        if first.count > ProtocolLimits.keyBytesMax { return badLine(consumed) }
        var last = first
        var count = 1
        while let key = line.next() {
            if key.count > ProtocolLimits.keyBytesMax { return badLine(consumed) }
            last = key
            count &+= 1
        }
        request.keyOffset = first.start
        request.keyLength = first.count
        request.keysLength = last.end &- first.start
        request.keyCount = count
        if first.count == ProtocolLimits.configurationKey.utf8CodeUnitCount { nameConfiguration(&request, first, line) }
        return .accepted(consumed: consumed)
    }

    /// The older form of auto-discovery: a get of a reserved key.
    private static func nameConfiguration(_ request: inout Request, _ key: LineCursor.Token, _ line: LineCursor) {
        guard request.keyCount == 1, line.equals(key, ProtocolLimits.configurationKey) else { return }
        switch request.command {
        case .get: request.command = .configuration
        case .gets:
            request.command = .configuration
            request.style.returns.append(.unique)
        default: break
        }
    }

    private static func parseGetAndTouch(
        _ line: inout LineCursor,
        consumed: Int,
        _ request: inout Request
    ) -> ParseOutcome {
        guard let exptime = line.next() else { return badLine(consumed) }
        if line.rest.count == 0 { return badLine(consumed) }
        guard let seconds = DecimalNumber.strictSigned64(line.bytes(of: exptime)) else {
            return .refused(Refusal(.invalidExptime), consumed: consumed)
        }
        request.exptime = seconds
        return parseKeys(&line, consumed: consumed, &request)
    }

    // MARK: Storage

    /// The order of the checks decides what becomes of the data block, see the steps.
    private static func parseStore(
        _ line: inout LineCursor,
        consumed: Int,
        _ request: inout Request,
        _ framing: inout Framing
    ) -> ParseOutcome {
        // 1. Without a length the block cannot be skipped, and noreply does not count.
        guard let key = line.next(), let flags = line.next(), let exptime = line.next(), let length = line.next(),
            let valueLength = blockLength(line.bytes(of: length))
        else { return refuseLength(consumed: consumed, &framing) }

        // 2. From here on the block is skipped, and noreply silences the error.
        request.quiet = line.endsInNoreply(behind: length.end)
        guard key.count <= ProtocolLimits.keyBytesMax,
            let flagBits = DecimalNumber.lenientUnsigned32(line.bytes(of: flags)),
            let seconds = DecimalNumber.lenientSigned64(line.bytes(of: exptime))
        else { return refuseBlock(.badCommandLine, request, valueLength, consumed: consumed, &framing) }
        if request.command == .cas {
            guard let unique = line.next(), let number = DecimalNumber.strictUnsigned64(line.bytes(of: unique)) else {
                return refuseBlock(.badCommandLine, request, valueLength, consumed: consumed, &framing)
            }
            request.unique = number
        }
        request.keyOffset = key.start
        request.keyLength = key.count
        request.keyCount = 1
        request.flags = flagBits
        request.exptime = seconds
        request.valueOffset = consumed
        request.valueLength = valueLength

        // 3. A set that cannot be stored must not leave the value that it meant to replace.
        if framing.isTooLarge(keyLength: key.count, valueLength: valueLength) {
            if request.command != .set {
                return refuseBlock(.objectTooLarge, request, valueLength, consumed: consumed, &framing)
            }
            framing.swallowCount = valueLength &+ 2
            return .refusedStore(consumed: consumed)
        }

        // 4. The block itself.
        return takeBlock(request, line.line, quiet: request.quiet, &framing)
    }

    /// The length that a store declares, in bytes; nil where there is no telling where its block ends.
    @inline(__always)
    static func blockLength(_ text: UnsafeRawBufferPointer) -> Int? {
        guard let declared = DecimalNumber.strictSigned32(text), declared >= 0,
            Int(declared) <= ProtocolLimits.valueBytesMax
        else { return nil }
        return Int(declared)
    }

    /// Refuses a store without a valid length. The connection closes, or the value would be read as commands.
    static func refuseLength(consumed: Int, _ framing: inout Framing) -> ParseOutcome {
        framing.refuseAndClose(Refusal(.badCommandLine), consumed: consumed)
    }

    /// The block ends in exactly a line end. If not, it is dropped and what follows is read as commands.
    @inline(__always)
    static func takeBlock(
        _ request: Request,
        _ bytes: UnsafeRawBufferPointer,
        quiet: Bool,
        _ framing: inout Framing
    ) -> ParseOutcome {
        let blockEnd = request.valueOffset &+ request.valueLength
        let whole = blockEnd &+ 2
        if bytes.count < whole { return framing.wait(for: whole) }
        if bytes[blockEnd] != 0x0d || bytes[blockEnd &+ 1] != 0x0a {
            return .refused(Refusal(.badDataChunk, quiet: quiet), consumed: whole)
        }
        return .accepted(consumed: whole)
    }

    private static func refuseBlock(
        _ error: ErrorReply,
        _ request: Request,
        _ valueLength: Int,
        consumed: Int,
        _ framing: inout Framing
    ) -> ParseOutcome {
        framing.refuse(Refusal(error, quiet: request.quiet), consumed: consumed, skipping: valueLength &+ 2)
    }

    // MARK: Other commands with a key

    private static func parseDelta(_ line: inout LineCursor, consumed: Int, _ request: inout Request) -> ParseOutcome {
        guard let key = line.next(), let delta = line.next() else { return badLine(consumed) }
        let quiet = line.endsInNoreply(behind: key.end)
        if key.count > ProtocolLimits.keyBytesMax { return badLine(consumed, quiet: quiet) }
        guard let number = DecimalNumber.strictUnsigned64(line.bytes(of: delta)) else {
            return .refused(Refusal(.invalidDelta, quiet: quiet), consumed: consumed)
        }
        enter(key, quiet: quiet, &request)
        request.delta = number
        return .accepted(consumed: consumed)
    }

    private static func parseTouch(_ line: inout LineCursor, consumed: Int, _ request: inout Request) -> ParseOutcome {
        guard let key = line.next(), let exptime = line.next() else { return badLine(consumed) }
        let quiet = line.endsInNoreply(behind: key.end)
        if key.count > ProtocolLimits.keyBytesMax { return badLine(consumed, quiet: quiet) }
        guard let seconds = DecimalNumber.strictSigned64(line.bytes(of: exptime)) else {
            return .refused(Refusal(.invalidExptime, quiet: quiet), consumed: consumed)
        }
        enter(key, quiet: quiet, &request)
        request.exptime = seconds
        return .accepted(consumed: consumed)
    }

    /// Old clients send a time after the key, which is ignored with all else that follows.
    private static func parseDelete(_ line: inout LineCursor, consumed: Int, _ request: inout Request) -> ParseOutcome {
        guard let key = line.next() else { return badLine(consumed) }
        let quiet = line.endsInNoreply(behind: key.end)
        if key.count > ProtocolLimits.keyBytesMax { return badLine(consumed, quiet: quiet) }
        enter(key, quiet: quiet, &request)
        return .accepted(consumed: consumed)
    }

    @inline(__always)
    private static func enter(_ key: LineCursor.Token, quiet: Bool, _ request: inout Request) {
        request.quiet = quiet
        request.keyOffset = key.start
        request.keyLength = key.count
        request.keyCount = 1
    }

    // MARK: Commands without a key

    private static func parseFlush(_ line: inout LineCursor, consumed: Int, _ request: inout Request) -> ParseOutcome {
        request.quiet = line.endsInNoreply(behind: 0)
        let last = line.last
        guard let delay = line.next() else { return .accepted(consumed: consumed) }
        // A noreply that is the only argument is not the delay.
        if request.quiet, delay.start == last?.start { return .accepted(consumed: consumed) }
        guard let seconds = DecimalNumber.lenientSigned64(line.bytes(of: delay)) else {
            return .refused(Refusal(.invalidExptime, quiet: request.quiet), consumed: consumed)
        }
        request.exptime = seconds
        return .accepted(consumed: consumed)
    }

    /// A second prefix or a wildcard is refused, because the client would get `OK` while some of its items stay.
    private static func parseFlushPrefix(
        _ line: inout LineCursor,
        consumed: Int,
        _ request: inout Request
    ) -> ParseOutcome {
        guard let prefix = line.next() else { return badLine(consumed) }
        request.quiet = line.endsInNoreply(behind: prefix.end)
        if request.quiet { _ = line.next() }
        guard prefix.count <= ProtocolLimits.keyBytesMax, line.next() == nil else {
            return badLine(consumed, quiet: request.quiet)
        }
        if line.bytes(of: prefix).last == UInt8(ascii: "*") {
            return .refused(Refusal(.prefixWildcard, quiet: request.quiet), consumed: consumed)
        }
        request.keyOffset = prefix.start
        request.keysLength = prefix.count
        return .accepted(consumed: consumed)
    }

    private static func parseVerbosity(
        _ line: inout LineCursor,
        consumed: Int,
        _ request: inout Request
    ) -> ParseOutcome {
        guard let level = line.next() else { return badLine(consumed) }
        request.quiet = line.endsInNoreply(behind: 0)
        guard let number = DecimalNumber.lenientUnsigned32(line.bytes(of: level)) else {
            return badLine(consumed, quiet: request.quiet)
        }
        request.delta = UInt64(number)
        return .accepted(consumed: consumed)
    }

    private static func parseMemoryLimit(
        _ line: inout LineCursor,
        consumed: Int,
        _ request: inout Request
    ) -> ParseOutcome {
        request.quiet = line.endsInNoreply(behind: 0)
        guard let limit = line.next(), let megabytes = DecimalNumber.lenientUnsigned64(line.bytes(of: limit)) else {
            return .refused(Refusal(.unknownCommand, quiet: request.quiet), consumed: consumed)
        }
        if megabytes < ProtocolLimits.memoryLimitMegabytesMin {
            return .refused(Refusal(.memoryLimitTooSmall, quiet: request.quiet), consumed: consumed)
        }
        if megabytes > ProtocolLimits.memoryLimitMegabytesMax {
            return .refused(Refusal(.memoryLimitInBytes, quiet: request.quiet), consumed: consumed)
        }
        request.delta = megabytes
        return .accepted(consumed: consumed)
    }

    private static func badLine(_ consumed: Int, quiet: Bool = false) -> ParseOutcome {
        .refused(Refusal(.badCommandLine, quiet: quiet), consumed: consumed)
    }
}
