import ClusterCore

/// Reads binary requests: a header, then as many bytes as it says.
enum BinaryRequests {
    /// Parses the packet at the front of `bytes`.
    ///
    /// An invalid packet is refused from its header alone, and its body is skipped as it arrives. If the lengths
    /// contradict each other, the start of the next packet is unknown, so the connection closes after the error.
    static func parse(
        _ bytes: UnsafeRawBufferPointer,
        _ request: inout Request,
        _ framing: inout Framing
    ) -> ParseOutcome {
        if bytes.count < BinaryHeader.byteCount { return framing.wait(for: BinaryHeader.byteCount) }
        let header = BinaryHeader(bytes)
        guard header.magic == BinaryHeader.requestMagic else { return framing.close() }
        let keyLength = Int(header.keyLength)
        let extrasLength = Int(header.extrasLength)
        let bodyLength = Int(header.bodyLength)
        if keyLength &+ extrasLength > bodyLength { return refuseAndClose(.unknownCommand, header, &framing) }
        if header.bodyLength > ProtocolLimits.binaryBodyBytesMax || keyLength > ProtocolLimits.keyBytesMax {
            return refuseAndClose(.badCommandLine, header, &framing)
        }
        guard let opcode = BinaryOpcode(rawValue: header.opcode) else {
            return refuse(.unknownCommand, header, &framing)
        }
        let (command, quiet) = meaning(of: opcode)
        guard let shape = shape(of: command) else { return refuse(.unknownCommand, header, &framing) }
        let valueLength = bodyLength &- keyLength &- extrasLength
        guard extrasLength == shape.extrasLength || (command == .flushAll && extrasLength == 4),
            keyLength > 0 ? shape.key != .none : shape.key != .needed,
            valueLength == 0 || shape.hasValue
        else { return refuseAndClose(.badCommandLine, header, &framing) }

        request.command = command
        request.quiet = quiet
        request.style = style(of: header)
        let keyOffset = BinaryHeader.byteCount &+ extrasLength
        let keyEnd = keyOffset &+ keyLength
        request.keyOffset = keyOffset
        request.keyLength = keyLength
        request.keyCount = keyLength > 0 ? 1 : 0
        if shape.hasValue {
            request.valueOffset = keyEnd
            request.valueLength = valueLength
            if framing.isTooLarge(keyLength: keyLength, valueLength: valueLength) {
                if command == .set { return refuseSet(&request, bytes, &framing) }
                return refuse(.objectTooLarge, header, &framing)
            }
        }
        let whole = BinaryHeader.byteCount &+ bodyLength
        if bytes.count < whole { return framing.wait(for: whole) }
        if command == .configuration {
            guard hasKey("cluster", request, bytes) else { return refuse(.unknownCommand, header, &framing) }
        } else if keyLength == ProtocolLimits.configurationKey.utf8CodeUnitCount, command == .get,
            hasKey(ProtocolLimits.configurationKey, request, bytes)
        {
            // The older form of auto-discovery.
            request.command = .configuration
        }
        readExtras(bytes, header, &request)
        return .accepted(consumed: whole)
    }

    private static func hasKey(_ key: StaticString, _ request: Request, _ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes[request.keyOffset..<request.keyOffset &+ request.keyLength]
            .elementsEqual(UnsafeRawBufferPointer(start: key.utf8Start, count: key.utf8CodeUnitCount))
    }

    // MARK: Refusals

    private static func style(of header: BinaryHeader) -> ReplyStyle {
        var style = ReplyStyle()
        style.language = .binary
        style.opcode = header.opcode
        style.opaque = header.opaque
        return style
    }

    private static func refuse(
        _ error: ErrorReply,
        _ header: BinaryHeader,
        _ framing: inout Framing
    ) -> ParseOutcome {
        framing.refuse(
            Refusal(error, style: style(of: header)),
            consumed: BinaryHeader.byteCount,
            skipping: Int(header.bodyLength)
        )
    }

    private static func refuseAndClose(
        _ error: ErrorReply,
        _ header: BinaryHeader,
        _ framing: inout Framing
    ) -> ParseOutcome {
        framing.refuseAndClose(Refusal(error, style: style(of: header)), consumed: BinaryHeader.byteCount)
    }

    /// A set that cannot be stored must not leave the value that it meant to replace, so its key is waited for.
    private static func refuseSet(
        _ request: inout Request,
        _ bytes: UnsafeRawBufferPointer,
        _ framing: inout Framing
    ) -> ParseOutcome {
        request.quiet = false
        let keyEnd = request.valueOffset
        if bytes.count < keyEnd { return framing.wait(for: keyEnd) }
        framing.swallowCount = request.valueLength
        return .refusedStore(consumed: keyEnd)
    }

    // MARK: Requests

