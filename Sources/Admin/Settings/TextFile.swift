/// Text files as editors save them.
package enum TextFile {
    /// The text without a byte order mark, and with `\n` as its line ending. UTF-16 needs its byte order mark.
    ///
    /// - Parameter name: for the error.
    package static func decode(_ bytes: [UInt8], name: String) throws(SettingsError) -> String {
        let text: String?
        if bytes.starts(with: [0xff, 0xfe]) || bytes.starts(with: [0xfe, 0xff]) {
            let high = bytes[0] == 0xff ? 1 : 0
            let units = stride(from: 2, to: bytes.count - 1, by: 2).map {
                UInt16(bytes[$0 + high]) << 8 | UInt16(bytes[$0 + 1 - high])
            }
            text = bytes.count.isMultiple(of: 2) ? String(validating: units, as: UTF16.self) : nil
        } else {
            text = String(validating: bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0), as: UTF8.self)
        }
        guard let text else {
            let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            let line = (lines.firstIndex { String(validating: $0, as: UTF8.self) == nil } ?? 0) + 1
            throw SettingsError("\(name) is not valid UTF-8 in line \(line): save it as UTF-8")
        }
        return text.utf8.contains(UInt8(ascii: "\r")) ? String(text.map { $0 == "\r\n" ? "\n" : $0 }) : text
    }

    /// The words of each line, up to one that starts with `#`.
    static func words(of text: String) -> [[Substring]] {
        text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map { line in
            Array(line.split(whereSeparator: \.isWhitespace).prefix { !$0.hasPrefix("#") })
        }
    }
}

extension StringProtocol {
    /// Without surrounding whitespace and one pair of quotes, as an environment file may leave them.
    var unwrapped: String {
        var text = Substring(self).drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        let isQuoted = text.count >= 2 && text.first == text.last && (text.first == "\"" || text.first == "'")
        return String(isQuoted ? text.dropFirst().dropLast() : text)
    }
}
