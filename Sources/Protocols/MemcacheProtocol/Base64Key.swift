public import ClusterCore

/// Keys in base64, with padding (RFC 4648, section 4): how meta requests and answers carry what would break a line.
public enum Base64Key {
    /// Whether a key holds one of the two bytes that no text request can have in a key. Binary clients store such keys.
    @inlinable
    public static func breaksLine(_ key: UnsafeRawBufferPointer) -> Bool {
        for byte in key where byte == 0x20 || byte == 0x0a { return true }
        return false
    }

    /// How long the key is that `text` stands for, in bytes; nil where it is not base64, or empty.
    public static func decodedCount(_ text: UnsafeRawBufferPointer) -> Int? {
        guard text.count >= 4, text.count & 3 == 0 else { return nil }
        let last = text.count &- 1
        let paddingCount = text[last] == padding ? (text[last &- 1] == padding ? 2 : 1) : 0
        for byte in text[..<(text.count &- paddingCount)] where value(byte) == invalid { return nil }
        return text.count / 4 * 3 &- paddingCount
    }

    /// Writes the key that `text` stands for to the front of `key`, and returns how long it is, in bytes; nil where
    /// `text` is not base64, or empty. A key in a request takes up to 187 bytes.
    public static func decode(_ text: UnsafeRawBufferPointer, into key: UnsafeMutableRawBufferPointer) -> Int? {
        guard let count = decodedCount(text) else { return nil }
        precondition(key.count >= count, "\(key.count) bytes of room for a key of \(count)")
        var bits: UInt32 = 0
        var written = 0
        for index in text.indices where written < count {
            bits = bits &<< 6 | UInt32(value(text[index]) & 63)
            // The first of four digits completes no byte.
            if index & 3 == 0 { continue }
            key[written] = UInt8(truncatingIfNeeded: bits &>> (6 &- 2 &* UInt32(index & 3)))
            written &+= 1
        }
        return count
    }

    /// Appends the base64 of `bytes`.
    public static func encode(_ bytes: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
        var index = 0
        while index < bytes.count {
            let count = min(3, bytes.count - index)
            var group: UInt32 = 0
            for position in 0..<3 {
                group = (group << 8) | (position < count ? UInt32(bytes[index + position]) : 0)
            }
            for position in 0..<4 {
                buffer.append(position <= count ? digit(UInt8((group >> UInt32(18 - 6 * position)) & 63)) : padding)
            }
            index += 3
        }
    }

    private static var padding: UInt8 { UInt8(ascii: "=") }
    private static var invalid: UInt8 { 255 }

    private static func digit(_ value: UInt8) -> UInt8 {
        switch value {
        case 0..<26: UInt8(ascii: "A") + value
        case 26..<52: UInt8(ascii: "a") + value - 26
        case 52..<62: UInt8(ascii: "0") + value - 52
        case 62: UInt8(ascii: "+")
        default: UInt8(ascii: "/")
        }
    }

    private static func value(_ digit: UInt8) -> UInt8 {
        switch digit {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): digit - UInt8(ascii: "A")
        case UInt8(ascii: "a")...UInt8(ascii: "z"): digit - UInt8(ascii: "a") + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0") + 52
        case UInt8(ascii: "+"): 62
        case UInt8(ascii: "/"): 63
        default: invalid
        }
    }
}
