/// An item that was evicted, identified so that a later write of its key is not mistaken for it.
public struct Eviction: Hashable, Sendable {
    /// Stands for an item that is missing here, and is wanted if it was read at another node. No item has this version.
    public static let unknownVersion: UInt64 = 0

    public var hash: UInt64
    public var version: UInt64

    public init(hash: UInt64, version: UInt64) {
        self.hash = hash
        self.version = version
    }
}

/// A shard's recent evictions, until they are taken.
struct EvictionLog: ~Copyable {
    /// Further evictions are not recorded until these are taken.
    static let countMax = 8192

    private let entries = UnsafeMutablePointer<Eviction>.allocate(capacity: Self.countMax)
    private(set) var count = 0
    var isEnabled = false
    /// See `Shard.repairsLostItems`.
    var keepsLostItems = false
    /// See `Shard.observeEvictions`.
    var observer: ((_ hash: UInt64, _ lostVersion: UInt64?) -> Void)? { didSet { isObserved = observer != nil } }
    /// Testing this counts no references.
    private var isObserved = false

    deinit { entries.deallocate() }

    /// Returns false if the eviction was dropped for lack of room.
    mutating func record(_ eviction: Eviction) -> Bool {
        guard isEnabled else { return true }
        guard count < Self.countMax else { return false }
        entries[count] = eviction
        count &+= 1
        return true
    }

    @inline(__always)
    func notifyObserver(of hash: UInt64, lostVersion: @autoclosure () -> UInt64? = nil) {
        if isObserved { observer?(hash, lostVersion()) }
    }

    mutating func take() -> [Eviction] {
        defer { count = 0 }
        return Array(UnsafeBufferPointer(start: entries, count: count))
    }
}
