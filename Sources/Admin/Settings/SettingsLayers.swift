private import ClusterCore

/// Where the value of a setting came from.
package enum SettingOrigin: Hashable, Sendable, CustomStringConvertible {
    case builtIn
    /// A file, with the line and column where they are known.
    case file(String)
    case environment(String)
    case flag(String)

    package var description: String {
        switch self {
        case .builtIn: "default"
        case .file(let place): place
        case .environment(let name): name
        case .flag(let flag): flag
        }
    }
}

/// A value given by a flag.
package struct FlagValue: Codable, Hashable, Sendable {
    /// The key path of the setting.
    package var key: String
    /// The flag as it was given, for messages: `--memory`, `-m`.
    package var flag: String
    package var text: String

    package init(key: String, flag: String, text: String) {
        self.key = key
        self.flag = flag
        self.text = text
    }
}

/// What a node's command line says.
package struct NodeFlags: Codable, Hashable, Sendable {
    /// The path of the settings file.
    package var file: String?
    /// See `SettingsLayers.clientPort`.
    package var clientPort: UInt16?
    package var values: [FlagValue]

    package init(file: String?, clientPort: UInt16? = nil, values: [FlagValue] = []) {
        self.file = file
        self.clientPort = clientPort
        self.values = values
    }
}

/// The layers that make up a node's settings: defaults, then a file, then the environment, then flags.
package struct SettingsLayers: Sendable {
    /// What the defaults depend on.
    package var host: HostFacts
    package var file: SettingsFile?
    /// All variables; those that do not begin with `HENGE_` are left alone.
    package var environment: [String: String] = [:]
    package var flags: [FlagValue] = []
    /// `-p`: replaces the port of every place to listen for clients, whichever layer named it.
    package var clientPort: UInt16?

    package init(host: HostFacts) {
        self.host = host
    }

    /// Variables that the programs read themselves.
    private static let reservedNames: Set<String> = ["HENGE_NODE", "HENGE_TOKEN", "HENGE_CA"]

    /// Lays the layers over each other and checks the result. Throws the first of `faults`.
    package func resolve() throws(SettingsError) -> ResolvedSettings {
        let (resolved, faults) = examine()
        if let first = faults.first { throw first }
        return resolved
    }

    /// All values of the wrong form, unknown names and contradictions, each with its place.
    package var faults: [SettingsError] { examine().faults }

    private func examine() -> (ResolvedSettings, faults: [SettingsError]) {
        var resolved = ResolvedSettings(settings: NodeSettings(host: host), layers: self)
        var faults = file?.faults ?? []
        func apply(_ setting: Setting, _ value: SettingValue, _ origin: SettingOrigin) {
            do throws(SettingsError) {
                try resolved.apply(setting, value, origin)
            } catch {
                faults.append(error)
            }
        }
        for (setting, value, place) in file?.values ?? [] { apply(setting, value, .file(place)) }
        faults += strangeNames
        for setting in SettingsTable.all {
            // Service managers cannot unset a variable, only empty it.
            guard let text = environment[setting.environmentName], !text.isEmpty else { continue }
            apply(setting, .text(text), .environment(setting.environmentName))
        }
        for flag in flags {
            guard let setting = SettingsTable.setting(flag.key) else {
                preconditionFailure("flag \(flag.flag) is for \(flag.key), which is not in the table")
            }
            if case .flag(let earlier)? = resolved.origins[flag.key] {
                faults.append(SettingsError("\(earlier) and \(flag.flag) set the same thing: use only one of them"))
            }
            apply(setting, .text(flag.text), .flag(flag.flag))
        }
        if let clientPort {
            for index in resolved.settings.clientListen.indices {
                resolved.settings.clientListen[index].port = clientPort
            }
            resolved.origins["client.listen"] = .flag("-p")
        }
        if resolved.origins["data-dir"] == nil {
            resolved.settings.dataDirectory = host.dataDirectory(forNode: resolved.settings.name)
        }
        if resolved.origins["admin.socket"] == nil {
            resolved.settings.adminSocket = host.adminSocket(dataDirectory: resolved.settings.dataDirectory)
        }
        return (resolved, faults + resolved.settings.faults)
    }

    /// Variables that look like settings and are none.
    private var strangeNames: [SettingsError] {
        let known = SettingsTable.all.map(\.environmentName)
        return environment.keys.sorted().filter { $0.hasPrefix("HENGE_") }.compactMap { name in
            guard !known.contains(name), !Self.reservedNames.contains(name),
                !Self.isServiceLink(name, environment[name] ?? "")
            else { return nil }
            let candidates = known + Self.reservedNames.sorted()
            let guess =
                Spelling.nearest(to: name, among: candidates)
                ?? candidates.first { $0.hasSuffix("_" + name.dropFirst("HENGE_".count)) }
            return SettingsError(
                "unknown environment variable \(name)" + (guess.map { "; did you mean \($0)?" } ?? "")
            )
        }
    }

    /// Kubernetes sets variables for every service of a namespace (`HENGE_SERVICE_HOST`, `HENGE_PORT=tcp://…`,
    /// `HENGE_PORT_11211_TCP_ADDR`); a service that is called henge must not keep its own pods from starting.
    private static func isServiceLink(_ name: String, _ value: String) -> Bool {
        name.contains("_SERVICE_HOST") || name.contains("_SERVICE_PORT") || name.contains("_PORT_")
            || (name.hasSuffix("_PORT") && value.contains("://"))
    }
}

