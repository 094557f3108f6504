import ClusterCore
import Testing

@Suite struct ClusterSettingsTests {
    private func decoded(_ buffer: borrowing ByteBuffer) -> ClusterSettings? {
        buffer.array().withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? ClusterSettings(&reader)
        }
    }

    @Test(arguments: [600, 10_000] as [UInt64])
    func `settings are read as they were written`(delay: UInt64) {
        let settings = ClusterSettings(replicas: 2, partition: .safe, fenceDelayMilliseconds: delay)
        var buffer = ByteBuffer()
        settings.append(to: &buffer)
        let read = decoded(buffer)
        #expect(read == settings)
    }

    @Test(arguments: [0, 599, 10_001] as [UInt16])
    func `a fence delay out of range is malformed`(delay: UInt16) {
        var buffer = ByteBuffer()
        for field in [1, 0] as [UInt8] { buffer.append(field) }
        buffer.appendInteger(delay)
        let read = decoded(buffer)
        #expect(read == nil)
    }
}
