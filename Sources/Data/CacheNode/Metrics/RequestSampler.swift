import ClusterCore

/// A sample of the requests of a worker's clients, from which `Traffic` finds hot keys and prefixes on another thread.
///
/// A fixed share would cost a busy worker too much and tell too little of a quiet one. So there is room for a fixed number:
/// when that is full, every second sample goes, and requests are looked at half as often. A request costs a decrement, and
/// a second costs the same whatever the load.
struct RequestSampler: ~Copyable {
    static let samplesMax = 512
    /// One of so many requests is looked at, at most.
    static let distanceMin: UInt64 = 8

    private let samples = UnsafeMutablePointer<RequestSamples.Sample>.allocate(capacity: samplesMax)
    private let keys = UnsafeMutableRawPointer.allocate(byteCount: samplesMax * StoredKey.bytesMax, alignment: 8)
    private var count = 0
    private var distance = distanceMin
    private var left = distanceMin
    private var random: Xoshiro256

    init(seed: UInt64) {
        random = Xoshiro256(seed: seed)
    }

    deinit {
        samples.deallocate()
        keys.deallocate()
    }

    /// Counts a request; true where it is to be noted, as soon as its outcome is known.
    @inline(__always)
    mutating func isDue() -> Bool {
        left &-= 1
        if left != 0 { return false }
        draw()
        return true
    }

    /// The distance varies around its mean, or a client with a rhythm could hide.
    @inline(never)
    private mutating func draw() { left = 1 + random.next() % (2 * distance - 1) }

    mutating func note(_ key: UnsafeRawBufferPointer, _ outcome: RequestSamples.Outcome, valueBytes: Int) {
        let kept = UnsafeRawBufferPointer(rebasing: key.prefix(StoredKey.bytesMax))
        samples[count] = .init(outcome: outcome, keyBytes: UInt8(kept.count), valueBytes: UInt32(clamping: valueBytes))
        self.key(count).copyMemory(from: kept)
        count += 1
        guard count == Self.samplesMax else { return }
        count /= 2
        distance *= 2
        for index in 1..<count {
            samples[index] = samples[2 * index]
            self.key(index).copyMemory(from: UnsafeRawBufferPointer(self.key(2 * index)))
        }
    }

    private func key(_ index: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: keys + index * StoredKey.bytesMax, count: Int(samples[index].keyBytes))
    }

    /// What was noted since the last call. Goes on at a distance at which the same load fills three quarters of the room.
    mutating func drain(now: Instant) -> RequestSamples {
        var bytes: [UInt8] = []
        for index in 0..<count { bytes.append(contentsOf: key(index)) }
        let noted = Array(UnsafeBufferPointer(start: samples, count: count))
        let drained = RequestSamples(at: now, weight: distance, samples: noted, keys: bytes)
        distance = max(Self.distanceMin, distance * UInt64(count) / UInt64(Self.samplesMax * 3 / 4))
        count = 0
        if left >= 2 * distance { draw() }
        return drained
    }
}

/// What a worker has sampled in about a second.
package struct RequestSamples: Sendable {
    enum Outcome: UInt8 {
        case hit
        case miss
        case write
    }

    struct Sample {
        var outcome: Outcome
        var keyBytes: UInt8
        var valueBytes: UInt32
    }

    /// When that second ended.
    var at: Instant
    /// For how many requests each sample stands.
    var weight: UInt64
    var samples: [Sample]
    /// As nodes know them (`StoredKey`), one behind the other.
    var keys: [UInt8]
}
