import ClusterCore
import Testing

@testable import CacheNode

@Suite struct RecentReadsTests {
    @Test func `each slice gets its part of the latest hints, also after the buffer has wrapped`() {
        let slices = 4..<7
        var reads = RecentReads(slices: slices)
        var all: [UInt64] = []
        for number in 0..<100 as Range<UInt64> {
            let kept = all.suffix(RecentReads.nodeCountMax * slices.count / Slice.count).reversed()
            for slice in slices {
                let hashes = reads.hashes(of: slice)
                #expect(hashes == kept.filter { Slice.index(of: $0) == slice })
            }
            let slice = number == 0 ? 6 : 4 + number % 3 % 2
            all.append(slice << Slice.placeBits | number)
            reads.note(all[all.count - 1])
        }
    }
}
