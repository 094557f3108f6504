public import ClusterCore

// The meaning of a reply, and its mapping to the wire.
//
// `ReplyHead` has the same few fields for every status, and some statuses serve several purposes, because the previous
// release must understand them. Only this file knows what the fields hold. All other code builds and matches a `PeerReply`.

/// What a node replies to a request. The value, if there is one, travels beside it.
public enum PeerReply: Hashable, Sendable {
    // MARK: Results for the client

    /// The validator is 0 unless a gateway has asked for one; see `Validation`.
    case hit(ItemAttributes, validator: UInt64 = 0)
    case miss(MissBound = MissBound())
    /// After an append or a prepend, `valueBytes` is the length of the whole value.
    case stored(unique: UInt64, valueBytes: Int)
    case notStored
    case exists
    case notFound
    case deleted
    case touched(unique: UInt64, flags: UInt32)
    /// The result of an `incr` or `decr`.
    case counter(value: UInt64, unique: UInt64, facts: ItemFacts?)
    case nonNumeric
    case tooLarge
    case outOfMemory
    /// A flush is complete. From another node, the value is `FlushedSlices`.
    case done
    /// A gateway may not ask for this. Nothing took effect.
    case denied(Denial)

    // MARK: The request may have taken effect

    /// The primary lost the slice, or its lease, before it could reply.
    case unknown
    /// The first attempt was too long ago for the primary to have a record of it.
    case forgotten

    // MARK: Nothing took effect

    /// The node does not serve the slice in the request's epoch. It reports the epoch that it knows, and may name the
    /// primary in `ResponseFrame.namedPrimary`.
    case notPrimary(epoch: UInt64)
    /// The node has reached a limit, and the request is to wait at its coordinator.
    case later
    /// The node has no room for a flush, or cannot decode a flush or a listing. Other requests treat it as `later`.
    case busy
    /// The coordinator is to check that the client still waits, and to send the write again now. Either the write was late
    /// (its key changed after `abandonableAt`, or its ages are outdated), or the primary has read its item from the disk.
    case resend(steadyMilliseconds: UInt64)
    /// The key may have changed within the request's `abandonedAgeMilliseconds`.
    case superseded
    /// The value exceeds the request's allowance. The length is nil if the frame has one that no value can have.
    case deferred(valueBytes: Int?)
    /// The key is missing, and another client is refilling it. `refillEnded` follows.
    case refilling(MissBound)
    /// A replica cannot answer a failover read yet; see `ResponseFrame.referral`.
    case unverified

    // MARK: Replies to a near cache

    /// A hit without its value, because the request's validator is current.
    case unchanged(ItemAttributes, validator: UInt64)
    /// The key has a new value, which another read is to fetch.
    case changed(validator: UInt64)

    // MARK: Replies to `list`

    /// The value has the items. The first `finishedSlices` of the request are complete, and the next continues at `position`.
    case listed(finishedSlices: Int, position: UInt64)
    /// The node does not serve the first slice, or waits for its disk. It repeats the request's position.
    case notListed(position: UInt64)

    // MARK: Notices, which have the id `ResponseFrame.noticeID`

    /// The node's steady time, which a request has asked for with `RequestFrame.asksTimeBit`.
    case clockReading(steadyMilliseconds: UInt64)
    /// The reads that wait for the key with this hash are worth another attempt.
    case refillEnded(hash: UInt64)
}

/// What a hit tells about its item besides the value.
public struct ItemAttributes: Hashable, Sendable {
    /// The CAS unique.
    public var unique: UInt64
    /// The client's flags.
    public var flags: UInt32
    /// Only meta commands ask for them.
    public var facts: ItemFacts?

    @inlinable
    public init(unique: UInt64, flags: UInt32, facts: ItemFacts? = nil) {
        (self.unique, self.flags, self.facts) = (unique, flags, facts)
    }
}

/// What a primary tells about the miss of a cache-aside key; see `CacheAsideRole`. Other misses have the default values.
public struct MissBound: Hashable, Sendable {
    /// The bound; 0 stands for none.
    public let value: UInt64
    /// The key was not invalidated between this bound and those that are lower by up to this much. It has 31 bits.
    public let slack: UInt64
    /// Whether other readers wait for the refill that follows this miss.
    public let isRefillAwaited: Bool

