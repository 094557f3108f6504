import ClusterCore

/// Reads meta requests: a key, for `ms` a length, then flags of a letter each, some with an argument.
///
/// All commands know the same letters, and ignore those that mean nothing to them. Errors are answered even after `q`.
enum MetaRequests {
    /// The command that `mg`, `ms`, `md`, `ma`, `me` or `mn` stands for, as long as its mode is not known.
    static func command(_ name: LineCursor.Token, in line: LineCursor) -> Request.Command? {
        guard name.count == 2, line.line[name.start] == UInt8(ascii: "m") else { return nil }
        switch line.line[name.start &+ 1] {
        case UInt8(ascii: "g"): return .metaGet
        case UInt8(ascii: "s"): return .set
        case UInt8(ascii: "d"): return .delete
        case UInt8(ascii: "a"): return .increment
        case UInt8(ascii: "e"): return .metaDebug
        case UInt8(ascii: "n"): return .noop
        default: return nil
        }
    }

    /// Parses the rest of the line behind the name.
    static func parse(
        _ line: inout LineCursor,
        _ command: Request.Command,
        consumed: Int,
        _ request: inout Request,
        _ framing: inout Framing
    ) -> ParseOutcome {
        request.command = command
        request.style.language = .meta
        switch command {
        case .metaGet:
            return parseGet(&line, &request, consumed: consumed)
        case .set:
            return parseSet(&line, &request, consumed: consumed, &framing)
        case .delete:
            return parseDelete(&line, &request, consumed: consumed)
        case .increment:
            return parseArithmetic(&line, &request, consumed: consumed)
        case .metaDebug:
            return parseDebug(&line, &request, consumed: consumed)
        case .noop:
            return .accepted(consumed: consumed)
        case .get, .gets, .gat, .gats, .add, .replace, .append, .prepend, .cas, .decrement, .touch, .flushAll, .version,
            .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler, .refreshCertificates, .configuration,
            .mechanisms, .authenticate, .watch, .flushPrefix:
            preconditionFailure("\(command) has no meta name of its own")
        }
    }

    private static func refuse(_ error: ErrorReply, consumed: Int) -> ParseOutcome {
        .refused(Refusal(error), consumed: consumed)
    }

    // MARK: Flags

    /// Letters as bits, `A` being the lowest.
    private struct Letters {
        /// From `A` to `z`, with what ASCII has between them.
        static var count: UInt8 { 58 }

        var bits: UInt64 = 0

        @inline(__always)
        func contains(_ letter: Unicode.Scalar) -> Bool { bits & 1 &<< UInt64(letter.value &- 65) != 0 }
    }

    /// The parsed flags, apart from those that are written directly into the request.
    private struct Flags {
        /// The flag letters that were present.
        var letters = Letters()
        /// The letter behind `M`.
        var mode: UInt8 = 0
        /// What is wrong with the key or a flag.
        var error: ErrorReply?
        var isOpaqueTooLong = false

        @inline(__always)
        mutating func take<Number>(_ number: Number?, into place: inout Number, else error: ErrorReply) {
            if let number { place = number } else { self.error = error }
        }
    }

    /// Whether a flag may begin with this byte, which does not make it one.
    private static func isFlag(_ byte: UInt8) -> Bool {
        byte &- UInt8(ascii: "A") < Letters.count || byte &- UInt8(ascii: "0") < 10
    }

    @inline(__always)
    private static func enter(_ key: LineCursor.Token, _ request: inout Request) {
        request.keyOffset = key.start
        request.keyLength = key.count
        request.keyCount = 1
    }

