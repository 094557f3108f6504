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
        private var random: Xoshiro256

        init(seed: UInt64) {
            random = Xoshiro256(seed: seed)
            store.time += 270 * seed
        }

        /// Zipf's distribution, for an exponent below 1.
        func draw(_ count: Int, among keys: Int, exponent: Double) -> [Int] {
            (0..<count).map { _ in Int(Double(keys) * pow(Double.random(in: 0..<1, using: &random), 1 / (1 - exponent)))
            }
        }

        /// Reads 150 keys in a millisecond.
        func missing(_ numbers: [Int]) -> [Int] {
            store.time += UInt64(numbers.count / 150)
            return numbers.filter { number in
                let hash = TestStore.hash(number, in: [1])
                return withUnsafeBytes(of: hash) { store.shards[0].find(hash: hash, key: $0, now: store.now) == nil }
            }
        }

        /// Returns the number of keys that it has written.
        func refill(_ numbers: [Int]) -> Int {
            let missed = Set(missing(numbers)).sorted()
            for number in missed { store.set(TestStore.hash(number, in: [1]), value) }
            store.time += UInt64(missed.count / 50)
            store.tick()
            return missed.count
        }
    }

    @Test(.slow, arguments: 1...3 as ClosedRange<UInt64>)
    func `the hot items of earlier releases make room`(seed: UInt64) {
        let rig = Rig(seed: seed)
        let misses = (1...4).map { release in
            (0..<80).reduce(0) { sum, _ in
                sum + rig.refill(rig.draw(500, among: Rig.capacity * 3 / 4, exponent: 0.7).map { release << 24 + $0 })
            }
        }
        #expect((misses[2] + misses[3]) * 10 < 2 * misses[0] * 11, "\(misses)")
    }
}
