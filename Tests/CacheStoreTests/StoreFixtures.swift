import CacheStore
import ClusterCore

/// An item with a copy of its bytes, for comparisons.
struct Entry: Hashable {
    var key: [UInt8]
    var value: [UInt8] = []
    var flags: UInt32 = 0
    var expiry: UInt32 = 0
    var version: UInt64
    var unique: UInt64 = 0
    var isTombstone = false
    var metaFlags: MetaFlags = []
}

extension Entry: CustomStringConvertible {
    /// Without the value, which would hide the rest of a failure's message.
    var description: String {
        "\(String(decoding: key, as: UTF8.self)) with \(value.count) bytes, hash \(KeyHash.hash(value)), flags \(flags), "
            + "expiry \(expiry), version \(version), unique \(unique), meta flags \(metaFlags.rawValue)"
            + (isTombstone ? ", a tombstone" : "")
    }

    init(_ view: ItemView) {
        self.init(
            key: Array(view.key),
            value: view.value.array,
            flags: view.flags,
            expiry: view.expiry,
            version: view.version,
            unique: view.unique,
            isTombstone: view.isTombstone,
            metaFlags: view.metaFlags
        )
    }
}

/// An outcome with a copy of its bytes.
enum Answer: Hashable {
    case hit(Entry)
    case metaHit(Entry, ItemFacts)
    case miss
    case stored(UInt64, bytes: Int)
    case notStored
    case exists
    case notFound
    case deleted
    case touched(UInt64, flags: UInt32)
    case number(UInt64, UInt64, ItemFacts)
    case nonNumeric
    case tooLarge
    case outOfMemory

    init(_ outcome: Outcome) {
        self =
            switch outcome {
            case .hit(let view): .hit(Entry(view))
            case .metaHit(let view, let facts): .metaHit(Entry(view), facts.withoutTime)
            case .miss: .miss
            case .stored(let unique, let valueBytes): .stored(unique, bytes: valueBytes)
            case .limited, .droppedAdd: preconditionFailure("the store knows nothing of cache-aside")
            case .notStored: .notStored
            case .exists: .exists
            case .notFound: .notFound
            case .deleted: .deleted
            case .touched(let unique, let flags): .touched(unique, flags: flags)
            case .number(let number, let unique, let facts): .number(number, unique, facts.withoutTime)
            case .nonNumeric: .nonNumeric
            case .tooLarge: .tooLarge
            case .outOfMemory: .outOfMemory
            }
    }
}

/// An operation that owns its bytes.
struct Request {
    var kind: Operation.Kind
    var key: [UInt8]
    var value: [UInt8] = []
    var flags: UInt32 = 0
    var expiry: UInt32 = 0
    var isExpired = false
    var unique: UInt64 = 0
    var delta: UInt64 = 0
    var parameters = OperationParameters()
    var creationExpiry: UInt32 = 0
    var recacheExpiry: UInt32 = 0

    init(_ kind: Operation.Kind, _ key: [UInt8]) {
        self.kind = kind
        self.key = key
    }

    init(
        _ kind: Operation.Kind,
        _ key: String,
        _ value: String = "",
        expiry: UInt32 = 0,
        isExpired: Bool = false,
        unique: UInt64 = 0,
        delta: UInt64 = 0,
        parameters options: OperationParameters.Options = []
    ) {
        self.kind = kind
        self.key = Array(key.utf8)
        self.value = Array(value.utf8)
        parameters.options = options
        self.expiry = expiry
        self.isExpired = isExpired
        self.unique = unique
        self.delta = delta
    }
}

/// A time in milliseconds, on both the monotonic clock and the wall clock.
func at(_ milliseconds: UInt64) -> Now {
    Now(instant: Instant(nanoseconds: milliseconds * 1_000_000), unixMilliseconds: milliseconds)
}

/// Hashes keys into a few slices; `Shard` takes any hash.
struct Hasher: Sendable {
    var slices: Range<Int>
    /// Keys that share one and the same hash.
    var colliding: Set<[UInt8]> = []
    /// Only this many bytes at the end of a key are hashed.
    var hashedBytesMax = Int.max

    func callAsFunction(_ key: [UInt8]) -> UInt64 {
        if colliding.contains(key) { return UInt64(slices.lowerBound) << 50 | 12345 }
        let hash = key.withUnsafeBytes { KeyHash.hash(UnsafeRawBufferPointer(rebasing: $0.suffix(hashedBytesMax))) }
        return UInt64(slices.lowerBound + Int(hash % UInt64(slices.count))) << 50 | KeyHash.mix(hash) >> 14
    }
}

/// A shard that hashes keys like the test does.
func makeShard(_ hasher: Hasher, _ configuration: StoreConfiguration) -> Shard {
    Shard(slices: hasher.slices, configuration: configuration) { hasher(Array($0)) }
}

