public import ClusterCore

/// A request that one node forwards to another: a coordinator to the slice's primary.
///
/// `exptime` is sent as the client gave it, so that only the primary's clock converts it to an absolute time.
///
///     fields:  id u64, answerableTo u8, epoch u32, request id u64, age u32, verb u8, flags u32, exptime i64, unique u64,
///              delta u64, key length u8, parameters; in a write, as many of these as it needs: abandonableAt u64,
///              writer u32, sentAt u64, abandoned age u32, predecessor u64 (also in a read), acknowledged version u64
///     payload: key, value
///
/// A `flush` with the flag 1 and no key spares the items of tenants. With the flag 2, its value begins with a
/// `FlushFilter`, which is that of clients with the flag 4. See also `prefixFlag`.
public struct RequestFrame {
    /// What the primary shall do. The values of stores and reads are those of the store's operations.
    public enum Verb: UInt8, Sendable, CaseIterable {
        case get = 1
        case getAndTouch = 2
        case set = 3
        case add = 4
        case replace = 5
        case append = 6
        case prepend = 7
        case compareAndSet = 8
        case increment = 9
        case decrement = 10
        case touch = 11
        case delete = 12
        /// Removes the old value after a `set` was refused as too large, or in place of a write that its client has abandoned.
        case discard = 13
        /// Everything of the slices that the value names (`FlushList`), or of one tenant, whose prefix is the key; `exptime` is
        /// the delay as the client gave it.
        case flush = 14
        /// A read that, depending on `parameters`, may also touch or create the item, and select a winner.
        case metaGet = 15
        /// Returns an item's metadata without counting as an access.
        case inspect = 16
        /// The next part of a key listing; the value is a `ListingRequest`.
        case list = 17
        /// The client that was to refill a key has closed. The key is its tenant's prefix, and there is no response.
        case endRefill = 18
    }

    /// The coordinator's number for it, echoed in the response.
    public var id: UInt64
    /// The coordinator's worker, counted from 1, to which a replica may respond on the primary's behalf, or `toGateway`; 0 if
    /// only the primary may respond.
    public var answerableTo: UInt8 = 0
    /// With `toGateway`, the `Requester.tag` of the one replica that the gateway can hear. Such a request is no retry, so the
    /// tag travels in place of the age.
    public var replicaTag: UInt32 = 0
    /// The epoch of the slice that the coordinator knows.
    public var epoch: UInt32
    /// Identifies the request cluster-wide and across retries, for deduplication; 0 if it needs none.
    public var requestID: UInt64 = 0
    /// If the request may have been executed already, the time since its first attempt; otherwise 0.
    public var ageMilliseconds: UInt32 = 0
    /// Identifies the client's connection, whose own writes do not count as changes of a key; 0: unknown.
    public var writer: UInt32 = 0
    /// The primary's steady time, in milliseconds, from which the client may have given up on this write. If the key has
    /// changed since, the primary responds `resend`. 0: it may not. The field may also have `asksTimeBit`.
    public var abandonableAt: UInt64 = 0
    /// Of a frame with an age: a lower bound of the primary's steady time when that age was taken. 0: unknown.
    public var sentAt: UInt64 = 0
    /// Of a write whose client has closed: how long ago it was sent at most, by the primary's clock. If the key has changed
    /// since, the primary responds `superseded`. Of a kept delete: its age by the coordinator's clock. Otherwise 0.
    public var abandonedAgeMilliseconds: UInt32 = 0
    /// The request id of a write that must have been executed first; otherwise the response is `later`. 0: none.
    public var predecessor: UInt64 = 0
    /// Of a kept delete: the slice's highest version that its coordinator had acknowledged when the delete failed. 0: none.
    public var acknowledgedVersion: UInt64 = 0
    public var verb: Verb
    public var cacheAside = CacheAsideRole.none
    public var flags: UInt32
    public var exptime: Int64
    public var unique: UInt64
    public var delta: UInt64
    public var parameters: OperationParameters
    public var key: UnsafeRawBufferPointer
    public var value: UnsafeRawBufferPointer

    @inlinable
    public init(
        id: UInt64,
        epoch: UInt32,
        verb: Verb,
        flags: UInt32 = 0,
        exptime: Int64 = 0,
        unique: UInt64 = 0,
        delta: UInt64 = 0,
        parameters: OperationParameters = OperationParameters(),
        key: UnsafeRawBufferPointer,
        value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
    ) {
        self.id = id
        self.epoch = epoch
        self.verb = verb
        self.flags = flags
        self.exptime = exptime
        self.unique = unique
        self.delta = delta
        self.parameters = parameters
        self.key = key
        self.value = value
    }

    /// Whether it must not take effect twice. A read may be repeated, also one that touches.
    @inlinable
    public var isNonIdempotent: Bool {
        switch verb {
        case .get, .metaGet, .inspect, .getAndTouch, .flush, .list, .endRefill: false
        case .set, .add, .replace, .append, .prepend, .compareAndSet, .increment, .decrement, .touch, .delete, .discard:
            true
        }
    }