/// Settings with the origin of each.
package struct ResolvedSettings: Sendable {
    package fileprivate(set) var settings: NodeSettings
    fileprivate var origins: [String: SettingOrigin] = [:]
    /// What they were made from.
    private let layers: SettingsLayers

    fileprivate init(settings: NodeSettings, layers: SettingsLayers) {
        self.settings = settings
        self.layers = layers
    }

    package var flags: NodeFlags {
        NodeFlags(file: layers.file?.name, clientPort: layers.clientPort, values: layers.flags)
    }

    /// The same layers with the file as it is now.
    package func readAgain(_ readFile: (_ path: String) throws -> String) throws -> ResolvedSettings {
        var layers = layers
        if let name = layers.file?.name { layers.file = try SettingsFile(name: name, text: readFile(name)) }
        return try layers.resolve()
    }

    /// Takes from newer settings what may change while a node runs.
    ///
    /// - Returns: the keys whose values have changed, and those that wait for a restart.
    package mutating func takeLive(from newer: ResolvedSettings) -> (taken: [String], waiting: [String]) {
        let before = settings
        settings.takeLive(from: newer.settings)
        var (taken, waiting): ([String], [String]) = ([], [])
        for setting in SettingsTable.all {
            let wanted = setting.show(newer.settings)
            guard setting.show(settings) == wanted else {
                waiting.append(setting.key)
                continue
            }
            origins[setting.key] = newer.origins[setting.key]
            if setting.show(before) != wanted { taken.append(setting.key) }
        }
        return (taken, waiting)
    }

    /// Where the value of a setting came from.
    package func origin(of setting: Setting) -> SettingOrigin {
        origins[setting.key] ?? .builtIn
    }

    fileprivate mutating func apply(
        _ setting: Setting,
        _ value: SettingValue,
        _ origin: SettingOrigin
    ) throws(SettingsError) {
        do {
            try setting.apply(value, &settings)
        } catch {
            if case .file = origin { throw error.at("\(origin): \(setting.key)") }
            throw error.at(origin)
        }
        origins[setting.key] = origin
    }

    /// Each setting with its value in `settings`, which may have changed since, as the file writes it; and its origin.
    package func values(in settings: NodeSettings) -> [(key: String, value: String, origin: String)] {
        SettingsTable.all.map { ($0.key, $0.show(settings), "\(origin(of: $0))") }
    }

    /// The whole configuration as a TOML file, each line with its origin.
    package func printed() -> String {
        SettingsDocument.render { setting in
            "\(setting.lastKey) = \(setting.show(settings))  # \(origin(of: setting))"
        }
    }
}
