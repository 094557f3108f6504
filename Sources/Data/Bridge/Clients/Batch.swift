import Accounts
import ClusterCore
import MemcacheProtocol

/// The requests at the front of a client's input. Their keys move together, so a pipeline waits only once.
///
/// Nothing writes to the source, so an outcome stays valid until the phase changes.
final class Batch {
    enum Outcome {
        case pending, moved, failed
    }

    private struct KeyPlace {
        let offset: UInt32
        let length: UInt8
        let isEncoded: Bool
        let isWrite: Bool
    }

    /// The input that belongs to the batch and has not been handled.
    var remainingBytes = 0
    /// The keys whose moves have not started.
    private var keys: [KeyPlace] = []
    private var needsFlush = false
    private var waitCount = 0
    private var hasFailed = false
    private let session: Session

    /// Looks ahead with a copy of the session's parser; nil if no request is complete.
    init?(_ bytes: Bytes, parser: RequestParser, rights: Rights, session: Session) {
        self.session = session
        var parser = parser
        scan: while keys.count < Limits.pipelineDepth {
            switch parser.next(bytes.part(from: remainingBytes)) {
            case .needMore, .close: break scan
            case .refused(_, let consumed), .skip(let consumed): remainingBytes += consumed
            case .request(let request, let consumed), .refusedStore(let request, let consumed):
                // These change what later requests find or may do, so each is a batch of its own.
                let isAlone = request.command == .flushAll || request.command == .authenticate
                if isAlone, remainingBytes > 0 { break scan }
                if rights.contains(request.neededRights) { add(request, in: bytes.part(from: remainingBytes)) }
                remainingBytes += consumed
                if isAlone { break scan }
            }
        }
        if remainingBytes == 0 { return nil }
    }

    var isWaiting: Bool { waitCount > 0 }
    var outcome: Outcome { hasFailed ? .failed : isWaiting || needsFlush || !keys.isEmpty ? .pending : .moved }

    func takeFlush() -> Bool { exchange(&needsFlush, with: false) }

    /// Passes as many keys to `move` as one client may have in progress.
    func takeKeys(from bytes: Bytes, _ move: (_ key: [UInt8], _ isWrite: Bool) -> Void) {
        for _ in 0..<min(keys.count, Limits.pipelineDepth) {
            let place = keys.removeLast()
            let text = bytes.part(from: Int(place.offset), count: Int(place.length))
            move(Request.key(text, isEncoded: place.isEncoded), place.isWrite)
        }
    }

    func beginWait() { waitCount += 1 }

    func endWait() {
        waitCount -= 1
        if waitCount == 0 { session.wake() }
    }

    func fail() { hasFailed = true }

    private func add(_ request: Request, in bytes: Bytes) {
        let rights = request.neededRights
        needsFlush = rights == .flush
        guard request.keyCount > 0, !rights.isEmpty, let base = bytes.baseAddress else { return }
        func add(_ key: Bytes) {
            let offset = UInt32(remainingBytes + ((key.baseAddress ?? base) - base))
            keys.append(
                KeyPlace(
                    offset: offset,
                    length: UInt8(key.count),
                    isEncoded: request.isKeyEncoded,
                    isWrite: rights != .read
                )
            )
        }
        if request.keyCount == 1 {
            add(request.key(in: bytes))
        } else {
            for key in request.keys(in: bytes) { add(key) }
        }
    }
}

extension Request {
    var neededRights: Rights {
        switch command {
        case .get, .gets, .metaDebug: .read
        case .metaGet: parameters.options.isDisjoint(with: .changes) ? .read : [.read, .write]
        case .gat, .gats, .increment, .decrement: [.read, .write]
        case .set, .add, .replace, .append, .prepend, .cas, .touch, .delete: .write
        case .flushAll: .flush
        // Keys can be session ids, which are worth as much as values. Some groups of statistics show keys.
        case .crawler: [.list, .read]
        case .stats: keysLength > 0 ? [.list, .read] : []
        case .verbosity, .cacheMemoryLimit, .refreshCertificates: .all
        case .version, .quit, .noop, .shutdown, .configuration, .mechanisms, .authenticate, .watch, .flushPrefix: []
        }
    }

    var changesItems: Bool { command == .flushAll || (keyCount > 0 && neededRights.contains(.write)) }
    var isKeyEncoded: Bool { parameters.options.contains(.encodesKey) }
    /// Whether the client reads no reply, not even an error.
    var isNoreply: Bool { quiet && style.language == .text }

    static func key(_ text: Bytes, isEncoded: Bool) -> [UInt8] {
        guard isEncoded else { return Array(text) }
        return Array(unsafeUninitializedCapacity: text.count) { room, count in
            count = Base64Key.decode(text, into: UnsafeMutableRawBufferPointer(room)) ?? 0
        }
    }
}
