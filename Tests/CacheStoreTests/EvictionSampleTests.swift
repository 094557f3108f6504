import ClusterCore
import Testing

@testable import CacheStore

@Suite struct EvictionSampleTests {
    private static func sample(itemCount: Int = 1000) -> EvictionSample {
        var sample = EvictionSample()
        sample.fit(itemCount: itemCount, itemBytes: 1 << 30)
        return sample
    }

    /// Evicts a tenth of the memory from the small pool, under one other key. Returns the losses.
    private func evictMore(_ sample: inout EvictionSample) -> [EvictionSample.Miss] {
        var losses: [EvictionSample.Miss] = []
        for _ in 0..<100 {
            sample.noteEviction(1, isMain: false, share: 0.001)
            while let loss = sample.nextLoss() { losses.append(loss) }
        }
        return losses
    }

    @Test(arguments: [false, true])
    func `a miss counts once, with what its own pool has evicted since, and is a loss without a refill`(isMain: Bool) {
        var sample = Self.sample()
        sample.noteEviction(7, isMain: isMain, share: 0.001)
        #expect(evictMore(&sample).isEmpty)
        let misses = [7, 7, 8].compactMap { sample.noteMiss($0, awaitsRefill: true) }
        #expect(misses.map(\.isMain) == [isMain] && misses.allSatisfy { abs($0.distance - (isMain ? 0 : 0.1)) < 0.002 })
        #expect(evictMore(&sample).map(\.distance) == misses.map(\.distance))
        #expect(evictMore(&sample).isEmpty)
    }

    @Test(arguments: [false, true])
    func `a refilled miss is no loss, also if its hint comes after the refill`(isHintLate: Bool) {
        var sample = Self.sample()
        sample.noteEviction(7, isMain: false, share: 0.001)
        if isHintLate { sample.noteWrite(7) }
        let miss = sample.noteMiss(7, awaitsRefill: true)
        if !isHintLate { sample.noteWrite(7) }
        #expect(miss != nil && evictMore(&sample).isEmpty)
    }

    @Test func `a large shard samples as many keys as the table holds`() {
        let sample = Self.sample(itemCount: 400_000)
        let sampled = (0..<400_000 as Range<UInt64>).map(KeyHash.mix).filter(sample.isSampled)
        #expect(abs(sampled.count - 4096) < 300 && sampled.allSatisfy { $0 & 7 == 0 })
    }

    @Test func `a loss gives a pool a claim that ends about where LRU would be, and fades`() {
        var shares = PoolShares()
        shares.small = 0.5
        #expect(!shares.growsSmall(smallAge: 10, mainAge: 100))
        shares.noteLoss(.init(isMain: false, distance: 0.6), size: 0.01)
        #expect(!shares.growsSmall(smallAge: 10, mainAge: 100), "no share would have kept that item")
        shares.noteLoss(.init(isMain: false, distance: 0.1), size: 0.01)
        #expect(shares.growsSmall(smallAge: 10, mainAge: 10) && !shares.growsSmall(smallAge: 20, mainAge: 10))
        var both = shares
        both.noteLoss(.init(isMain: true, distance: 0.1), size: 0.01)
        #expect(both.growsSmall(smallAge: 10, mainAge: 11) && !both.growsSmall(smallAge: 11, mainAge: 10))
        for _ in 0..<1000 {
            shares.noteEviction(isMain: false, size: 0.01)
            shares.noteRead(size: 0.01)
        }
        #expect(!shares.growsSmall(smallAge: 10, mainAge: 100))
    }
}
