import CacheStore
import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct CompressionSettingTests {
    @Test func `auto needs cluster version 5 and replicas, and never warns`() {
        let auto = CompressionSetting(.whenFull, isAutomatic: true)
        #expect(auto.mode(at: .fifth, replicas: 1, hasPeer: true) == .whenFull)
        #expect(auto.mode(at: .fourth, replicas: 1, hasPeer: true) == .off)
        #expect(auto.mode(at: .fifth, replicas: 0, hasPeer: true) == .off)
        #expect(auto.mode(at: .fifth, replicas: 1, hasPeer: false) == .off)
        #expect(auto.warning(at: .third) == nil && auto.warning(at: .fourth) == nil)
    }

    @Test func `lz4 needs only cluster version 4, and says so`() {
        let lz4 = CompressionSetting(.whenFull)
        #expect(lz4.mode(at: .fourth, replicas: 0, hasPeer: false) == .whenFull && lz4.warning(at: .fourth) == nil)
        #expect(lz4.mode(at: .third, replicas: 1, hasPeer: true) == .off && lz4.warning(at: .third) != nil)
    }

    @Test func `off stays off`() {
        #expect(CompressionSetting.off.mode(at: .fifth, replicas: 1, hasPeer: true) == .off)
        #expect(CompressionSetting.off.warning(at: .third) == nil)
    }
}
