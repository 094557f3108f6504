import ClusterCore

/// The order of the writes that a primary has refused because its disk is behind.
///
/// Their coordinators repeat them every few milliseconds. Without an order, new writes could take the room each time, until
/// a refused one times out. The queue holds only the keys' hashes: a write that the primary kept could run after its own retry.
struct AdmissionQueue {
    private struct Place {
        let hash: UInt64
        let bytes: Int
        var refusedAt: Instant
    }

    /// Further writes count as the last in the queue.
    static let countMax = 256
    /// A write that is not repeated within this time loses its place.
    static let keptMilliseconds: UInt64 = 20

    /// Oldest first.
    private var places: [Place] = []

    /// Whether a write may run, because the writes before it leave some of the room. Otherwise it gets or keeps a place.
    mutating func admits(_ hash: UInt64, bytes: Int, roomBytes: Int, now: Instant) -> Bool {
        if places.isEmpty, roomBytes > 0 { return true }
        places.removeAll { now.milliseconds(since: $0.refusedAt) >= Self.keptMilliseconds }
        let index = places.firstIndex { $0.hash == hash }
        if places[..<(index ?? places.count)].reduce(0, { $0 + $1.bytes }) < roomBytes {
            if let index { places.remove(at: index) }
            return true
        }
        if let index {
            places[index].refusedAt = now
        } else if places.count < Self.countMax {
            places.append(Place(hash: hash, bytes: bytes, refusedAt: now))
        }
        return false
    }
}
