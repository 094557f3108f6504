import CacheStore
import Testing

@testable import ClusterControl

@Suite struct CompressionSettingTests {
    @Test func `auto needs replicas and a peer`() {
        let auto = CompressionSetting(.whenFull, isAutomatic: true)
        #expect(auto.mode(replicas: 1, hasPeer: true) == .whenFull)
        #expect(auto.mode(replicas: 0, hasPeer: true) == .off)
        #expect(auto.mode(replicas: 1, hasPeer: false) == .off)
    }

    @Test func `lz4 needs neither`() {
        #expect(CompressionSetting(.whenFull).mode(replicas: 0, hasPeer: false) == .whenFull)
    }

    @Test func `off stays off`() {
        #expect(CompressionSetting.off.mode(replicas: 1, hasPeer: true) == .off)
    }
}
