/// Avoids most attempts to compress values of a size that has not shrunk lately.
struct CompressionBackoff {
    /// After this many failures in a row, only one in this many values of about that size is tried.
    private static let failuresMax = 32

    /// Consecutive failures to compress, indexed by the bit length of the value's size.
    private var failures = [Int](repeating: 0, count: Int.bitWidth + 1)

    /// Whether most values of that size are left alone.
    func isActive(plainBytes: Int) -> Bool { failures[plainBytes.leadingZeroBitCount] > Self.failuresMax }

    /// Whether a value is left alone. That counts as a failure.
    mutating func skips(plainBytes: Int) -> Bool {
        let size = plainBytes.leadingZeroBitCount
        guard isActive(plainBytes: plainBytes), !failures[size].isMultiple(of: Self.failuresMax) else { return false }
        failures[size] += 1
        return true
    }

    mutating func noteAttempt(plainBytes: Int, hasShrunk: Bool) {
        let size = plainBytes.leadingZeroBitCount
        failures[size] = hasShrunk ? 0 : failures[size] + 1
    }
}
