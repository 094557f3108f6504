import ClusterCore
import Glibc
import TestSupport
import Testing

@testable import CacheStore

/// A store whose memory turns over in less than a second, so that the second of a read says little.
@Suite struct FastTurnoverTests {
    private final class Rig {
        static let capacity = 6800

        private let store = TestStore(StoreConfiguration(memoryBytes: 8 << 20), shards: 1)
        private let value = [UInt8](repeating: 1, count: 1000)
        private let speed: Double
        private var random: Xoshiro256
        /// The fraction of a millisecond that the store's clock lags.
        private var lag = 0.0

        init(seed: UInt64, speed: Double = 1) {
            (random, self.speed) = (Xoshiro256(seed: seed), speed)
            store.time += 270 * seed
        }

        private func pass(milliseconds: Int) {
            let (whole, fraction) = modf(lag + Double(milliseconds) / speed)
            (store.time, lag) = (store.time + UInt64(whole), fraction)
        }

        /// Zipf's distribution, for an exponent below 1.
        func draw(_ count: Int, among keys: Int, exponent: Double) -> [Int] {
            (0..<count).map { _ in Int(Double(keys) * pow(Double.random(in: 0..<1, using: &random), 1 / (1 - exponent)))
            }
        }

        /// A key begins with its hash, and sessions, which have negative numbers, differ from rows by their TTL.
        private func withKey<Result>(_ number: Int, _ body: (UInt64, UnsafeRawBufferPointer) -> Result) -> Result {
            let hash = TestStore.hash(abs(number), in: [1])
            return withUnsafeBytes(of: hash) { body(hash, $0) }
        }

        /// Reads 150 keys in a millisecond, at speed 1.
        func missing(_ numbers: [Int]) -> [Int] {
            pass(milliseconds: numbers.count / 150)
            return numbers.filter { number in
                withKey(number) { store.shards[0].find(hash: $0, key: $1, now: store.now) == nil }
            }
        }

        /// Returns the number of keys that it has written.
        func refill(_ numbers: [Int]) -> Int {
            let missed = Set(missing(numbers)).sorted()
            write(missed)
            return missed.count
        }

        func write(_ numbers: [Int]) {
            for number in numbers {
                withKey(number) { hash, key in
                    value.withUnsafeBytes {
                        let expiry = number < 0 ? store.now.unixSeconds + 86_400 : 0
                        let operation = Operation(.set, hash: hash, key: key, value: $0, expiry: expiry)
                        _ = store.shards[0].apply(operation, version: store.nextVersion(), now: store.now)
                    }
                }
            }
            pass(milliseconds: 10 + numbers.count / 50)
            // A tick advances the clock by itself.
            store.time -= 10
            store.tick()
        }

        func pause(milliseconds: Int) {
            for _ in 0..<(milliseconds / 10) { store.tick() }
        }
    }

    @Test(.slow, arguments: 1...3 as ClosedRange<UInt64>, [1.0, 12])
    func `the hot items of earlier releases make room`(seed: UInt64, speed: Double) {
        let rig = Rig(seed: seed, speed: speed)
        let misses = (1...4).map { release in
            (0..<80).reduce(0) { sum, _ in
                sum + rig.refill(rig.draw(500, among: Rig.capacity * 3 / 4, exponent: 0.7).map { release << 24 + $0 })
            }
        }
        #expect((misses[2] + misses[3]) * 10 < 2 * misses[0] * 11, "\(misses)")
    }

    /// The misses become fewer as the store fills, so each session waits longer than any before it.
    @Test(.slow, arguments: 1...3 as ClosedRange<UInt64>)
    func `sessions beside busy rows live until their first read`(seed: UInt64) {
        let rig = Rig(seed: seed)
        var (written, lost, asked) = (0, 0, 0)
        var waiting: ArraySlice<(written: Int, numbers: [Int])> = []
        while written < 4 * Rig.capacity {
            let sessions = (0..<20).map { -(1 << 24 + 20 * written + $0) }
            written += rig.refill(rig.draw(1000, among: 6 * Rig.capacity, exponent: 0.8) + sessions)
            waiting.append((written, sessions))
            while let first = waiting.first, (written - first.written) * 10 > 3 * Rig.capacity {
                lost += rig.missing(waiting.removeFirst().numbers).count
                if written > Rig.capacity { asked += 20 }
            }
        }
        #expect(lost * 50 < asked, "\(lost) of \(asked)")
    }

    /// The flood is read again but never refilled, so it is worth much. After a pause, the keys in use seem abandoned.
    @Test(.slow, arguments: 1...3 as ClosedRange<UInt64>, [0, 700, 5000])
    func `keys in use survive a flood, also after a pause of all clients`(seed: UInt64, pause: Int) {
        let rig = Rig(seed: seed)
        let (used, abandoned) = ((0..<20).map { Int(seed) << 8 + $0 }, (20..<40).map { Int(seed) << 8 + $0 })
        func flood(_ lap: Int) -> [Int] { (0..<200).map { -(1 << 24 + 200 * lap + $0) } }
        for _ in 0..<4 { _ = rig.refill(used + abandoned) }
        for lap in 0..<300 {
            rig.pause(milliseconds: lap % 23 == 22 ? 40 + pause : 40)
            rig.write(flood(lap))
            _ = rig.missing([0, 3, 10, 30, 60].flatMap { flood(lap - $0) })
            _ = rig.missing(used + used + used)
        }
        #expect(rig.missing(used) == [] && rig.missing(abandoned) == abandoned)
    }
}
