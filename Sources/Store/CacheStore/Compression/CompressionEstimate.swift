/// Estimates the gain of compression from a sample of values.
public enum CompressionEstimate {
    private static let shardBytes = 16 << 20
    /// Longer values are compressed in parts, as chunks are.
    private static let partBytes = 32 << 10

    /// The bytes that each value would take. They should be of one tenant, and a few hundred.
    ///
    /// - Parameter dictionaryShare: the probability that the tenant has a dictionary, which is below 1 at their limit.
    public static func storedBytes(of values: [[UInt8]], dictionaryShare: Double = 1) -> [Int] {
        let with = storedBytesWithDictionary(of: values)
        guard dictionaryShare < 1 else { return with }
        var compressor = Compressor(shardBytes: shardBytes, plainBytesMax: partBytes)
        return zip(values, with).map { value, bytes in
            let without = storedBytes(of: value, isSampled: false, &compressor)
            return without - Int(dictionaryShare * Double(without - bytes))
        }
    }

    private static func storedBytesWithDictionary(of values: [[UInt8]]) -> [Int] {
        var result = values.map(\.count)
        // Each half is measured with a dictionary of the other, since a value that is in the dictionary nearly vanishes.
        for half in 0..<2 {
            var compressor = Compressor(shardBytes: shardBytes, plainBytesMax: partBytes)
            for index in stride(from: 1 - half, to: values.count, by: 2) {
                _ = storedBytes(of: values[index], isSampled: true, &compressor)
            }
            for index in stride(from: half, to: values.count, by: 2) {
                result[index] = storedBytes(of: values[index], isSampled: false, &compressor)
            }
        }
        return result
    }

    private static func storedBytes(of value: [UInt8], isSampled: Bool, _ compressor: inout Compressor) -> Int {
        value.withUnsafeBytes { bytes in
            stride(from: 0, to: bytes.count, by: partBytes).reduce(0) { sum, start in
                let part = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(partBytes))
                let block = compressor.compress(part, tenant: 0, version: isSampled ? 1 : 0, bytesMax: part.count)
                return sum + (block?.bytes.count ?? part.count)
            }
        }
    }
}