    /// Parses the key and the flags, and writes numeric arguments into the request. `tokenCount` is the number of
    /// tokens before the flags.
    ///
    /// Returns nil if a flag begins with neither a letter nor a digit. That error takes precedence over all others.
    @inline(__always)
    private static func readFlags(
        _ line: inout LineCursor,
        key: LineCursor.Token,
        _ request: inout Request,
        tokenCount: Int
    ) -> Flags? {
        enter(key, &request)
        let command = request.command
        var flags = Flags()
        var tokenCount = tokenCount
        // An unknown or repeated flag ends the reading; later ones are only looked at for their first byte.
        var stop: ErrorReply?
        while let token = line.next() {
            tokenCount &+= 1
            let letter = line.line[token.start]
            let index = letter &- UInt8(ascii: "A")
            if index >= Letters.count {
                if !isFlag(letter) { return nil }
                stop = stop ?? .invalidFlag
                continue
            }
            if stop != nil { continue }
            let bit: UInt64 = 1 &<< UInt64(index)
            if flags.letters.bits & bit != 0 {
                stop = .duplicateFlag
                continue
            }
            var told: MetaReturns.Flag?
            switch letter {
            case UInt8(ascii: "v"), UInt8(ascii: "q"), UInt8(ascii: "u"), UInt8(ascii: "x"), UInt8(ascii: "I"),
                // Hints for proxies.
                UInt8(ascii: "P"), UInt8(ascii: "L"):
                break
            case UInt8(ascii: "k"): told = .key
            case UInt8(ascii: "f"): told = .clientFlags
            case UInt8(ascii: "c"): told = .unique
            case UInt8(ascii: "s"): told = .size
            case UInt8(ascii: "t"):
                let isChanged = flags.letters.contains("T") || flags.letters.contains("N")
                told = isChanged ? .secondsLeft : .secondsLeftBefore
            case UInt8(ascii: "h"): told = .isFetched
            case UInt8(ascii: "l"): told = .idleSeconds
            case UInt8(ascii: "O"):
                told = .opaque
                // A line with flags is no longer than 2,048 bytes.
                request.style.opaqueOffset = UInt32(truncatingIfNeeded: token.start &+ 1)
                request.style.opaqueLength = UInt8(truncatingIfNeeded: token.count &- 1)
                flags.isOpaqueTooLong = token.count > ProtocolLimits.opaqueBytesMax
            default:
                if !readArgument(letter, token, line, &request, &flags) {
                    stop = .invalidFlag
                    continue
                }
            }
            if let told, told.isKnown(to: command) { request.style.returns.append(told) }
            flags.letters.bits |= bit
        }
        if let stop { flags.error = stop }
        if tokenCount > ProtocolLimits.metaTokensMax { flags.error = .tooManyFlags }
        if key.count > ProtocolLimits.keyBytesMax { flags.error = .badCommandLine }
        return flags
    }

    /// Reads the argument of a flag that changes something; false if there is no such flag.
    ///
    /// An invalid argument is recorded in `flags.error`. The last error wins, except that one in `F` never replaces
    /// another.
    private static func readArgument(
        _ letter: UInt8,
        _ token: LineCursor.Token,
        _ line: LineCursor,
        _ request: inout Request,
        _ flags: inout Flags
    ) -> Bool {
        let argument = line.bytes(of: LineCursor.Token(start: token.start &+ 1, end: token.end))
        switch letter {
        case UInt8(ascii: "b"):
            if Base64Key.decodedCount(request.key(in: line.line)) == nil { flags.error = .undecodableKey }
            request.parameters.options.insert(.encodesKey)
        case UInt8(ascii: "M"):
            flags.mode = argument.first ?? 0
        case UInt8(ascii: "F"):
            let earlier = flags.error
            flags.take(DecimalNumber.strictUnsigned32(argument), into: &request.flags, else: earlier ?? .badCommandLine)
        case UInt8(ascii: "T"):
            flags.take(DecimalNumber.strictSigned64(argument), into: &request.exptime, else: .badToken)
            // A read or a counter that creates the item touches it at once; of both expiries the later flag's counts.
            if flags.letters.contains("N"), request.command != .set {
                request.parameters.creationExptime = request.exptime
            }
        case UInt8(ascii: "N"):
            let seconds = DecimalNumber.strictSigned64(argument)
            flags.take(seconds, into: &request.parameters.creationExptime, else: .badToken)
        case UInt8(ascii: "R"):
            // A request frame has 32 bits for this threshold.
            let seconds = DecimalNumber.strictSigned64(argument).map { Int32(clamping: $0) }
            flags.take(seconds, into: &request.parameters.recacheExptime, else: .badToken)
            if flags.letters.contains("T") { request.parameters.options.insert(.recachesLast) }
        case UInt8(ascii: "C"):
            flags.take(DecimalNumber.strictUnsigned64(argument), into: &request.unique, else: .badToken)
        case UInt8(ascii: "E"):
            flags.take(DecimalNumber.strictUnsigned64(argument), into: &request.parameters.newUnique, else: .badToken)
        case UInt8(ascii: "D"):
            flags.take(DecimalNumber.strictUnsigned64(argument), into: &request.delta, else: .invalidMetaDelta)
        case UInt8(ascii: "J"):
            flags.take(
                DecimalNumber.strictUnsigned64(argument),
                into: &request.parameters.initial,
                else: .invalidInitial
            )
        default:
            return false
        }
        return true
    }

