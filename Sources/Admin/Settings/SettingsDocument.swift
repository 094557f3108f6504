/// TOML documents made from the table.
package enum SettingsDocument {
    /// A file with every setting at its default, explained and commented out.
    ///
    /// - Parameter host: whose defaults are shown; an example's where it is left out.
    package static func sample(host: HostFacts = .example) -> String {
        let defaults = NodeSettings(host: host)
        let head = """
            # Settings of a Henge node. Flags override environment variables, which override this file.
            # Each commented-out setting shows its default, or an example if the default depends on the host.


            """
        return head
            + render { setting in
                let computed = setting.computedDefault.map { "; defaults to \($0)" } ?? ""
                return comment("\(setting.help)\(computed) (\(setting.flag), \(setting.environmentName))")
                    + "#\(setting.lastKey) = \(setting.show(defaults))"
            }
    }

    static let commentColumnsMax = 100

    /// Comment lines with the text, wrapped at spaces.
    private static func comment(_ text: String) -> String {
        var lines = ""
        var line = "#"
        for word in text.split(separator: " ") {
            if line.count + 1 + word.count > commentColumnsMax {
                lines += line + "\n"
                line = "#"
            }
            line += " " + word
        }
        return lines + line + "\n"
    }

    /// The lines of all settings under the headings of their sections.
    static func render(line: (Setting) -> String) -> String {
        var text = ""
        var section = ""
        for setting in SettingsTable.all {
            if setting.section != section {
                section = setting.section
                text += "\n[\(section)]\n"
            }
            text += line(setting) + "\n"
        }
        return text
    }
}
