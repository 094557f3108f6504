/// Text measured in the columns of a terminal.
package enum PlainText {
    /// Unicode's East Asian Wide and Fullwidth, by whole blocks. Overestimating a width never overflows a line.
    private static let wideScalars: [ClosedRange<UInt32>] = [
        0x1100...0x115f, 0x2329...0x232a, 0x2e80...0xa4cf, 0xa960...0xa97f, 0xac00...0xd7a3, 0xf900...0xfaff,
        0xfe10...0xfe6f, 0xff00...0xff60, 0xffe0...0xffe6, 0x16fe0...0x1b2ff, 0x1f200...0x3fffd,
    ]

    /// Keys and names are untrusted, so characters that could control a terminal or reorder text are shown as `?`.
    package static func safe(_ text: String) -> String { replacingControls(in: text) { _ in "?" } }

    /// The same for output with line feeds and tabs.
    static func safeLines(_ text: String) -> String {
        replacingControls(in: text) { $0 == "\n" || $0 == "\t" ? String($0) : "?" }
    }

    static func replacingControls(in text: String, with replacement: (Unicode.Scalar) -> String) -> String {
        if text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7f }) { return text }
        return text.unicodeScalars.reduce(into: "") { result, scalar in
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: result += replacement(scalar)
            default: result.unicodeScalars.append(scalar)
            }
        }
    }

    static func width(_ text: String) -> Int { text.unicodeScalars.reduce(0) { $0 + width($1) } }

    private static func width(_ scalar: Unicode.Scalar) -> Int {
        // This variation selector turns a one-column character into a two-column emoji.
        if scalar.isASCII || scalar == "\u{fe0f}" { return 1 }
        if [.nonspacingMark, .enclosingMark].contains(scalar.properties.generalCategory) { return 0 }
        return scalar.properties.isEmojiPresentation || wideScalars.contains { $0.contains(scalar.value) } ? 2 : 1
    }

    static func padded(_ text: String, to columns: Int) -> String {
        text + String(repeating: " ", count: max(0, columns - width(text)))
    }

    /// Replaces the end of a text that is too long with `…`.
    static func cut(_ text: String, to columns: Int) -> String {
        width(text) <= columns ? text : String(first(text, columns: columns - 1)) + "…"
    }

    /// Replaces the middle of a name that is too long with `…`, because names and keys differ at either end.
    static func shortened(_ name: String, to columns: Int) -> String {
        if width(name) <= columns { return name }
        let end = first(name.reversed(), columns: columns / 2).reversed()
        return String(first(name, columns: (columns - 1) / 2)) + "…" + String(end)
    }

    /// Wraps between words. A 'command in quotes' stays on one line if possible, so that it can be copied.
    static func wrapped(_ text: String, to columns: Int) -> [String] {
        if width(text) <= columns { return [text] }
        let words = text.matches(of: /'[^']*'[^ ]*|[^ ]+/).flatMap { match in
            width(String(match.output)) <= columns ? [match.output] : match.output.split(separator: " ")
        }
        return filled(words.flatMap { pieces(of: $0, columns: columns) }, separator: " ", to: columns)
    }

    /// Puts as many parts on each line as fit.
    static func filled(_ parts: [String], separator: String, to columns: Int) -> [String] {
        var lines: [String] = []
        for part in parts {
            if let last = lines.last, width(last + separator + part) <= columns {
                lines[lines.count - 1] += separator + part
            } else {
                lines.append(cut(part, to: columns))
            }
        }
        return lines
    }

    private static func pieces(of word: Substring, columns: Int) -> [String] {
        var rest = word
        var pieces: [String] = []
        while !rest.isEmpty {
            let count = max(1, first(rest, columns: columns).count)
            pieces.append(String(rest.prefix(count)))
            rest.removeFirst(count)
        }
        return pieces
    }

    private static func first(_ characters: some Sequence<Character>, columns: Int) -> [Character] {
        var left = columns
        return characters.prefix { character in
            left -= width(String(character))
            return left >= 0
        }
    }
}
