/// A path as the user means it. Environment files and units pass on quotes, spaces and `~` that a shell would have removed.
package struct GivenPath: Hashable, Sendable {
    /// What is at the path.
    package enum Use: Sendable {
        /// A file that the process only reads.
        case input
        /// A socket or a file that it creates.
        case output
        /// Data that it keeps. A file at the path with this suffix shows that there is some.
        case data(suffix: String)
    }

    private static let quotes: Set<Character> = ["\"", "'", "`", "“", "”", "„", "‘", "’"]

    package let path: String
    /// Set if the path is odd, but is taken as written.
    package let warning: String?

    /// An absolute path, and one that is in use, keep their meaning: another one would leave a node's data behind. Any other
    /// is cleaned. Throws if its meaning is still unclear.
    package init(_ text: String, for use: Use, home: String?, hasFile: (String) -> Bool) throws(SettingsError) {
        guard let oddity = Self.oddity(of: text) ?? (text.contains(where: \.isWhitespace) ? "whitespace" : nil) else {
            (path, warning) = (text, nil)
            return
        }
        if Self.keepsMeaning(text, use, hasFile) {
            (path, warning) = (text, "\(text.debugDescription) has \(oddity), which is taken as part of the path")
            return
        }
        var cleaned = text
        while cleaned != cleaned.unwrapped { cleaned = cleaned.unwrapped }
        var start = ""
        if let home, cleaned == "~" || cleaned.hasPrefix("~/") {
            (start, cleaned) = (home, String(cleaned.dropFirst()))
        }
        if let rest = Self.oddity(of: cleaned) {
            throw SettingsError("\(text.debugDescription) has \(rest): write one absolute path, without quotes")
        }
        (path, warning) = (start + cleaned, nil)
    }

    private static func keepsMeaning(_ text: String, _ use: Use, _ hasFile: (String) -> Bool) -> Bool {
        switch use {
        case .input: return hasFile(text) || (text.hasPrefix("/") && text == text.unwrapped)
        case .data(let suffix): return text.hasPrefix("/") || hasFile(text + suffix)
        case .output:
            let isInDataDirectory = text.lastIndex(of: "/").map { hasFile(text[...$0] + "node.json") } ?? false
            return text.hasPrefix("/") || hasFile(text) || isInDataDirectory
        }
    }

    private static func oddity(of text: String) -> String? {
        if text.contains(where: quotes.contains) { return "a quote" }
        if text != text.unwrapped { return "whitespace at an end" }
        if text.hasPrefix("~") { return "an unexpanded '~'" }
        if text.contains("$") { return "an unexpanded '$'" }
        if text.contains(",") { return "a comma" }
        if text.unicodeScalars.contains(where: { [.control, .format].contains($0.properties.generalCategory) }) {
            return "an invisible character"
        }
        let starts = text.split(whereSeparator: \.isWhitespace).dropFirst().compactMap(\.first)
        return starts.contains { "/~.#-".contains($0) } ? "a second path, a flag or a comment" : nil
    }
}
