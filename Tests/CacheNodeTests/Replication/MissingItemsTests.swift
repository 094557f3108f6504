import ClusterCore
import Testing

@testable import CacheNode

@Suite struct MissingItemsTests {
    @Test func `the list is bounded, and a slice that the node no longer owns frees its room`() {
        var missing = MissingItems()
        let other: UInt64 = 1 << Slice.placeBits
        let added = ([other] + (0..<10_000)).count { missing.add($0) }
        #expect(added == MissingItems.countMax)
        missing.keepSlices { $0 == 1 }
        let hasRoom = missing.add(other + 1)
        #expect(hasRoom)
        #expect(missing.take(1) == [other, other + 1])
        #expect(missing.isEmpty)
    }
}
