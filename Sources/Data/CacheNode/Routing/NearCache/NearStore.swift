import CacheStore
package import ClusterCore
import PeerProtocol

package struct NearCacheConfiguration: Sendable {
    /// The memory for one worker; 0 turns the near cache off.
    package var memoryBytes = 0
    /// Shorter values are not kept.
    package var valueBytesMin = 1024
    /// A key that is not held from its first read is held once it has not changed for this long. With 0, every read asks for its
    /// key; above a second, no first read does. Nil turns local reads off.
    package var localAfterMilliseconds: UInt64?
    /// Only the keys of nodes on loopback are read locally; see `ClockTrust`.
    package var needsLoopback = false
    /// The memory is a part of the store's, so the near cache stays off until `DataPlane.openNearCache`.
    package var awaitsMemory = false
    package var memory: any MemorySource = HeapMemory()

    package init() {}
}

/// The values of a near cache with their validators, in a store of one slice.
///
/// A value is admitted when it is fetched for the second time within half of the memory's worth of fetches. A scan therefore
/// costs no copies, and the store's eviction keeps the hot values among those that are admitted.
final class NearStore {
    /// A key whose value was fetched lately. A later key with the same place displaces it.
    private struct Fetch {
        var hash: UInt64 = 0
        /// `fetchedUnits` at that time.
        var position: UInt32 = 0
        var isLarge = false
    }

    private static let unitBytes = 1024
    /// Memory for each remembered fetch.
    private static let bytesPerFetch = 4096

    private var shard: Shard
    private var fetches: [Fetch]
    /// This count wraps around.
    private var fetchedUnits: UInt32 = 0
    private let windowUnits: UInt32
    let valueBytesMax: Int
    private(set) var statistics = StoreStatistics()

    init(_ configuration: NearCacheConfiguration) {
        fetches = Array(repeating: Fetch(), count: configuration.memoryBytes / Self.bytesPerFetch)
        windowUnits = UInt32(clamping: configuration.memoryBytes / 2 / Self.unitBytes)
        valueBytesMax = min(configuration.memoryBytes / 4, 1 << 30)
        let store = StoreConfiguration(
            memoryBytes: configuration.memoryBytes - fetches.count * MemoryLayout<Fetch>.stride,
            itemBytesMax: valueBytesMax
        )
        shard = Shard(slices: 0..<1, configuration: store, memory: configuration.memory) { NearKey($0).hash }
    }

    /// Nil if the key has no entry. It does not count as an access.
    func validator(of key: NearKey, now: Now) -> UInt64? {
        shard.peek(hash: key.hash, key: key.bytes, now: now)?.unique
    }

    /// The entry with that validator. It is valid until the store changes.
    func entry(_ key: NearKey, validator: UInt64, now: Now) -> ItemView? {
        shard.find(hash: key.hash, key: key.bytes, now: now).flatMap { $0.unique == validator ? $0 : nil }
    }

    /// Whether the key's last value was worth waiting for.
    func isLarge(_ key: NearKey) -> Bool { self[key]?.isLarge ?? false }

    /// Takes a value that has been fetched.
    ///
    /// - Parameter isRepeated: the caller knows of another read of it.
    func offer(_ value: UnsafeRawBufferPointer, _ key: NearKey, validator: UInt64, isRepeated: Bool, now: Now) {
        let isRecent = self[key].map { fetchedUnits &- $0.position < windowUnits } ?? false
        fetchedUnits &+= UInt32(value.count / Self.unitBytes + 1)
        var fits = value.count <= valueBytesMax
        if isRepeated || isRecent, self.validator(of: key, now: now) != validator {
            fits = put(value, key, validator: validator, now: now)
        }
        self[key] = Fetch(
            hash: key.hash,
            position: fetchedUnits,
            isLarge: fits && value.count >= Validation.largeBytesMin
        )
    }

    /// Stores a value in any case. Returns whether it fits.
    func put(_ value: UnsafeRawBufferPointer, _ key: NearKey, validator: UInt64, now: Now) -> Bool {
        defer { statistics = shard.statistics }
        return shard.put(
            ItemView(key: key.bytes, value: value, version: 1, unique: validator, hash: key.hash),
            now: now
        )
    }

    /// The key has a large value with this validator now.
    func noteChange(of key: NearKey, to validator: UInt64, now: Now) {
        guard let known = self.validator(of: key, now: now), known != validator else { return }
        remove(key)
        self[key] = Fetch(hash: key.hash, position: fetchedUnits, isLarge: true)
    }

    func remove(_ key: NearKey) {
        shard.remove(hash: key.hash, key: key.bytes)
        statistics = shard.statistics
        if self[key] != nil { self[key] = nil }
    }

    private subscript(key: NearKey) -> Fetch? {
        get {
            fetches[key.place(among: fetches.count)].hash == key.hash ? fetches[key.place(among: fetches.count)] : nil
        }
        set { fetches[key.place(among: fetches.count)] = newValue ?? Fetch() }
    }
}

/// A key with a hash that falls into slice 0.
struct NearKey {
    let bytes: UnsafeRawBufferPointer
    let hash: UInt64

    @inline(__always)
    init(_ bytes: UnsafeRawBufferPointer) { self.init(bytes, hash: KeyHash.hash(bytes)) }

    @inline(__always)
    init(_ bytes: UnsafeRawBufferPointer, hash: UInt64) {
        (self.bytes, self.hash) = (bytes, hash & (.max &>> Slice.bits))
    }

    @inline(__always)
    func place(among count: Int) -> Int {
        Int(truncatingIfNeeded: ((hash & 0xffff_ffff) &* UInt64(truncatingIfNeeded: count)) &>> 32)
    }
}
