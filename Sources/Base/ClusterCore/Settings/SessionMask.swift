/// Hides the session ids in key names. Whoever knows such an id can act as its user, without reading the cache.
package struct SessionMask: Sendable {
    /// Stands for the hidden part of a key.
    package static let mark = Array("...".utf8)
    /// The shortest words that count as ids: of letters and digits, and of hexadecimal digits and dashes, as a UUID.
    private static let (wordBytesMin, uuidBytesMin) = (20, 32)
    /// The same for a prefix, which has only the start of an id.
    private static let partBytesMin = 8
    /// How much of such a word stays, so that keys can be told apart.
    private static let keptBytes = 4

    /// Shortest first.
    private let prefixes: [[UInt8]]

    /// The standard prefixes always count, because `sessions.prefixes` may leave one out for other reasons than secrecy.
    package init(_ sessions: SessionPrefixes...) {
        let texts = (sessions + [.standard]).flatMap { $0.prefixes + $0.tenants.flatMap(\.sessions.prefixes) }
        prefixes = texts.map { Array($0.utf8) }.sorted { $0.count < $1.count }
    }

    /// Where the id begins: after the first session prefix at the key's start or after a colon. Nil if there is none.
    ///
    /// - Parameter key: as a client sends it.
    package func idStart(in key: UnsafeRawBufferPointer) -> Int? {
        for start in key.indices where start == 0 || key[start - 1] == UInt8(ascii: ":") {
            guard let prefix = prefixes.first(where: { key[start...].starts(with: $0) }) else { continue }
            return start + prefix.count < key.count ? start + prefix.count : nil
        }
        return nil
    }

    /// A key or prefix without what follows a session prefix, and without most of each word that looks like a random id.
    /// Some libraries use the bare id as the key.
    package func masked(_ name: String) -> String {
        var bytes = Array(name.utf8)
        if let start = bytes.withUnsafeBytes({ idStart(in: $0) }) { bytes = bytes[..<start] + Self.mark }
        Self.shortenWords(in: &bytes, bytesMin: Self.uuidBytesMin) { Self.isHexadecimal($0) || $0 == UInt8(ascii: "-") }
        Self.shortenWords(in: &bytes, bytesMin: Self.wordBytesMin, of: Self.isAlphanumeric)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Whether a prefix may have more than the first few characters of an id.
    package func mayBeginID(_ prefix: String) -> Bool {
        masked(prefix) != prefix
            || !Self.ids(in: Array(prefix.utf8), bytesMin: Self.partBytesMin, of: Self.isAlphanumeric).isEmpty
    }

    private static func shortenWords(in bytes: inout [UInt8], bytesMin: Int, of isPart: (UInt8) -> Bool) {
        for id in ids(in: bytes, bytesMin: bytesMin, of: isPart).reversed() {
            bytes.replaceSubrange(id.dropFirst(keptBytes), with: mark)
        }
    }

    /// The places of the long words that have both digits and letters.
    private static func ids(in bytes: [UInt8], bytesMin: Int, of isPart: (UInt8) -> Bool) -> [Range<Int>] {
        bytes.split { !isPart($0) }
            .filter { $0.count >= bytesMin && $0.contains(where: isDigit) && $0.contains(where: isLetter) }
            .map(\.indices)
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool { isDigit(byte) || isLetter(byte) }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

    private static func isLetter(_ byte: UInt8) -> Bool { (byte | 0x20) &- UInt8(ascii: "a") < 26 }

    private static func isHexadecimal(_ byte: UInt8) -> Bool { isDigit(byte) || (byte | 0x20) &- UInt8(ascii: "a") < 6 }
}