    @inline(__always)
    private static func meaning(of opcode: BinaryOpcode) -> (command: Request.Command, quiet: Bool) {
        switch opcode {
        case .get, .getWithKey: (.get, false)
        case .getQuietly, .getWithKeyQuietly: (.get, true)
        case .set: (.set, false)
        case .setQuietly: (.set, true)
        case .add: (.add, false)
        case .addQuietly: (.add, true)
        case .replace: (.replace, false)
        case .replaceQuietly: (.replace, true)
        case .append: (.append, false)
        case .appendQuietly: (.append, true)
        case .prepend: (.prepend, false)
        case .prependQuietly: (.prepend, true)
        case .delete: (.delete, false)
        case .deleteQuietly: (.delete, true)
        case .increment: (.increment, false)
        case .incrementQuietly: (.increment, true)
        case .decrement: (.decrement, false)
        case .decrementQuietly: (.decrement, true)
        case .touch: (.touch, false)
        case .getAndTouch, .getAndTouchWithKey: (.gat, false)
        case .getAndTouchQuietly, .getAndTouchWithKeyQuietly: (.gat, true)
        case .flush: (.flushAll, false)
        case .flushQuietly: (.flushAll, true)
        case .quit: (.quit, false)
        case .quitQuietly: (.quit, true)
        case .noop: (.noop, false)
        case .version: (.version, false)
        case .stat: (.stats, false)
        case .getConfiguration: (.configuration, false)
        case .listMechanisms: (.mechanisms, false)
        case .authenticate, .authenticateFurther: (.authenticate, false)
        }
    }

    /// What a packet must have.
    private struct Shape {
        enum Key {
            case none
            case allowed
            case needed
        }

        var extrasLength = 0
        var key = Key.none
        var hasValue = false
    }

    /// Nil for commands that the protocol lacks.
    @inline(__always)
    private static func shape(of command: Request.Command) -> Shape? {
        switch command {
        case .get, .delete, .configuration: Shape(key: .needed)
        case .set, .add, .replace: Shape(extrasLength: 8, key: .needed, hasValue: true)
        case .append, .prepend: Shape(key: .needed, hasValue: true)
        case .increment, .decrement: Shape(extrasLength: 20, key: .needed)
        case .touch, .gat: Shape(extrasLength: 4, key: .needed)
        case .stats: Shape(key: .allowed)
        // It may also have 4 bytes of extras.
        case .flushAll: Shape()
        case .quit, .noop, .version, .mechanisms: Shape()
        case .authenticate: Shape(key: .needed, hasValue: true)
        case .gets, .gats, .cas, .verbosity, .shutdown, .cacheMemoryLimit, .crawler, .refreshCertificates, .metaGet,
            .metaDebug, .watch, .flushPrefix:
            nil
        }
    }

    /// Reads the numbers between header and key, and what the header's CAS unique demands. An expiry has no sign here.
    @inline(__always)
    private static func readExtras(
        _ bytes: UnsafeRawBufferPointer,
        _ header: BinaryHeader,
        _ request: inout Request
    ) {
        let extras = BinaryHeader.byteCount
        switch request.command {
        case .set, .add, .replace:
            request.flags = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: extras, as: UInt32.self))
            request.exptime = seconds(bytes, at: extras &+ 4)
            if header.unique != 0 {
                request.command = .cas
                request.unique = header.unique
            }
        case .increment, .decrement:
            request.delta = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: extras, as: UInt64.self))
            let exptime = seconds(bytes, at: extras &+ 16)
            if exptime != Int64(UInt32.max) {
                request.parameters.options.insert(.creates)
                request.parameters.creationExptime = exptime
                request.parameters.initial = UInt64(
                    bigEndian: bytes.loadUnaligned(fromByteOffset: extras &+ 8, as: UInt64.self)
                )
            }
            compare(header, &request)
        case .append, .prepend, .delete:
            compare(header, &request)
        case .touch, .gat:
            request.exptime = seconds(bytes, at: extras)
        case .flushAll:
            if header.extrasLength > 0 { request.exptime = seconds(bytes, at: extras) }
        case .stats:
            request.keysLength = request.keyLength
            request.keyLength = 0
            request.keyCount = 0
        case .get, .quit, .noop, .version, .gets, .gats, .cas, .verbosity, .shutdown, .cacheMemoryLimit, .crawler,
            .refreshCertificates, .metaGet, .metaDebug, .configuration, .mechanisms, .authenticate, .watch,
            .flushPrefix:
            break
        }
    }

    @inline(__always)
    private static func seconds(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int64 {
        Int64(UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
    }

    @inline(__always)
    private static func compare(_ header: BinaryHeader, _ request: inout Request) {
        if header.unique == 0 { return }
        request.unique = header.unique
        request.parameters.options.insert(.compares)
    }
}
