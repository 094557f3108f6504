private import TOMLKit

/// A settings file, read but not applied: pairs of setting and value, in the order of the table.
package struct SettingsFile: Sendable {
    /// The name for messages, as the operator gave it.
    package let name: String
    private(set) var values: [(setting: Setting, value: SettingValue, place: String)] = []
    /// Unknown keys, each with a suggested correction.
    private(set) var faults: [SettingsError] = []
    /// Whether it has `applyOnChangeLine`.
    let isAppliedOnChange: Bool

    /// With this line, a running process applies the file's reloadable settings when the file changes. It is a comment,
    /// because earlier releases refuse an unknown key, and may get the same file during an upgrade or a rollback.
    package static let applyOnChangeLine = "# henge: apply on change"

    /// The largest file that is read, in bytes.
    package static let bytesMax = 1 << 20

    /// Reads a TOML document.
    ///
    /// Throws `file:line:column: …` for invalid TOML. Keys that do not exist are `faults`.
    package init(name: String, text: String) throws(SettingsError) {
        self.name = name
        isAppliedOnChange = text.split(whereSeparator: \.isNewline).contains { $0.unwrapped == Self.applyOnChangeLine }
        guard !text.utf8.contains(0) else { throw SettingsError("\(name): invalid TOML: contains a NUL byte") }
        if let fault = TOMLGuard.fault(in: text) { throw SettingsError(name + fault) }
        let root: TOMLTable
        do {
            root = try TOMLTable(string: text)
        } catch let error as TOMLParseError {
            let start = error.source.begin
            let reason = error.description.split(whereSeparator: \.isNewline).joined(separator: " ")
            throw SettingsError(
                "\(name):\(start.line):\(start.column): \(Self.missingQuotes(in: text, line: start.line) ?? reason)"
            )
        } catch {
            throw SettingsError("\(name): \(error)")
        }
        let positions = KeyPositions(text)
        var found: [String: SettingValue] = [:]
        for key in root.keys.sorted() {
            guard let node = root[key] else { continue }
            if Self.sections.contains(key) {
                guard let table = node.table else {
                    throw SettingsError("\(name)\(positions.suffix(key)): '\(key)' is a section: write [\(key)]")
                }
                for inner in table.keys.sorted() {
                    guard let value = table[inner] else { continue }
                    if let path = known(inner, in: key, positions) { found[path] = Self.value(value) }
                }
            } else if let path = known(key, in: "", positions) {
                found[path] = Self.value(node)
            }
        }
        for setting in SettingsTable.all {
            if let value = found[setting.key] {
                values.append((setting, value, "\(name)\(positions.suffix(setting.key))"))
            }
        }
    }

    /// Gives a key such as `cluster.seeds` a value.
    package mutating func set(_ key: String, to value: SettingValue) {
        precondition(SettingsTable.setting(key) != nil, "there is no setting \(key)")
        values = SettingsTable.all.compactMap { setting in
            setting.key == key ? (setting, value, name) : values.first { $0.setting.key == setting.key }
        }
    }

    /// Returns a key to its default.
    package mutating func remove(_ key: String) { values.removeAll { $0.setting.key == key } }

    /// The advice if a line of invalid TOML assigns text without quotes, such as `memory = 1G`.
    private static func missingQuotes(in text: String, line: Int) -> String? {
        let lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
        guard lines.indices.contains(line - 1) else { return nil }
        let parts = lines[line - 1].prefix { $0 != "#" }.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, !parts[1].contains(where: { "\"'{\\".contains($0) }) else { return nil }
        let (key, value) = (parts[0].unwrapped, parts[1].unwrapped)
        let isDecimal = Double(value) != nil && !(value.hasPrefix("0") && value.count > 1 && !value.hasPrefix("0."))
        guard !value.isEmpty, !isDecimal, value != "true", value != "false" else { return nil }
        let isList = value.hasPrefix("[") && value.hasSuffix("]")
        let elements = value.dropFirst().dropLast().split(separator: ",").map(\.unwrapped)
        guard isList ? !elements.isEmpty : value != "[" else { return nil }
        return
            "the value needs quotes: write \(key) = \(isList ? SettingField.list(elements) : SettingField.quoted(value))"
    }

    private static let sections = Set(SettingsTable.all.map(\.section)).subtracting([""])

    /// The full key path, if there is such a setting; else a fault.
    private mutating func known(_ key: String, in section: String, _ positions: KeyPositions) -> String? {
        let path = section.isEmpty ? key : "\(section).\(key)"
        if SettingsTable.setting(path) != nil { return path }
        let place = "\(name)\(positions.suffix(path))"
        let inside = section.isEmpty ? "" : " in [\(section)]"
        var guess = ""
        let siblings = SettingsTable.all.filter { $0.section == section }.map(\.lastKey)
        if let near = Spelling.nearest(to: key, among: siblings) {
            guess = "; did you mean '\(near)'?"
        } else if let elsewhere = SettingsTable.all.first(where: { $0.lastKey == key }) {
            guess =
                "; did you mean '\(key)' "
                + (elsewhere.section.isEmpty ? "before the first section?" : "in [\(elsewhere.section)]?")
        } else if section.isEmpty, let near = Spelling.nearest(to: key, among: Self.sections.sorted()) {
            guess = "; did you mean [\(near)]?"
        }
        faults.append(SettingsError("\(place): unknown key '\(key)'\(inside)\(guess)"))
        return nil
    }

    private static func value(_ node: any TOMLValueConvertible) -> SettingValue {
        switch node.type {
        case .string: return node.string.map(SettingValue.string) ?? .other("string")
        case .int: return node.int.map(SettingValue.integer) ?? .other("number")
        case .double: return node.double.map(SettingValue.number) ?? .other("number")
        case .bool: return node.bool.map(SettingValue.boolean) ?? .other("boolean")
        case .array:
            var texts: [String] = []
            for element in node.array ?? [] {
                guard let text = element.string else { return .other("list with non-string elements") }
                texts.append(text)
            }
            return .list(texts)
        case .table, .date, .time, .dateTime: return .other(node.type.description)
        }
    }
}

/// Key positions in a TOML text. The parser keeps positions of errors only; this finds the plain forms
/// (`[section]`, `key = …`, `section.key = …`), and nothing where a document is written another way.
private struct KeyPositions {
    /// Longer than any known section. Each key's path has a copy of it.
    private static let sectionScalarsMax = 64

    private var positions: [String: (line: Int, column: Int)] = [:]

    init(_ text: String) {
        var section = ""
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let content = line.drop { $0 == " " || $0 == "\t" }
            let column = line.count - content.count + 1
            if content.first == "[" {
                let name = content.dropFirst().prefix { $0 != "]" }.filter { $0 != " " }
                section = String(name.unicodeScalars.prefix(Self.sectionScalarsMax))
                positions[section] = positions[section] ?? (index + 1, column)
            } else if content.first != "#", let equals = content.firstIndex(of: "=") {
                let key = content[..<equals].filter { $0 != " " && $0 != "\t" && $0 != "\"" && $0 != "'" }
                let path = section.isEmpty ? String(key) : "\(section).\(key)"
                positions[path] = positions[path] ?? (index + 1, column)
            }
        }
    }

    /// `:14:1`, or nothing where the place is not known.
    func suffix(_ path: String) -> String {
        positions[path].map { ":\($0.line):\($0.column)" } ?? ""
    }
}