    /// An `E` of 0 would make an item that no compare can match, so it counts as absent.
    @inline(__always)
    private static func demandUnique(_ request: inout Request) {
        if request.parameters.newUnique != 0 { request.parameters.options.insert(.setsUnique) }
    }

    // MARK: Commands

    private static func parseGet(_ line: inout LineCursor, _ request: inout Request, consumed: Int) -> ParseOutcome {
        guard let key = line.next(),
            let flags = readFlags(&line, key: key, &request, tokenCount: 2)
        else { return refuse(.badCommandLine, consumed: consumed) }
        if let error = flags.error { return refuse(error, consumed: consumed) }
        if flags.isOpaqueTooLong { return refuse(.opaqueTooLong, consumed: consumed) }
        let letters = flags.letters
        request.quiet = letters.contains("q")
        request.style.wantsValue = letters.contains("v")
        var options = request.parameters.options
        if !letters.contains("v") { options.insert(.omitsValue) }
        if letters.contains("u") { options.insert(.leavesNoTrace) }
        if letters.contains("C") { options.insert(.compares) }
        if letters.contains("T") { options.insert(.touches) }
        if letters.contains("R") { options.insert(.recaches) }
        if letters.contains("N") {
            options.insert(.creates)
            if request.parameters.newUnique != 0 { options.insert(.setsUnique) }
        }
        request.parameters.options = options
        return .accepted(consumed: consumed)
    }

    private static func parseSet(
        _ line: inout LineCursor,
        _ request: inout Request,
        consumed: Int,
        _ framing: inout Framing
    ) -> ParseOutcome {
        guard let key = line.next(), let length = line.next(),
            let valueLength = TextRequests.blockLength(line.bytes(of: length))
        else { return TextRequests.refuseLength(consumed: consumed, &framing) }

        // From here on the block is skipped.
        guard let flags = readFlags(&line, key: key, &request, tokenCount: 3) else {
            return framing.refuse(Refusal(.badCommandLine), consumed: consumed, skipping: valueLength &+ 2)
        }
        request.valueOffset = consumed
        request.valueLength = valueLength
        if let error = flags.error ?? applyMode(flags, &request) ?? (flags.isOpaqueTooLong ? .opaqueTooLong : nil) {
            return framing.refuse(Refusal(error), consumed: consumed, skipping: valueLength &+ 2)
        }
        var keyLength = key.count
        if request.parameters.options.contains(.encodesKey) {
            keyLength = Base64Key.decodedCount(request.key(in: line.line)) ?? keyLength
        }
        // In every mode, refusing an item as too large also removes the old value.
        if framing.isTooLarge(keyLength: keyLength, valueLength: valueLength) {
            framing.swallowCount = valueLength &+ 2
            request.quiet = false
            return .refusedStore(consumed: consumed)
        }
        return TextRequests.takeBlock(request, line.line, quiet: false, &framing)
    }