    /// Whether a primary must recognize its retries: it must apply only once, or a win may have to be reported again.
    @inlinable
    public var isRemembered: Bool { isNonIdempotent || verb == .metaGet }

    /// Whether it has no visible effect other than selecting a winner. Without a primary it ends as a miss.
    @inlinable
    public var isRead: Bool {
        switch verb {
        case .get, .inspect: true
        case .metaGet: parameters.options.isDisjoint(with: .changes)
        case .getAndTouch, .set, .add, .replace, .append, .prepend, .compareAndSet, .increment, .decrement, .touch,
            .delete, .discard, .flush, .list, .endRefill:
            false
        }
    }

    /// Whether a hit is answered with the item's value.
    @inlinable
    public var returnsValue: Bool { !isNonIdempotent && verb != .flush && !parameters.options.contains(.omitsValue) }

    /// Of a request that returns a value: the primary may answer `deferred` if the value is longer than this. 0: it may not.
    ///
    /// It travels as `delta`, which reads do not use.
    @inlinable
    public var allowanceBytes: UInt64 {
        get { delta }
        set { delta = newValue }
    }

    /// Whether it is a delete that has failed for its client, and is carried out later.
    @inlinable
    public var isKeptDelete: Bool { abandonedAgeMilliseconds != 0 && verb == .delete }

    /// Of a kept delete: the coordinator's cluster time when it got the request. It travels as `delta`.
    @inlinable
    public var receivedAtUnixMilliseconds: UInt64 { delta }

    /// Makes a delete a kept one. Each attempt sets its age.
    package mutating func markKept(receivedAtUnixMilliseconds time: UInt64, acknowledgedVersion version: UInt64 = 0) {
        (delta, abandonedAgeMilliseconds, acknowledgedVersion) = (time, 1, version)
    }

    /// The `discard` that follows a `set` whose value is too large.
    package init(oversized key: UnsafeRawBufferPointer, epoch: UInt32 = 0) {
        self.init(id: 0, epoch: epoch, verb: .discard, delta: Self.oversizedMark, key: key)
    }

    package var isOversizedStore: Bool { verb == .discard && delta == Self.oversizedMark }

    /// It travels as `delta`. The `discard` of an abandoned `incr` keeps the amount there, so this is no likely one.
    private static var oversizedMark: UInt64 { 0xb160_b1ec_7512_e001 }

    /// The `sentAt` of a coordinator that does not know the primary's time.
    @inlinable public static var unknownTime: UInt64 { 1 }

    /// See `answerableTo`.
    @inlinable public static var toGateway: UInt8 { .max }
    /// The longest key, in bytes.
    @inlinable public static var keyBytesMax: Int { StoredKey.bytesMax }

