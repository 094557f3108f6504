/// Rejects input that would crash the TOML library. The library traps on three things that TOML 1.0 forbids: `}` after
/// a bracket or a comma in an array, a section name that does not begin with a key character, and non-ASCII characters
/// outside strings and comments. It also recurses for each level of a document, and lists keys in quadratic time, so
/// both are limited to far more than a settings file needs.
struct TOMLGuard {
    /// The parts of a dotted key, and the arrays and tables around a value.
    private static let levelsMax = 32
    /// The keys and sections of a file.
    private static let keysMax = 1000

    private let scalars: [Unicode.Scalar]
    private var index = 0

    /// The error, as `:line:column: …`; nil if the text is safe to parse.
    static func fault(in text: String) -> String? {
        var guardian = TOMLGuard(scalars: Array(text.unicodeScalars))
        return guardian.scan()
    }

    private init(scalars: [Unicode.Scalar]) {
        self.scalars = scalars
    }

    private mutating func scan() -> String? {
        // The previous character, ignoring blanks and comments, and the nesting depth of arrays and tables.
        var (before, depth): (Unicode.Scalar, Int) = ("\n", 0)
        var isLineEmpty = true
        // The dots in the present key or value, and the keys and sections so far.
        var (dots, keys) = (0, 0)
        while index < scalars.count {
            let scalar = scalars[index]
            switch scalar {
            case "\"", "'": skipString(scalar)
            case "#":
                while index < scalars.count, scalars[index] != "\n" { index += 1 }
                continue
            case "\r" where index + 1 < scalars.count && scalars[index + 1] == "\n": break
            case "\t", "\n", " ": break
            case _ where !(0x20...0x7e).contains(scalar.value):
                return fault("character U+\(String(scalar.value, radix: 16)) is only allowed in strings")
            case "}" where before == "[" || before == ",": return fault("expected a value, found '}'")
            case "[" where isLineEmpty && depth == 0 && !isSection: return fault("expected a section name")
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            case ".": dots += 1
            default: break
            }
            if scalar == "=" || scalar == "," || scalar == "\n" { dots = 0 }
            if scalar == "=" || (scalar == "[" && isLineEmpty && depth == 1) { keys += 1 }
            if max(dots, depth) >= Self.levelsMax {
                return fault("nested too deeply: a setting has at most a section and a key, such as store.memory")
            }
            if keys > Self.keysMax {
                return fault("more than \(Self.keysMax) keys and sections: 'henge config sample' lists all settings")
            }
            if scalar == "\n" {
                isLineEmpty = true
            } else if scalar != "\t", scalar != " ", scalar != "\r" {
                (before, isLineEmpty) = (scalar, false)
            }
            index += 1
        }
        return nil
    }

    /// Whether a section name can begin after the one or two brackets at this position.
    private var isSection: Bool {
        let rest = scalars[(index + 1)...]
        guard let first = (rest.first == "[" ? rest.dropFirst() : rest).first(where: { $0 != "\t" && $0 != " " })
        else { return false }
        return first.properties.isAlphabetic || "0123456789_-\"']".unicodeScalars.contains(first)
    }

    /// Moves to the last delimiter of the string that begins here, or to the end of the line where there is none.
    private mutating func skipString(_ delimiter: Unicode.Scalar) {
        func delimiters(from start: Int) -> Int { scalars[start...].prefix(5).prefix { $0 == delimiter }.count }
        let isLong = delimiters(from: index) >= 3
        index += isLong ? 3 : 1
        while index < scalars.count {
            if scalars[index] == "\\", delimiter == "\"" {
                index += 2
            } else if !isLong, scalars[index] == delimiter || scalars[index] == "\n" {
                return
            } else if isLong, delimiters(from: index) >= 3 {
                index += delimiters(from: index) - 1
                return
            } else {
                index += 1
            }
        }
    }

    private func fault(_ reason: String) -> String {
        let line = scalars[..<index].split(separator: "\n", omittingEmptySubsequences: false)
        return ":\(line.count):\((line.last?.count ?? 0) + 1): \(reason)"
    }
}