    /// Turns `ms` into the command that its mode and its other flags stand for.
    @inline(__always)
    private static func applyMode(_ flags: Flags, _ request: inout Request) -> ErrorReply? {
        let letters = flags.letters
        request.quiet = letters.contains("q")
        demandUnique(&request)
        if letters.contains("M") {
            switch flags.mode {
            case UInt8(ascii: "S"): break
            case UInt8(ascii: "E"): request.command = .add
            case UInt8(ascii: "R"): request.command = .replace
            case UInt8(ascii: "A"): request.command = .append
            case UInt8(ascii: "P"): request.command = .prepend
            default: return .invalidSetMode
            }
        }
        switch request.command {
        case .set, .replace:
            guard letters.contains("C") else { break }
            request.command = .cas
            if letters.contains("I") { request.parameters.options.insert(.invalidates) }
        case .append, .prepend:
            if request.unique != 0 { request.parameters.options.insert(.compares) }
            if letters.contains("N") { request.parameters.options.insert(.creates) }
        default:
            break
        }
        return nil
    }

    private static func parseDelete(_ line: inout LineCursor, _ request: inout Request, consumed: Int) -> ParseOutcome {
        guard let key = line.next(),
            let flags = readFlags(&line, key: key, &request, tokenCount: 2)
        else { return refuse(.badCommandLine, consumed: consumed) }
        if let error = flags.error { return refuse(error, consumed: consumed) }
        if flags.isOpaqueTooLong { return refuse(.opaqueTooLong, consumed: consumed) }
        let letters = flags.letters
        request.quiet = letters.contains("q")
        if letters.contains("C") { request.parameters.options.insert(.compares) }
        if letters.contains("x") { request.parameters.options.insert(.empties) }
        if letters.contains("I") {
            request.parameters.options.insert(.invalidates)
            if letters.contains("T") { request.parameters.options.insert(.touches) }
        }
        demandUnique(&request)
        return .accepted(consumed: consumed)
    }

    private static func parseArithmetic(
        _ line: inout LineCursor,
        _ request: inout Request,
        consumed: Int
    ) -> ParseOutcome {
        request.delta = 1
        guard let key = line.next(),
            let flags = readFlags(&line, key: key, &request, tokenCount: 2)
        else { return refuse(.badCommandLine, consumed: consumed) }
        if flags.error != nil { return refuse(.invalidOrDuplicateFlag, consumed: consumed) }
        let letters = flags.letters
        if letters.contains("M") {
            switch flags.mode {
            case UInt8(ascii: "I"), UInt8(ascii: "+"): break
            case UInt8(ascii: "D"), UInt8(ascii: "-"): request.command = .decrement
            default: return refuse(.invalidArithmeticMode, consumed: consumed)
            }
        }
        if flags.isOpaqueTooLong { return refuse(.opaqueTooLong, consumed: consumed) }
        request.quiet = letters.contains("q")
        request.style.wantsValue = letters.contains("v")
        if request.unique != 0 { request.parameters.options.insert(.compares) }
        if letters.contains("N") { request.parameters.options.insert(.creates) }
        if letters.contains("T") { request.parameters.options.insert(.touches) }
        demandUnique(&request)
        return .accepted(consumed: consumed)
    }

    /// Parses `me`. Only `b` has an effect, as the first flag. Others are ignored if their first byte is valid.
    private static func parseDebug(_ line: inout LineCursor, _ request: inout Request, consumed: Int) -> ParseOutcome {
        guard let key = line.next(), key.count <= ProtocolLimits.keyBytesMax else {
            return refuse(.badCommandLine, consumed: consumed)
        }
        enter(key, &request)
        let first = line.next()
        var flag = first
        while let token = flag {
            if !isFlag(line.line[token.start]) { return refuse(.badCommandLine, consumed: consumed) }
            flag = line.next()
        }
        if let first, line.equals(first, "b") {
            if Base64Key.decodedCount(line.bytes(of: key)) == nil { return refuse(.badCommandLine, consumed: consumed) }
            request.parameters.options.insert(.encodesKey)
        }
        return .accepted(consumed: consumed)
    }
}