    @inlinable
    public func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(.request, in: &buffer)
        buffer.appendInteger(id)
        buffer.append(answerableTo)
        buffer.appendInteger(epoch)
        buffer.appendInteger(requestID)
        buffer.appendInteger(answerableTo == Self.toGateway ? replicaTag : ageMilliseconds)
        buffer.append(Self.code(of: verb, cacheAside))
        buffer.appendInteger(flags)
        buffer.appendInteger(exptime)
        buffer.appendInteger(unique)
        buffer.appendInteger(delta)
        buffer.append(UInt8(truncatingIfNeeded: key.count))
        buffer.appendInteger(parameters.options.rawValue)
        if !parameters.options.isEmpty {
            buffer.appendInteger(parameters.recacheExptime)
            buffer.appendInteger(parameters.creationExptime)
            buffer.appendInteger(parameters.newUnique)
            buffer.appendInteger(parameters.initial)
        }
        let hasAges = sentAt != 0 || abandonedAgeMilliseconds != 0 || predecessor != 0
        if abandonableAt != 0 || writer != 0 || hasAges { buffer.appendInteger(abandonableAt) }
        if writer != 0 || hasAges { buffer.appendInteger(writer) }
        if hasAges {
            buffer.appendInteger(sentAt)
            buffer.appendInteger(abandonedAgeMilliseconds)
            if predecessor != 0 || acknowledgedVersion != 0 { buffer.appendInteger(predecessor) }
            if acknowledgedVersion != 0 { buffer.appendInteger(acknowledgedVersion) }
        }
        Frame.endFields(start, in: &buffer)
        buffer.append(key)
        buffer.append(value)
        Frame.end(start, in: &buffer)
    }

    @inlinable
    public init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        id = try fields.integer()
        answerableTo = try fields.integer()
        epoch = try fields.integer()
        requestID = try fields.integer()
        ageMilliseconds = try fields.integer()
        if answerableTo == Self.toGateway { (replicaTag, ageMilliseconds) = (ageMilliseconds, 0) }
        let code = try fields.integer(UInt8.self)
        guard let verb = Verb(rawValue: code & (1 &<< Self.verbBits &- 1)),
            let role = CacheAsideRole(rawValue: code &>> Self.verbBits), role.fits(verb)
        else { throw MalformedBytes() }
        (self.verb, cacheAside) = (verb, role)
        flags = try fields.integer()
        exptime = try fields.integer()
        unique = try fields.integer()
        delta = try fields.integer()
        let length = Int(try fields.integer(UInt8.self))
        let isPrefix = flags & Self.prefixFlag != 0
        let isKey =
            verb == .flush
            ? length == 0 || length == StoredKey.prefixBytes || isPrefix : length > 0 || verb == .list
        guard length <= Self.keyBytesMax, isKey else { throw MalformedBytes() }
        parameters = OperationParameters()
        parameters.options = OperationParameters.Options(rawValue: try fields.integer())
        if !parameters.options.isEmpty {
            guard parameters.options.isSubset(of: .all) else { throw MalformedBytes() }
            parameters.recacheExptime = try fields.integer()
            parameters.creationExptime = try fields.integer()
            parameters.newUnique = try fields.integer()
            parameters.initial = try fields.integer()
        }
        if fields.remaining >= 8 { abandonableAt = try fields.integer() }
        if fields.remaining >= 4 { writer = try fields.integer() }
        if fields.remaining >= 12 {
            sentAt = try fields.integer()
            abandonedAgeMilliseconds = try fields.integer()
            if fields.remaining >= 8 { predecessor = try fields.integer() }
            if fields.remaining >= 8 { acknowledgedVersion = try fields.integer() }
        }
        key = try reader.bytes(length)
        value = try reader.rest()
    }

    /// The whole frame.
    package var encoded: [UInt8] {
        var buffer = ByteBuffer()
        append(to: &buffer)
        return buffer.array()
    }

    /// Decodes a whole frame of this node's own making.
    package init(ownFrame frame: UnsafeRawBufferPointer) {
        guard let decoded = try? RequestFrame(UnsafeRawBufferPointer(rebasing: frame[Frame.headerBytes...])) else {
            preconditionFailure("an own request cannot be read back")
        }
        self = decoded
    }

    /// The key in an encoded frame of this node's own making.
    @inlinable
    public static func key(inFrame frame: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        // The key length follows id, answerableTo, epoch, request id, age, verb, flags, exptime, unique and delta.
        let length = Int(frame[Frame.fieldsOffset + 8 + 1 + 4 + 8 + 4 + 1 + 4 + 8 + 8 + 8])
        let start = Frame.fieldsOffset + Int(frame[Frame.headerBytes])
        return UnsafeRawBufferPointer(rebasing: frame[start..<(start + length)])
    }

    /// In the flags of a `flush`: its key is the prefix of a client's `flush_prefix`, in stored form.
    @inlinable public static var prefixFlag: UInt32 { 8 }

    /// Marks the numbers of flushes among those of other requests.
    @inlinable public static var flushBit: UInt64 { 1 << 63 }
    /// Marks the numbers of `list` requests, together with `flushBit`.
    @inlinable public static var listBit: UInt64 { 1 << 62 }

    /// Set in `abandonableAt` to have the receiver send its steady time.
    @inlinable public static var asksTimeBit: UInt64 { 1 << 63 }

    /// Whether an encoded frame is a request to which a replica may respond.
    @inlinable
    public static func isAnswerable(frame: UnsafeRawBufferPointer) -> Bool {
        frame[Frame.headerBytes - 1] == Frame.Kind.request.rawValue && frame[answerableOffset] != 0
    }

    /// Where `id` and what comes after it stand in an encoded frame, so that a retry can patch them.
    @inlinable public static var idOffset: Int { Frame.fieldsOffset }
    @inlinable public static var answerableOffset: Int { Frame.fieldsOffset + 8 }
    @inlinable public static var epochOffset: Int { Frame.fieldsOffset + 9 }
    @inlinable public static var requestIDOffset: Int { Frame.fieldsOffset + 13 }
    @inlinable public static var ageOffset: Int { Frame.fieldsOffset + 21 }
    @inlinable public static var verbOffset: Int { Frame.fieldsOffset + 25 }
    @inlinable static var flagsOffset: Int { Frame.fieldsOffset + 26 }
    @inlinable static var uniqueOffset: Int { Frame.fieldsOffset + 38 }
    @inlinable public static var allowanceOffset: Int { Frame.fieldsOffset + 46 }
    @inlinable static var optionsOffset: Int { Frame.fieldsOffset + 55 }
    /// What follows the options unless they are empty.
    @inlinable static var parametersBytes: Int { 28 }

    /// Where `abandonableAt` stands in a frame that was encoded with one.
    @inlinable
    public static func abandonableOffset(inFrame frame: UnsafeRawBufferPointer) -> Int {
        optionsOffset + 2
            + (frame.loadUnaligned(fromByteOffset: optionsOffset, as: UInt16.self) == 0 ? 0 : parametersBytes)
    }
}