    @inlinable
    public init(_ value: UInt64 = 0, slack: UInt64 = 0, isRefillAwaited: Bool = false) {
        (self.value, self.slack, self.isRefillAwaited) = (value, min(slack, 1 << 31 - 1), isRefillAwaited)
    }

    @inlinable
    init(_ head: ReplyHead) {
        self.init(head.number, slack: UInt64(head.flags >> 1), isRefillAwaited: head.flags & 1 != 0)
    }

    @inlinable
    var flags: UInt32 { UInt32(truncatingIfNeeded: slack) << 1 | (isRefillAwaited ? 1 : 0) }
}

extension PeerReply {
    /// `later` travels as a `notPrimary` with these flags, after which the coordinator repeats the request.
    @inlinable static var laterFlags: UInt32 { 1 }

    /// Decodes a reply that did not come in a frame, and so is neither a clock reading nor a part of a listing.
    @inlinable @inline(__always)
    public init(_ head: ReplyHead) { self.init(head, isNotice: false, isListing: false) }

    /// Every head has a meaning. Fields that its status does not use are ignored.
    @inlinable @inline(__always)
    init(_ head: ReplyHead, isNotice: Bool, isListing: Bool) {
        let number = head.number
        let item = ItemAttributes(unique: head.unique, flags: head.flags, facts: head.facts)
        switch head.status {
        case .hit: self = .hit(item, validator: number)
        case .miss: self = .miss(MissBound(head))
        case .stored: self = .stored(unique: head.unique, valueBytes: Int(clamping: number))
        case .notStored: self = .notStored
        case .exists: self = .exists
        case .notFound: self = .notFound
        case .deleted: self = .deleted
        case .touched: self = .touched(unique: head.unique, flags: head.flags)
        case .number: self = .counter(value: number, unique: head.unique, facts: head.facts)
        case .nonNumeric: self = .nonNumeric
        case .tooLarge: self = .tooLarge
        case .outOfMemory: self = .outOfMemory
        case .done: self = isListing ? .listed(finishedSlices: Int(head.flags), position: number) : .done
        case .denied: self = .denied(number == Denial.setting.rawValue ? .setting : .key)
        case .unknown: self = .unknown
        case .forgotten: self = .forgotten
        case .notPrimary:
            if head.flags == Self.laterFlags {
                self = .later
            } else {
                self = isListing ? .notListed(position: number) : .notPrimary(epoch: number)
            }
        case .busy: self = .busy
        case .overtaken:
            self = isNotice ? .clockReading(steadyMilliseconds: number) : .resend(steadyMilliseconds: number)
        case .superseded: self = .superseded
        case .deferred:
            self = .deferred(valueBytes: number > 0 && number <= UInt64(Frame.bodyBytesMax) ? Int(number) : nil)
        case .refilling: self = .refilling(MissBound(head))
        case .unverified: self = .unverified
        case .unchanged: self = .unchanged(item, validator: number)
        case .changed: self = .changed(validator: number)
        case .refillEnded: self = .refillEnded(hash: number)
        }
    }

