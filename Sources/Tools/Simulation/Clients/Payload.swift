import ClusterCore

/// The values that clients store. Every byte follows from the write, so a truncated, shifted or spliced value differs.
enum Payload {
    static let paddingBytesMax = 1_000_000
    /// A prime. So many successive writes have different paddings.
    private static let startCount = 65_521

    private static let letters: [UInt8] = {
        var random = Xoshiro256(seed: 1)
        let words = (0...((paddingBytesMax + startCount) / 8)).map { _ in
            (random.next() & 0x0f0f_0f0f_0f0f_0f0f) + 0x6161_6161_6161_6161
        }
        return words.withUnsafeBytes { Array($0) }
    }()

    /// `KEY#NUMBER`, and then so many letters.
    static func value(key: Int, write number: Int, paddingBytes: Int) -> String {
        let start = number * 7919 % startCount
        return "\(key)#\(number)" + String(decoding: letters[start..<(start + paddingBytes)], as: UTF8.self)
    }

    /// The padding that gives a value that size, if its start leaves room for any.
    static func paddingBytes(key: Int, write number: Int, valueBytes: Int) -> Int {
        max(0, valueBytes - value(key: key, write: number, paddingBytes: 0).utf8.count)
    }

    /// The write that a value claims to be from.
    static func writeNumber(of value: String) -> Int? {
        let digits = value.utf8.drop { $0 != UInt8(ascii: "#") }.dropFirst().prefix { $0 <= UInt8(ascii: "9") }
        return Int(Substring(digits))
    }
}