func apply(
    _ request: Request,
    to shard: inout Shard,
    hash: UInt64,
    version: UInt64,
    now: Now
) -> (answer: Answer, change: Change) {
    request.key.withUnsafeBytes { key in
        request.value.withUnsafeBytes { value in
            let operation = Operation(
                request.kind,
                hash: hash,
                key: key,
                value: value,
                flags: request.flags,
                expiry: request.expiry,
                isExpired: request.isExpired,
                unique: request.unique,
                delta: request.delta,
                parameters: request.parameters,
                creationExpiry: request.creationExpiry,
                recacheExpiry: request.recacheExpiry
            )
            let (outcome, change) = shard.apply(operation, version: version, now: now)
            return (Answer(outcome), change)
        }
    }
}

func peek(_ key: [UInt8], in shard: borrowing Shard, hash: UInt64, now: Now) -> Entry? {
    key.withUnsafeBytes { shard.peek(hash: hash, key: $0, now: now).map { Entry($0) } }
}

func find(_ key: [UInt8], in shard: inout Shard, hash: UInt64, now: Now) -> Entry? {
    key.withUnsafeBytes { shard.find(hash: hash, key: $0, now: now).map { Entry($0) } }
}

extension Entry {
    /// Passes the item to `body` as a view, as if another node had sent it.
    func withView<Result>(hash: UInt64, _ body: (ItemView) -> Result) -> Result {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                body(
                    ItemView(
                        key: key,
                        value: value,
                        flags: flags,
                        expiry: expiry,
                        version: version,
                        unique: unique,
                        hash: hash,
                        isTombstone: isTombstone,
                        metaFlags: metaFlags
                    )
                )
            }
        }
    }
}

func put(_ entry: Entry, into shard: inout Shard, hash: UInt64, now: Now) -> Bool {
    entry.withView(hash: hash) { shard.put($0, now: now) }
}

/// Applies a change without a new value to a replica.
func alter(_ entry: Entry, from version: UInt64, in shard: inout Shard, hash: UInt64, now: Now) {
    var entry = entry
    entry.value = []
    entry.flags = 0
    entry.withView(hash: hash) { shard.alter($0, from: version, now: now) }
}

func addTombstone(_ key: [UInt8], in shard: inout Shard, hash: UInt64, version: UInt64, now: Now) {
    key.withUnsafeBytes { shard.addTombstone(hash: hash, key: $0, version: version, now: now) }
}

/// Scans a whole slice, a few items per call.
func scanAll(_ shard: borrowing Shard, slice: Int, now: Now, page: Int = 7) -> [Entry] {
    var entries: [Entry] = []
    var cursor: UInt64? = 0
    while let from = cursor {
        var left = page
        cursor = shard.scan(slice: slice, from: from, now: now) { view in
            entries.append(Entry(view))
            left -= 1
            return left > 0
        }
    }
    return entries
}

/// A shard with its hasher and a version counter, for tests of single rules.
struct Bench: ~Copyable {
    var shard: Shard
    let hasher: Hasher
    var version: UInt64

    /// Starts at 1,000 seconds.
    init(
        slices: Range<Int> = 5..<6,
        configuration: StoreConfiguration = StoreConfiguration(memoryBytes: 1 << 20)
    ) {
        let hasher = Hasher(slices: slices)
        shard = makeShard(hasher, configuration)
        self.hasher = hasher
        version = 1_000_000 << 16
    }

    /// Runs a request at the given millisecond. Its version comes from that time, or is the last version plus one.
    mutating func run(_ request: Request, at time: UInt64 = 1_000_000) -> (answer: Answer, change: Change) {
        version = max(version + 1, time << 16)
        return apply(request, to: &shard, hash: hasher(request.key), version: version, now: CacheStoreTests.at(time))
    }

    mutating func answer(_ request: Request, at time: UInt64 = 1_000_000) -> Answer {
        run(request, at: time).answer
    }

    /// The value that a plain read gives.
    mutating func value(_ key: String, at time: UInt64 = 1_000_000) -> String? {
        let bytes = Array(key.utf8)
        return find(bytes, in: &shard, hash: hasher(bytes), now: CacheStoreTests.at(time))
            .map { String(decoding: $0.value, as: UTF8.self) }
    }

    func peeked(_ key: String, at time: UInt64 = 1_000_000) -> Entry? {
        let bytes = Array(key.utf8)
        return peek(bytes, in: shard, hash: hasher(bytes), now: CacheStoreTests.at(time))
    }

    var row: SliceRow { shard.row(shard.slices.lowerBound).pointee }
}

extension ItemFacts {
    /// The facts without the time of the lookup, for comparisons.
    fileprivate var withoutTime: ItemFacts {
        var facts = self
        facts.unixSeconds = 0
        return facts
    }
}