    /// The reply as it is sent and stored.
    @inlinable @inline(__always)
    public var head: ReplyHead {
        switch self {
        case .hit(let item, let validator):
            ReplyHead(.hit, number: validator, unique: item.unique, flags: item.flags, facts: item.facts)
        case .miss(let bound): ReplyHead(.miss, number: bound.value, flags: bound.flags)
        case .stored(let unique, let valueBytes): ReplyHead(.stored, number: UInt64(valueBytes), unique: unique)
        case .notStored: ReplyHead(.notStored)
        case .exists: ReplyHead(.exists)
        case .notFound: ReplyHead(.notFound)
        case .deleted: ReplyHead(.deleted)
        case .touched(let unique, let flags): ReplyHead(.touched, unique: unique, flags: flags)
        case .counter(let value, let unique, let facts): ReplyHead(.number, number: value, unique: unique, facts: facts)
        case .nonNumeric: ReplyHead(.nonNumeric)
        case .tooLarge: ReplyHead(.tooLarge)
        case .outOfMemory: ReplyHead(.outOfMemory)
        case .done: ReplyHead(.done)
        case .denied(let denial): ReplyHead(.denied, number: denial.rawValue)
        case .unknown: ReplyHead(.unknown)
        case .forgotten: ReplyHead(.forgotten)
        case .notPrimary(let number), .notListed(let number): ReplyHead(.notPrimary, number: number)
        case .later: ReplyHead(.notPrimary, flags: Self.laterFlags)
        case .busy: ReplyHead(.busy)
        case .resend(let time), .clockReading(let time): ReplyHead(.overtaken, number: time)
        case .superseded: ReplyHead(.superseded)
        case .deferred(let valueBytes): ReplyHead(.deferred, number: UInt64(valueBytes ?? 0))
        case .refilling(let bound): ReplyHead(.refilling, number: bound.value, flags: bound.flags)
        case .unverified: ReplyHead(.unverified)
        case .unchanged(let item, let validator):
            ReplyHead(.unchanged, number: validator, unique: item.unique, flags: item.flags, facts: item.facts)
        case .changed(let validator): ReplyHead(.changed, number: validator)
        case .listed(let finishedSlices, let position):
            ReplyHead(.done, number: position, flags: UInt32(finishedSlices))
        case .refillEnded(let hash): ReplyHead(.refillEnded, number: hash)
        }
    }
}

extension ReplyHead {
    /// The bound of a miss. Every other reply has none.
    @inlinable
    public var missBound: MissBound { status == .miss ? MissBound(self) : MissBound() }

    /// Of `refilling`: the miss that the read gets if it does not wait.
    @inlinable
    public var missWithoutWait: ReplyHead {
        var miss = self
        miss.status = .miss
        return miss
    }

    /// Of `stored` and `notStored`: the TTL to which cache-aside has cut the value's, 0 if it has dropped the value, and
    /// otherwise nil. Only watchers are told.
    package var limitSeconds: UInt32? { (status == .stored || status == .notStored) && flags != 0 ? flags - 1 : nil }

    package func limited(toSeconds seconds: UInt32) -> ReplyHead {
        var head = self
        head.flags = seconds &+ 1
        return head
    }

    /// Of any successful reply to an `incr` or `decr`: the new value.
    @inlinable
    public var counterValue: UInt64 { number }
}

extension ResponseFrame {
    /// The id of a response that belongs to no request.
    @inlinable public static var noticeID: UInt64 { 0 }

    @inlinable @inline(__always)
    public init(
        id: UInt64,
        reply: PeerReply,
        value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
    ) {
        self.init(id: id, reply.head, value: value)
    }

    /// Decodes the reply. The id tells apart the replies that share a status.
    @inlinable @inline(__always)
    public var reply: PeerReply {
        let listingBits = RequestFrame.flushBit | RequestFrame.listBit
        return PeerReply(head, isNotice: id == Self.noticeID, isListing: id & listingBits == listingBits)
    }

    /// Of `notPrimary`: the node that the sender takes for the primary; nil if it names none.
    package var namedPrimary: NodeGeneration? {
        var reader = ByteReader(value)
        return try? reader.nodeGeneration()
    }

    /// Of `unverified`: the check to pass on, and the replica to ask next unless it is the same. Nil if it is malformed.
    package var referral: (check: ReplicaCheck, next: NodeGeneration?)? {
        var reader = ByteReader(value)
        guard let check = try? ReplicaCheck(&reader) else { return nil }
        return (check, try? reader.nodeGeneration())
    }

    /// Appends a whole `notPrimary` response.
    package static func appendRedirect(
        id: UInt64,
        to primary: NodeGeneration?,
        epoch: UInt32,
        _ buffer: inout ByteBuffer
    ) {
        let start = buffer.count
        ResponseFrame(id: id, reply: .notPrimary(epoch: UInt64(epoch))).append(to: &buffer)
        if let primary { buffer.append(primary) }
        Frame.end(start, in: &buffer)
    }

    /// Appends a whole `unverified` response.
    package static func appendReferral(
        id: UInt64,
        _ check: ReplicaCheck,
        next: NodeGeneration?,
        _ buffer: inout ByteBuffer
    ) {
        let start = buffer.count
        ResponseFrame(id: id, reply: .unverified).append(to: &buffer)
        check.append(to: &buffer)
        if let next { buffer.append(next) }
        Frame.end(start, in: &buffer)
    }
}
