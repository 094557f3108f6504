import ClusterCore
import MemcacheProtocol
import Testing

/// A parser's steps as text, one line each. Adjacent skips are added up, and waits are left out.
struct StepTrace {
    private(set) var lines: [String] = []
    private(set) var isClosed = false
    private var parser: RequestParser
    private var pending: [UInt8] = []
    private var skipped = 0

    init(itemBytesMax: Int = ProtocolLimits.itemBytesMax) {
        parser = RequestParser(itemBytesMax: itemBytesMax)
    }

    /// The trace of `bytes`, split at the given ascending offsets.
    static func of(_ bytes: [UInt8], cutAt cuts: [Int] = [], itemBytesMax: Int = 1_048_576) -> [String] {
        var trace = StepTrace(itemBytesMax: itemBytesMax)
        var start = 0
        for cut in cuts + [bytes.count] {
            trace.receive(bytes[start..<cut])
            start = cut
        }
        return trace.finished()
    }

    /// Acts as a connection does: keeps unconsumed bytes, and calls the parser until it needs more.
    mutating func receive(_ chunk: ArraySlice<UInt8>) {
        if isClosed { return }
        pending.append(contentsOf: chunk)
        var offset = 0
        var isWaiting = false
        while !isWaiting, !isClosed {
            let consumed = pending[offset...].withUnsafeBytes { bytes -> Int? in
                let step = parser.next(bytes)
                return note(step, bytes)
            }
            if let consumed { offset += consumed } else { isWaiting = true }
        }
        pending.removeFirst(offset)
    }

    /// Rewinds to the start of a request; the next bytes must begin there.
    mutating func rewind() {
        lines = finished()
        pending = []
        skipped = 0
        isClosed = false
        parser.rewind()
    }

    /// All lines, and what is left over.
    func finished() -> [String] {
        var all = lines
        if skipped > 0 { all.append("skip \(skipped)") }
        if !pending.isEmpty, !isClosed { all.append("pending \(pending.count)") }
        return all
    }

    private mutating func note(_ step: ParseStep, _ bytes: UnsafeRawBufferPointer) -> Int? {
        switch step {
        case .skip(let consumed):
            #expect((1...bytes.count).contains(consumed))
            skipped += consumed
            return consumed
        case .needMore(let hint):
            #expect(hint == 0 || hint > bytes.count)
            return nil
        case .close:
            add("close")
            isClosed = true
            return nil
        case .request(let request, let consumed):
            #expect((1...bytes.count).contains(consumed))
            add(describe(request, bytes))
            return consumed
        case .refused(let refusal, let consumed):
            #expect((1...bytes.count).contains(consumed))
            add(describe(refusal))
            return consumed
        case .refusedStore(let request, let consumed):
            #expect((1...bytes.count).contains(consumed))
            add("\(describe(request.refusal)) delete \(text(request.key(in: bytes)))")
            return consumed
        }
    }

    private mutating func add(_ line: String) {
        if skipped > 0 {
            lines.append("skip \(skipped)")
            skipped = 0
        }
        lines.append(line)
    }
}

/// Bytes as text, control bytes and those above ASCII as `\xx`.
func text(_ bytes: UnsafeRawBufferPointer) -> String {
    var text = ""
    for byte in bytes {
        if (0x21...0x7e).contains(byte) || byte == 0x20 {
            text.unicodeScalars.append(Unicode.Scalar(byte))
        } else {
            text += "\\" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }
    }
    return text.count > 60 ? "\(text.prefix(3))...(\(bytes.count))" : text
}

private func describe(_ refusal: Refusal) -> String {
    let binary = refusal.style.language == .binary ? answered(refusal.style) + " " : ""
    return "\(binary)\(refusal.error)\(refusal.quiet ? " quiet" : "")\(refusal.closes ? " closes" : "")"
}

/// The fields that a binary response echoes.
private func answered(_ style: ReplyStyle) -> String {
    "\(String(style.opcode, radix: 16))/\(String(style.opaque, radix: 16))"
}

private func describe(_ request: Request, _ bytes: UnsafeRawBufferPointer) -> String {
    var words = ["\(request.command)"]
    if request.style.language != .text {
        words.insert(request.style.language == .meta ? "meta" : answered(request.style), at: 0)
    }
    if request.quiet { words.append("quiet") }
    let key = text(request.key(in: bytes))
    switch request.command {
    case .get, .gets, .gat, .gats:
        if request.command == .gat || request.command == .gats { words.append("\(request.exptime)") }
        if request.style.language == .text {
            let keys = request.keys(in: bytes).map { text($0) }
            #expect(keys.count == request.keyCount)
            #expect(keys.first == key)
            words.append("[\(keys.joined(separator: ","))]")
        } else {
            #expect(request.keyCount == 1)
            words.append("[\(key)]")
        }
    case .set, .add, .replace, .append, .prepend, .cas:
        words += [key, "flags \(request.flags)", "exptime \(request.exptime)"]
        if request.command == .cas { words.append("unique \(request.unique)") }
        words += parameters(of: request)
        words.append("<\(text(request.value(in: bytes)))>")
    case .increment, .decrement:
        words += [key, "\(request.delta)"] + parameters(of: request)
    case .touch:
        words += [key, "\(request.exptime)"]
    case .delete, .metaGet, .metaDebug:
        words += [key] + parameters(of: request)
    case .flushAll:
        words.append("\(request.exptime)")
    case .verbosity, .cacheMemoryLimit:
        words.append("\(request.delta)")
    case .stats, .crawler, .shutdown, .watch, .flushPrefix:
        words.append("<\(text(request.arguments(in: bytes)))>")
    case .configuration:
        if request.keyCount > 0 { words.append("as \(key)") }
    case .authenticate: words += [key, "<\(text(request.value(in: bytes)))>"]
    case .version, .quit, .refreshCertificates, .noop, .mechanisms:
        break
    }
    return (words + wishes(request.style, bytes)).joined(separator: " ")
}

/// A request's optional parameters, each with its value.
private func parameters(of request: Request) -> [String] {
    let parameters = request.parameters
    let named: [(OperationParameters.Options, String)] = [
        (.compares, "compares \(request.unique)"), (.invalidates, "invalidates"),
        (.setsUnique, "setsUnique \(parameters.newUnique)"), (.creates, "creates \(parameters.creationExptime)"),
        (.touches, "touches \(request.exptime)"), (.recaches, "recaches \(parameters.recacheExptime)"),
        (.recachesLast, "last"), (.empties, "empties flags \(request.flags) exptime \(request.exptime)"),
        (.encodesKey, "encoded"), (.leavesNoTrace, "traceless"), (.omitsValue, "valueless"),
    ]
    var words = named.filter { parameters.options.contains($0.0) }.map(\.1)
    let isCounter = request.command == .increment || request.command == .decrement
    if isCounter, parameters.options.contains(.creates) { words.append("initial \(parameters.initial)") }
    return words
}

/// The fields that the client wants in the reply.
private func wishes(_ style: ReplyStyle, _ bytes: UnsafeRawBufferPointer) -> [String] {
    var words: [String] = []
    if style.wantsValue { words.append("?value") }
    var returns = style.returns
    while let flag = returns.next() {
        if flag == .opaque {
            let start = Int(style.opaqueOffset)
            let token = bytes[start..<(start + Int(style.opaqueLength))]
            words.append("?opaque(\(text(UnsafeRawBufferPointer(rebasing: token))))")
        } else {
            words.append("?\(flag)")
        }
    }
    return words
}
