import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// All conversions between the types of the peer protocol and those of the store.

extension RequestFrame.Verb {
    /// The store's operation for a verb that concerns one key.
    var operation: Operation.Kind {
        switch self {
        case .get: .get
        case .getAndTouch: .getAndTouch
        case .set: .set
        case .add: .add
        case .replace: .replace
        case .append: .append
        case .prepend: .prepend
        case .compareAndSet: .compareAndSet
        case .increment: .increment
        case .decrement: .decrement
        case .touch: .touch
        case .delete, .discard: .delete
        case .metaGet: .metaGet
        case .inspect, .endRefill: preconditionFailure("\(self) is no operation")
        case .flush, .list: preconditionFailure("\(self) concerns slices, not a key")
        }
    }
}

extension RequestFrame {
    /// The request as a store operation, with the client's expiry times made absolute.
    func operation(hash: UInt64, now: Now) -> Operation {
        let expiry = Exptime.absoluteSeconds(exptime, now: now.unixSeconds)
        var operation = Operation(
            verb.operation,
            hash: hash,
            key: key,
            value: value,
            flags: flags,
            expiry: expiry.seconds,
            isExpired: expiry == .past,
            unique: unique,
            delta: delta
        )
        guard !parameters.options.isEmpty else { return operation }
        operation.parameters = parameters
        let creation = Exptime.absoluteSeconds(parameters.creationExptime, now: now.unixSeconds)
        operation.creationExpiry = creation == .past ? 1 : creation.seconds
        operation.recacheExpiry =
            Exptime.absoluteSeconds(Int64(parameters.recacheExptime), now: now.unixSeconds).seconds
        return operation
    }
}

extension Expiry {
    /// Absolute Unix seconds; 0 for both `never` and `past`.
    fileprivate var seconds: UInt32 {
        if case .at(let seconds) = self { seconds } else { 0 }
    }
}

extension Outcome {
    /// The reply without its value.
    var head: ReplyHead {
        // Each case encodes its own reply, so that the compiler needs no second switch.
        switch self {
        case .hit(let item): PeerReply.hit(ItemAttributes(item)).head
        case .metaHit(let item, let facts): PeerReply.hit(ItemAttributes(item, facts: facts)).head
        case .miss: PeerReply.miss().head
        case .stored(let unique, let valueBytes): PeerReply.stored(unique: unique, valueBytes: valueBytes).head
        case .limited(let unique, let valueBytes, let seconds):
            PeerReply.stored(unique: unique, valueBytes: valueBytes).head.limited(toSeconds: seconds)
        case .droppedAdd: PeerReply.notStored.head.limited(toSeconds: 0)
        case .notStored: PeerReply.notStored.head
        case .exists: PeerReply.exists.head
        case .notFound: PeerReply.notFound.head
        case .deleted: PeerReply.deleted.head
        case .touched(let unique, let flags): PeerReply.touched(unique: unique, flags: flags).head
        case .number(let value, let unique, let facts):
            PeerReply.counter(value: value, unique: unique, facts: facts).head
        case .nonNumeric: PeerReply.nonNumeric.head
        case .tooLarge: PeerReply.tooLarge.head
        case .outOfMemory: PeerReply.outOfMemory.head
        }
    }

    /// Whether this client has won the right to recompute the value.
    var isWin: Bool { if case .metaHit(_, let facts) = self { facts.isWinner } else { false } }

    /// The value that it shows; empty where it shows none.
    var value: ItemValue {
        switch self {
        case .hit(let item), .metaHit(let item, _): item.value
        default: ItemValue(UnsafeRawBufferPointer(start: nil, count: 0))
        }
    }

    /// The value as it goes to another node or waits for replicas: none where the client did not ask for it, or has it.
    func value(for frame: RequestFrame) -> ItemValue {
        if case .metaHit(_, let facts) = self, facts.isKnown || frame.parameters.options.contains(.omitsValue) {
            return ItemValue(UnsafeRawBufferPointer(start: nil, count: 0))
        }
        return value
    }
}

extension ItemAttributes {
    @inline(__always)
    init(_ item: ItemView, facts: ItemFacts? = nil) { self.init(unique: item.unique, flags: item.flags, facts: facts) }
}

extension ItemView {
    /// Encodes the item for another node. The value can be omitted if that node has it.
    func append(to buffer: inout ByteBuffer, withValue: Bool = true) {
        guard withValue else {
            wire(UnsafeRawBufferPointer(start: nil, count: 0)).append(to: &buffer)
            return
        }
        value.withBytes { wire($0).append(to: &buffer) }
    }

    /// The item with other bytes as its value.
    func wire(_ value: UnsafeRawBufferPointer) -> WireItem {
        WireItem(
            version: version,
            unique: unique,
            expiry: expiry,
            flags: flags,
            frequency: frequency,
            isTombstone: isTombstone,
            metaFlags: metaFlags,
            key: key,
            value: value
        )
    }
}

extension WireItem {
    /// The item as the store takes it; the bytes stay where they are.
    func view(hash: UInt64) -> ItemView {
        ItemView(
            key: key,
            value: value,
            flags: flags,
            expiry: expiry,
            version: version,
            unique: unique,
            hash: hash,
            frequency: frequency,
            isTombstone: isTombstone,
            metaFlags: metaFlags
        )
    }
}

extension ListedItem {
    init(_ item: ItemView, now: Now) {
        self.init(key: StoredKey.shown(item.key))
        (valueBytes, flags, expiry, unique) = (UInt32(item.value.count), item.flags, item.expiry, item.unique)
        lastAccess = now.unixSeconds - item.idleSeconds(now: now)
        (isFetched, isEncoded) = (item.isFetched, item.metaFlags.contains(.encodedKey))
    }
}
