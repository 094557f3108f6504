/// Finds the prefix by which reports group a key.
///
/// A configured separator simply ends the prefix. With the default, a colon, the keys of common frameworks are recognized too.
package struct PrefixRule: Sendable {
    private typealias Bytes = Swift.Slice<UnsafeRawBufferPointer>

    /// No prefix is longer.
    static let bytesMax = 64
    private static let subprefixesMax = 3
    private static let colon = UInt8(ascii: ":")
    private static let slash = UInt8(ascii: "/")

    private let separator: UInt8

    package init(separator: UInt8) {
        self.separator = separator
    }

    /// The prefix without its separator; nil if the key has none.
    ///
    /// - Parameter key: as the client sends it.
    func prefix(of key: UnsafeRawBufferPointer) -> [UInt8]? {
        let head = key.prefix(Self.bytesMax + 1)
        guard separator == Self.colon else { return head.firstIndex(of: separator).map { Array(key[..<$0]) } }
        let end = Self.namespaceEnd(head).flatMap { Self.nameEnd(head[$0...]) } ?? Self.nameEnd(head)
        return end.map { Array(key[..<$0]) }
    }

    /// The key's prefix extended by each of the next names, shortest first. They end before the first id.
    func subprefixes(of key: UnsafeRawBufferPointer, after prefix: [UInt8]) -> [[UInt8]] {
        let (head, isDefault) = (key.prefix(Self.bytesMax + 1), separator == Self.colon)
        var (found, end) = ([[UInt8]](), prefix.count)
        while found.count < Self.subprefixesMax, head[end] == separator || (isDefault && head[end] == Self.slash) {
            let rest = head[(end + 1)...]
            guard let next = isDefault ? Self.nameEnd(rest) : rest.firstIndex(of: separator), !Self.isID(rest[..<next])
            else { break }
            found.append(Array(key[..<next]))
            end = next
        }
        return found
    }

    /// Whether a name has a word with a digit, other than a version.
    private static func isID(_ name: Bytes) -> Bool {
        name.split(whereSeparator: isPunctuation).contains { word in
            word.contains(where: isDigit) && !(word.first == UInt8(ascii: "v") && word.dropFirst().allSatisfy(isDigit))
        }
    }

    /// Skips Django's `:VERSION:` and `NAME:1:`, and Rails' `views/` and `NAME:views/`.
    private static func namespaceEnd(_ key: Bytes) -> Int? {
        func skip(_ text: String, at start: Int) -> Int? {
            key[start...].starts(with: text.utf8) ? start + text.utf8.count : nil
        }
        if let end = skip("views/", at: 0) { return end }
        guard let first = key.firstIndex(of: colon) else { return nil }
        if first == 0 { return key[1...].firstIndex(of: colon).map { $0 + 1 } }
        return skip(":1:", at: first) ?? skip(":views/", at: first)
    }

    /// A name ends at a colon. Without one it ends before an id, at a slash, or before the last word.
    private static func nameEnd(_ key: Bytes) -> Int? {
        let stop = key.dropFirst().firstIndex { $0 == colon || $0 == slash }
        if let stop, key[stop] == colon { return stop }
        var (rest, end) = (key[..<(stop ?? key.endIndex)], nil as Int?)
        while true {
            let word = rest.drop(while: isPunctuation).prefix { !isPunctuation($0) }
            if let digit = word.firstIndex(where: isDigit) {
                let (letters, isNumbered) = (word[..<digit], word[digit...].allSatisfy(isDigit))
                let isVersion = isNumbered && letters.elementsEqual("v".utf8)
                // `user7` has a name, and `ab12` is an id.
                if !isVersion { return end ?? (isNumbered && !letters.allSatisfy(isHexLetter) ? digit : nil) }
            }
            if word.endIndex == rest.endIndex { return stop ?? end }
            (rest, end) = (rest[word.endIndex...], word.endIndex)
        }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

    private static func isHexLetter(_ byte: UInt8) -> Bool { (byte | 0x20) &- UInt8(ascii: "a") < 6 }

    private static func isPunctuation(_ byte: UInt8) -> Bool {
        byte < 0x80 && !isDigit(byte) && (byte | 0x20) &- UInt8(ascii: "a") >= 26
    }
}
