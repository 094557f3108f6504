import ClusterCore
import MemcacheProtocol
import PeerProtocol

typealias BatchKey = RoutedRequest<KeyDetails>

/// Where a key of a batch is in the client's bytes, and how it is answered.
struct KeyDetails {
    /// Where the request starts and ends in the client's bytes, where this key starts, and where the last key ends.
    var start = 0
    var end = 0
    var keyOffset = 0
    var keysEnd = 0
    /// Whether it is the first key of its request.
    var isFirst = true
    /// How the answer is written.
    var format: ReplyFormat
}

extension Request.Command {
    /// What the primary of a key is asked to do; nil for a command that is not about keys.
    @inline(__always)
    var verb: RequestFrame.Verb? {
        switch self {
        case .get, .gets: .get
        case .gat, .gats: .getAndTouch
        case .set: .set
        case .add: .add
        case .replace: .replace
        case .append: .append
        case .prepend: .prepend
        case .cas: .compareAndSet
        case .increment: .increment
        case .decrement: .decrement
        case .touch: .touch
        case .delete: .delete
        case .metaGet: .metaGet
        case .metaDebug: .inspect
        case .flushAll, .version, .verbosity, .stats, .quit, .shutdown, .cacheMemoryLimit, .crawler,
            .refreshCertificates, .noop, .configuration, .mechanisms, .authenticate, .watch, .flushPrefix:
            nil
        }
    }
}

/// The keys of a batch of requests between their parsing and their execution.
struct KeyBatch: ~Copyable {
    /// What `fill` found.
    struct Filled {
        /// How many keys are in the batch.
        var count: Int
        /// How many of the client's bytes are consumed once the batch is executed.
        var consumed: Int
        /// Where to resume a multi-get that did not fit.
        var remainder: SessionState.Remainder
        /// The parser's result after the batch's last request; nil if the batch is full.
        var step: ParseStep?
    }

    /// Enough for the longest key with its tenant prefix.
    private static let keyRoomBytes = 256

    let keys = UnsafeMutablePointer<BatchKey>.allocate(capacity: BatchKey.countMax)
    /// Buffers for keys that are decoded from base64 or get a prefix: one for each entry of the batch.
    private let keyRooms = UnsafeMutableRawPointer.allocate(byteCount: BatchKey.countMax * keyRoomBytes, alignment: 8)

    deinit {
        keys.deallocate()
        keyRooms.deallocate()
    }

    /// Parses keyed requests into the batch, hashes their keys, and returns what follows them in the input.
    func fill(_ bytes: UnsafeRawBufferPointer, from start: Int, _ session: ClientSession) -> Filled {
        let storage = session.storage
        let tenant = storage.pointee.state.tenant
        var filled = Filled(count: 0, consumed: start, remainder: SessionState.Remainder(), step: nil)
        if storage.pointee.state.remainder.length > 0 {
            enter(storage.pointee.state.remainder, bytes, tenant, isStart: false, &filled)
        }
        while filled.count < BatchKey.countMax {
            let offset = filled.consumed
            let rest = UnsafeRawBufferPointer(rebasing: bytes[offset...])
            let step = storage.pointee.state.parser.next(rest)
            guard case .request(let request, let length) = step, let verb = request.command.verb else {
                filled.step = step
                break
            }
            if request.keyCount > 1 {
                let keys = SessionState.Remainder(
                    command: request.command,
                    exptime: request.exptime,
                    keyOffset: request.keyOffset,
                    keysEnd: request.keysEnd,
                    length: length
                )
                enter(keys, bytes, tenant, isStart: true, &filled)
                continue
            }
            enter(request, verb, rest, tenant: tenant, offset: offset, length: length, at: filled.count)
            filled.count &+= 1
            filled.consumed = offset &+ length
        }
        return filled
    }

    /// A request's key in its stored form. A key that is in base64, or needs a tenant prefix, is written to its own
    /// buffer in `keyRooms`.
    @inline(__always)
    private func storedKey(
        of request: Request,
        in bytes: UnsafeRawBufferPointer,
        _ tenant: UInt32,
        at room: Int
    ) -> UnsafeRawBufferPointer {
        let key = request.key(in: bytes)
        if request.parameters.options.contains(.encodesKey) { return decode(key, tenant, at: room) }
        return storedKey(key, tenant, at: room)
    }

    @inline(__always)
    private func storedKey(_ key: UnsafeRawBufferPointer, _ tenant: UInt32, at room: Int) -> UnsafeRawBufferPointer {
        StoredKey.isPlain(key, tenant: tenant) ? key : StoredKey.write(key, tenant: tenant, to: keyRoom(room))
    }

