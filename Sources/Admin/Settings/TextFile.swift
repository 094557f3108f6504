private import FoundationEssentials

/// Text files as editors save them. The text has no byte order mark, and `\n` is its line ending.
package enum TextFile {
    /// Reads a regular file in UTF-8, or in UTF-16 with a byte order mark. The caller checks its size first.
    package static func read(_ path: String) throws(SettingsError) -> String {
        var encoding = String.Encoding.utf8
        do {
            return withLineFeeds(try String(contentsOfFile: path, usedEncoding: &encoding))
        } catch {
            throw SettingsError("cannot read \(path) as UTF-8, or as UTF-16 with a byte order mark: save it as UTF-8")
        }
    }

    /// Decodes the UTF-8 of a pipe or of a file in a bundle.
    ///
    /// - Parameter name: for the error.
    package static func decode(_ bytes: [UInt8], name: String) throws(SettingsError) -> String {
        guard let text = String(bytes: bytes, encoding: .utf8) else {
            throw SettingsError("\(name) is not valid UTF-8: convert it to UTF-8")
        }
        return withLineFeeds(text)
    }

    private static func withLineFeeds(_ text: String) -> String {
        text.utf8.contains(UInt8(ascii: "\r")) ? text.replacing("\r\n", with: "\n") : text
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
