import ClusterCore
import Settings

/// The text of a settings file. A change keeps its comments and all other lines.
struct SettingsText {
    private var lines: [String]

    init(_ text: String) {
        lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    }

    var text: String { lines.joined(separator: "\n") }

    /// Whether this is the sample that the package installs, of any release, with no setting enabled.
    var isUnusedSample: Bool {
        SettingsDocument.sample().prefix { $0 != "." } == lines.first?.prefix { $0 != "." }
            && lines.allSatisfy { $0.isEmpty || $0.hasPrefix("#") || $0.hasPrefix("[") }
    }

    /// Sets a key such as `cluster.seeds`.
    ///
    /// - Parameter value: in TOML.
    mutating func set(_ key: String, to value: String) {
        let parts = key.split(separator: ".").map(String.init)
        let (section, name) = parts.count == 2 ? (parts[0], parts[1]) : ("", key)
        var (current, start) = ("", section.isEmpty ? lines.prefix { $0.hasPrefix("#") }.count : nil)
        for (index, line) in lines.enumerated() {
            let code = Self.code(line)
            if code.hasPrefix("[") {
                current = String(code.dropFirst().dropLast())
                if current == section { start = index + 1 }
            } else if ((current.isEmpty ? "" : current + ".") + code).hasPrefix(key + "=") {
                let end = code.contains("=[") ? lines[index...].firstIndex { Self.code($0).hasSuffix("]") } : index
                lines.replaceSubrange(index...(end ?? index), with: ["\(line.prefix { $0 != "=" })= \(value)"])
                return
            }
        }
        if let start {
            lines.insert("\(name) = \(value)", at: start)
        } else {
            lines += ["[\(section)]", "\(name) = \(value)", ""]
        }
    }

    /// The settings of a process with this file on that host. The files that it names are not read.
    func resolved(name: String, isGateway: Bool, host: HostFacts = anyHost) throws -> NodeSettings {
        var layers = SettingsLayers(host: host)
        (layers.file, layers.isGateway) = (try SettingsFile(name: name, text: text), isGateway)
        return try layers.resolve().settings
    }

    static func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.map { scalar -> String in
            if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
            guard scalar.value < 0x20 || scalar.value == 0x7f else { return String(scalar) }
            return "\\u00" + [UInt8(scalar.value)].hexadecimal
        }
        return "\"\(escaped.joined())\""
    }

    static func list(_ texts: [String]) -> String { "[\(texts.map(quoted).joined(separator: ", "))]" }

    /// A host that is large enough for any settings.
    private static let anyHost = HostFacts(name: "host", processors: 1, isRoot: true, memoryBytes: 1 << 46)

    /// A line without its comment and whitespace.
    private static func code(_ line: String) -> String { line.prefix { $0 != "#" }.filter { !$0.isWhitespace } }
}

extension NodeSettings {
    /// Where clients connect, for messages.
    var clientText: String {
        let sockets = ([unixSocket] + tenantListeners.map(\.path)).compactMap { $0 }
        return (clientAddresses.map(\.place.description) + sockets).joined(separator: ", ")
    }
}
