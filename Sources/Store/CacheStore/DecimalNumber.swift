/// The text of the numbers that increment and decrement work on.
enum DecimalNumber {
    /// The longest text of a 64-bit number.
    static let digitsMax = 20

    /// Parses a number as memcached does: optional whitespace, an optional plus, digits, and then whitespace or the
    /// end. Nil for anything else, and above 2^64 - 1.
    static func parse(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
        var index = 0
        while index < bytes.count, isBlank(bytes[index]) { index &+= 1 }
        if index < bytes.count, bytes[index] == UInt8(ascii: "+") { index &+= 1 }
        let start = index
        var number: UInt64 = 0
        while index < bytes.count, !isBlank(bytes[index]) {
            let digit = bytes[index] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            let (product, productOverflows) = number.multipliedReportingOverflow(by: 10)
            let (sum, sumOverflows) = product.addingReportingOverflow(UInt64(digit))
            if productOverflows || sumOverflows { return nil }
            number = sum
            index &+= 1
        }
        return index > start ? number : nil
    }

    /// Writes a number to the front of `target`, which has room for `digitsMax` bytes; returns how many it took.
    static func write(_ number: UInt64, to target: UnsafeMutableRawBufferPointer) -> Int {
        var count = 1
        var rest = number
        while rest >= 10 {
            rest /= 10
            count &+= 1
        }
        rest = number
        var index = count
        while index > 0 {
            index &-= 1
            target[index] = UInt8(truncatingIfNeeded: rest % 10) &+ UInt8(ascii: "0")
            rest /= 10
        }
        return count
    }

    /// Whether C's `isspace` accepts the byte.
    private static func isBlank(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) }
}