    private func keyRoom(_ number: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: keyRooms + number * Self.keyRoomBytes,
            count: Self.keyRoomBytes
        )
    }

    private func decode(_ text: UnsafeRawBufferPointer, _ tenant: UInt32, at room: Int) -> UnsafeRawBufferPointer {
        let room = keyRoom(room)
        let place = UnsafeMutableRawBufferPointer(rebasing: room[StoredKey.prefixBytes...])
        guard let count = Base64Key.decode(text, into: place) else {
            preconditionFailure("the parser let a key pass that cannot be decoded")
        }
        let key = UnsafeRawBufferPointer(rebasing: place[..<count])
        return StoredKey.isPlain(key, tenant: tenant) ? key : StoredKey.write(key, tenant: tenant, to: room)
    }

    /// Writes a single-key request into an entry of a batch. `bytes` starts with the request, at `offset` in the
    /// client's input.
    @inline(__always)
    func enter(
        _ request: Request,
        _ verb: RequestFrame.Verb,
        _ bytes: UnsafeRawBufferPointer,
        tenant: UInt32,
        offset: Int,
        length: Int,
        at index: Int
    ) {
        (keys + index).initialize(
            to: BatchKey(
                RequestFrame(
                    id: 0,
                    epoch: 0,
                    verb: verb,
                    flags: request.flags,
                    exptime: request.exptime,
                    unique: request.unique,
                    delta: request.delta,
                    parameters: request.parameters,
                    key: storedKey(of: request, in: bytes, tenant, at: index),
                    value: request.value(in: bytes)
                ),
                isPlainRead: RequestFrame.isPlainRead(verb, request.parameters.options),
                concernsAccesses: verb == .metaGet && ReplyFormat(request, in: bytes).concernsAccesses,
                KeyDetails(
                    start: offset,
                    end: offset &+ length,
                    keyOffset: offset &+ request.keyOffset,
                    format: ReplyFormat(request, in: bytes)
                )
            )
        )
    }

    /// Makes the first key the removal of the old value, for a store that was refused.
    func enterDiscard(_ request: Request, _ bytes: UnsafeRawBufferPointer, tenant: UInt32, error: ErrorReply) {
        let key = storedKey(of: request, in: bytes, tenant, at: 0)
        var format = ReplyFormat(request, in: bytes)
        format.refusal = error
        let frame =
            error == .objectTooLarge
            ? RequestFrame(oversized: key) : RequestFrame(id: 0, epoch: 0, verb: .discard, key: key)
        keys.initialize(to: BatchKey(frame, isPlainRead: false, KeyDetails(format: format)))
    }

    /// Puts keys of a multi-get into the batch, as far as there is room. Its request starts at `filled.consumed`.
    private func enter(
        _ keys: SessionState.Remainder,
        _ bytes: UnsafeRawBufferPointer,
        _ tenant: UInt32,
        isStart: Bool,
        _ filled: inout Filled
    ) {
        let start = filled.consumed
        let base = UnsafeRawBufferPointer(rebasing: bytes[start...])
        var iterator = KeyIterator(UnsafeRawBufferPointer(rebasing: base[keys.keyOffset..<keys.keysEnd]))
        let verb: RequestFrame.Verb = keys.command == .gat || keys.command == .gats ? .getAndTouch : .get
        var isFirst = isStart
        var format = ReplyFormat(keys.command)
        var key = iterator.next()
        while let current = key {
            // The key points into the input, so its address is not nil.
            let offset = base.baseAddress.map { start &+ (current.baseAddress.unsafelyUnwrapped - $0) } ?? start
            guard filled.count < BatchKey.countMax else {
                filled.remainder = keys
                filled.remainder.keyOffset = offset &- start
                return
            }
            key = iterator.next()
            format.isLast = key == nil
            let stored = storedKey(current, tenant, at: filled.count)
            (self.keys + filled.count).initialize(
                to: BatchKey(
                    RequestFrame(id: 0, epoch: 0, verb: verb, exptime: keys.exptime, key: stored),
                    isPlainRead: verb == .get,
                    KeyDetails(
                        start: start,
                        end: start &+ keys.length,
                        keyOffset: offset,
                        keysEnd: start &+ keys.keysEnd,
                        isFirst: isFirst,
                        format: format
                    )
                )
            )
            isFirst = false
            filled.count &+= 1
        }
        filled.consumed = start &+ keys.length
    }

    /// What remains of a multi-get if the batch is left before one of its keys; nothing before the first key of a request.
    func remainder(from index: Int) -> SessionState.Remainder {
        let details = keys[index].details
        if details.isFirst { return SessionState.Remainder() }
        return SessionState.Remainder(
            command: details.format.command,
            exptime: keys[index].frame.exptime,
            keyOffset: details.keyOffset - details.start,
            keysEnd: details.keysEnd - details.start,
            length: details.end - details.start
        )
    }
}
