/// A key that was pressed.
enum Keystroke: Hashable, Sendable {
    case character(Character)
    case up, down, pageUp, pageDown
    case tab, enter, backspace, escape
    /// Ctrl-C, or another reason to end at once.
    case interrupt

    private static let named: [Substring: Keystroke] = [
        "\u{1b}[A": .up, "\u{1b}OA": .up, "\u{1b}[B": .down, "\u{1b}OB": .down, "\u{1b}[5~": .pageUp,
        "\u{1b}[6~": .pageDown, "\t": .tab, "\r": .enter, "\n": .enter, "\u{7f}": .backspace, "\u{8}": .backspace,
        "\u{1b}": .escape, "\u{3}": .interrupt,
    ]

    /// Parses terminal input. An unknown escape sequence is dropped entirely.
    static func all(in input: String) -> [Keystroke] {
        input.matches(of: /(?s)\e[\[O][0-9;]*.|./).compactMap { match in
            named[match.output] ?? match.output.first.flatMap { $0 < " " ? nil : .character($0) }
        }
    }
}
