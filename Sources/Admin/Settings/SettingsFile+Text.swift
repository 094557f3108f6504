// Programs change a settings file by its values and write it anew, because TOML has too many forms for an edit of lines.

extension SettingsFile {
    /// The values in plain TOML, in the order of the table. Comments and unknown keys are lost.
    package var text: String {
        var (text, section) = (isAppliedOnChange ? Self.applyOnChangeLine + "\n" : "", "")
        for (setting, value, _) in values {
            if setting.section != section { text += "\n[\(setting.section)]\n" }
            section = setting.section
            text += "\(setting.lastKey) = \(value.toml)\n"
        }
        return text
    }

    /// Whether the two differ only in their form.
    package func isEquivalent(to other: SettingsFile) -> Bool {
        (faults + other.faults).isEmpty && isAppliedOnChange == other.isAppliedOnChange
            && values.elementsEqual(other.values) { $0.setting.key == $1.setting.key && $0.value == $1.value }
    }

    package func has(_ key: String) -> Bool { values.contains { $0.setting.key == key } }
}

extension SettingValue {
    /// The value as a file writes it. A file with `other` must have been refused before.
    package var toml: String {
        switch self {
        case .text(let text), .string(let text): SettingField.quoted(text)
        case .integer(let value): String(value)
        case .number(let value): String(value)
        case .boolean(let value): String(value)
        case .list(let texts): SettingField.list(texts)
        case .other(let type): preconditionFailure("no setting takes a \(type)")
        }
    }
}
