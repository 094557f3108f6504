package import ClusterCore

// The cluster keys that a node has.
//
// The problem: a key that has leaked, or that a former team member knows, must be rotated while the cluster runs. The
// nodes cannot all switch at once, so two keys coexist for a while, and a node that is down during that time must be
// able to rejoin.
//
// The approach: three steps, each of which reaches all nodes before the next. *Install* a key: every node can decrypt
// with it. *Use* it: every node encrypts with it. *Remove* the old one. Keyrings merge in any order (the union of the
// keys, removals override keys, the highest stamp selects the active key). So nodes exchange whole keyrings and
// converge, even if operators make changes on both sides of a partition.

/// The keys of a node: which it decrypts with, and the one that it encrypts with.
package struct KeyRing: Hashable, Sendable {
    /// The most keys at a time; more are not installed.
    package static let keysMax = 8
    /// The most removals that are remembered; beyond it the one with the lowest stamp goes.
    package static let removalsMax = 64

    /// By id. Never empty, at most `keysMax`.
    package private(set) var keys: [ClusterKey]
    /// The key that encrypts. It is one of `keys`.
    package private(set) var active: ClusterKeyID
    /// The keyring's logical time at which the active key was chosen.
    private(set) var activeStamp: UInt64
    /// Keys that were removed, by id. None of them is in `keys`.
    private(set) var removals: [Removal]

    /// The record that a key is no longer trusted.
    struct Removal: Hashable, Sendable {
        var id: ClusterKeyID
        /// The keyring's logical time of the removal.
        var stamp: UInt64
    }

    /// A ring with one key.
    package init(_ key: ClusterKey) {
        keys = [key]
        active = key.id
        activeStamp = 0
        removals = []
    }

    package subscript(id: ClusterKeyID) -> ClusterKey? { keys.first { $0.id == id } }

    /// The key that encrypts.
    package var activeKey: ClusterKey {
        guard let key = self[active] else { preconditionFailure("the primary key is not in the ring") }
        return key
    }

    /// The names of the keys, the one that encrypts first, the others by id.
    package var ids: [ClusterKeyID] { [active] + keys.map(\.id).filter { $0 != active } }

    /// Whether that key was here once and was removed.
    package func wasRemoved(_ id: ClusterKeyID) -> Bool { removals.contains { $0.id == id } }

    // MARK: - What an operator does

    /// Adds a key to decrypt with. Installing a key that is there changes nothing.
    package mutating func install(_ key: ClusterKey) throws(KeyRingError) {
        if self[key.id] != nil { return }
        guard !wasRemoved(key.id) else { throw .wasRemoved(key.id) }
        guard keys.count < Self.keysMax else { throw .isFull }
        keys.append(key)
        keys.sort { $0.id < $1.id }
    }

    /// Encrypts with that key from now on.
    package mutating func use(_ id: ClusterKeyID) throws(KeyRingError) {
        guard self[id] != nil else { throw .isUnknown(id) }
        guard active != id else { return }
        activeStamp = nextStamp
        active = id
    }

    /// Removes a key, so that it is no longer accepted.
    package mutating func remove(_ id: ClusterKeyID) throws(KeyRingError) {
        guard self[id] != nil else { throw .isUnknown(id) }
        guard id != active else { throw .isActive(id) }
        removals.append(Removal(id: id, stamp: nextStamp))
        normalize()
    }

    private var nextStamp: UInt64 {
        removals.reduce(activeStamp) { max($0, $1.stamp) } + 1
    }

    // MARK: - Merging

    /// Merges another keyring. Commutative, associative and idempotent as long as no limit is reached.
    package mutating func merge(_ other: KeyRing) {
        if (other.activeStamp, other.active) > (activeStamp, active) {
            activeStamp = other.activeStamp
            active = other.active
        }
        for key in other.keys where self[key.id] == nil { keys.append(key) }
        for removal in other.removals {
            if let index = removals.firstIndex(where: { $0.id == removal.id }) {
                removals[index].stamp = max(removals[index].stamp, removal.stamp)
            } else {
                removals.append(removal)
            }
        }
        normalize()
    }

    /// A key that one side removed while the other activated it is kept, or the sides could not communicate again.
    private mutating func normalize() {
        removals.removeAll { $0.id == active }
        removals.sort { ($0.stamp, $0.id) > ($1.stamp, $1.id) }
        if removals.count > Self.removalsMax { removals.removeLast(removals.count - Self.removalsMax) }
        removals.sort { $0.id < $1.id }
        keys.removeAll { key in removals.contains { $0.id == key.id } }
        keys.sort { $0.id < $1.id }
        while keys.count > Self.keysMax, let index = keys.lastIndex(where: { $0.id != active }) {
            keys.remove(at: index)
        }
    }
}

/// Why a change of the key ring is refused.
package enum KeyRingError: Error, Hashable {
    case isUnknown(ClusterKeyID)
    case isActive(ClusterKeyID)
    case wasRemoved(ClusterKeyID)
    case isFull
}

extension KeyRingError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .isUnknown(let id): "key \(id) is not in the keyring"
        case .isActive(let id): "key \(id) is in use: switch to another key with 'henge keyring use' first"
        case .wasRemoved(let id): "key \(id) was removed and cannot be installed again: generate a new key"
        case .isFull: "the keyring is full (\(KeyRing.keysMax) keys): remove a key first"
        }
    }
}

// MARK: - Bytes

extension KeyRing {
    /// The format of `encoded`, which is its first byte.
    package static let version: UInt8 = 1
    /// The most bytes of `encoded`.
    package static let encodedBytesMax = 1 + 4 + 8 + 1 + keysMax * ClusterKey.bytes + 1 + removalsMax * 12

    /// For the disk and for members: version, active key, stamp, keys, removals. It holds the secrets.
    package var encoded: [UInt8] {
        var buffer = ByteBuffer(capacity: 256)
        buffer.append(Self.version)
        buffer.appendInteger(active.value)
        buffer.appendInteger(activeStamp)
        buffer.append(UInt8(keys.count))
        for key in keys { buffer.append(key.material) }
        buffer.append(UInt8(removals.count))
        for removal in removals {
            buffer.appendInteger(removal.id.value)
            buffer.appendInteger(removal.stamp)
        }
        return buffer.array()
    }

    /// Reads what `encoded` wrote.
    package init(encoded bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.integer(UInt8.self) == Self.version else { throw MalformedBytes() }
        active = ClusterKeyID(try reader.integer())
        activeStamp = try reader.integer()
        keys = []
        let count = Int(try reader.integer(UInt8.self))
        guard (1...Self.keysMax).contains(count) else { throw MalformedBytes() }
        for _ in 0..<count {
            guard let key = ClusterKey(material: Array(try reader.bytes(ClusterKey.bytes))) else {
                throw MalformedBytes()
            }
            keys.append(key)
        }
        removals = []
        let removed = Int(try reader.integer(UInt8.self))
        guard removed <= Self.removalsMax else { throw MalformedBytes() }
        for _ in 0..<removed {
            removals.append(Removal(id: ClusterKeyID(try reader.integer()), stamp: try reader.integer()))
        }
        let ids = Set(keys.map(\.id))
        guard reader.remaining == 0, ids.count == keys.count, ids.contains(active),
            Set(removals.map(\.id)).count == removals.count, removals.allSatisfy({ !ids.contains($0.id) }),
            // Stamps count changes, so one that is close to overflowing cannot be genuine.
            removals.allSatisfy({ $0.stamp < 1 << 62 }), activeStamp < 1 << 62
        else { throw MalformedBytes() }
        normalize()
    }
}
