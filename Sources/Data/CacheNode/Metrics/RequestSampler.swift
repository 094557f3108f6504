import ClusterCore

/// A sample of the requests of a worker's clients, from which `Traffic` finds hot keys and prefixes on another thread.
///
/// A fixed rate would cost a busy worker too much and give too few samples on a quiet one. So the buffer has a fixed
/// size: when it is full, every second sample is dropped and the rate is halved. A request costs one decrement, and the
/// cost of sampling per second does not depend on the load.
struct RequestSampler: ~Copyable {
    static let samplesMax = 512
    /// At most one in this many requests is sampled, on average.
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

    /// Counts a request. Returns true if it is to be recorded once its outcome is known.
    @inline(__always)
    mutating func isDue() -> Bool {
        left &-= 1
        if left != 0 { return false }
        draw()
        return true
    }

    /// The interval is random around its mean, so that a periodic request pattern is not missed.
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

    /// Counts that many requests with one key and outcome, and records those that are due.
    mutating func add(
        _ requests: UInt64,
        of key: UnsafeRawBufferPointer,
        _ outcome: RequestSamples.Outcome,
        valueBytes: Int
    ) {
        var rest = requests
        while rest >= left {
            rest -= left
            note(key, outcome, valueBytes: valueBytes)
            draw()
        }
        left -= rest
    }

    private func key(_ index: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: keys + index * StoredKey.bytesMax, count: Int(samples[index].keyBytes))
    }

    /// Takes the samples since the last call, and sets the rate so that the same load fills 3/4 of the buffer.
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
    /// The keys in their stored form (`StoredKey`), concatenated.
    var keys: [UInt8]
}
