private import ClusterCore

/// Where the value of a setting came from.
package enum SettingOrigin: Hashable, Sendable, CustomStringConvertible {
    case builtIn
    /// A file, with the line and column where they are known.
    case file(String)
    case environment(String)
    case flag(String)
    /// A default that follows from one of memcached's options, or from another setting.
    case derived(from: String)

    package static let disk = SettingOrigin.derived(from: "disk.path")

    package var description: String {
        switch self {
        case .builtIn: "default"
        case .file(let place): place
        case .environment(let name): name
        case .flag(let flag): flag
        case .derived(let source): "derived from \(source)"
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
    /// The paths of the settings file and of a memcached.conf.
    package var file: String?
    package var memcachedFile: String?
    package var memcachedArguments: [String] = []
    package var values: [FlagValue] = []
    /// Replaces the host's name in the defaults, so that a hot restart keeps them after the host was renamed.
    package var hostName: String?
    package var isGateway = false

    package init() {}
}

/// The layers that make up a node's settings: defaults, a file, a memcached.conf, the environment, and flags.
package struct SettingsLayers: Sendable {
    /// What the defaults depend on.
    package var host: HostFacts
    package var isGateway = false
    package var file: SettingsFile?
    /// All variables; those that do not begin with `HENGE_` are left alone.
    package var environment: [String: String] = [:]
    package var flags: [FlagValue] = []
    package var memcachedFile: (name: String, text: String)?
    /// memcached's options among the flags.
    package var memcachedArguments: [String] = []
    /// Whether a file exists.
    package var hasFile: @Sendable (_ path: String) -> Bool = { _ in true }
    /// Whether this process can create files in a directory.
    package var isWritable: @Sendable (_ directory: String) -> Bool = { _ in false }
    /// Whether another process had the default cluster or admin port when the node started.
    fileprivate(set) var areDefaultPortsTaken = false

    package init(host: HostFacts) {
        self.host = host
    }

    /// Takes a command line, and reads the files that it names.
    package mutating func take(_ given: NodeFlags, readFile: (_ path: String) throws -> String) throws {
        file = try given.file.map { try SettingsFile(name: $0, text: readFile($0)) }
        memcachedFile = try given.memcachedFile.map { ($0, try readFile($0)) }
        (flags, memcachedArguments, isGateway) = (given.values, given.memcachedArguments, given.isGateway)
        if let name = given.hostName { host.name = name }
    }

    /// With quotes or whitespace removed, these would name another directory, socket, cluster or zone than they did for a
    /// running node. `GivenPath` cleans the paths where that is safe.
    private static let verbatimKeys: Set<String> = [
        "data-dir", "client.unix-socket", "admin.socket", "cluster.name", "zone",
    ]

    /// Variables that the programs read themselves.
    private static let reservedNames: Set<String> = ["HENGE_NODE", "HENGE_TOKEN", "HENGE_CA"]

    /// Merges the layers and checks the result. Throws the first of `faults`.
    package func resolve() throws(SettingsError) -> ResolvedSettings {
        let (resolved, faults) = examine()
        if let first = faults.first { throw first }
        return resolved
    }

    /// All values of the wrong form, unknown names and contradictions, each with its place.
    package var faults: [SettingsError] { examine().faults }

    private func examine() -> (ResolvedSettings, faults: [SettingsError]) {
        var resolved = ResolvedSettings(settings: NodeSettings(host: host, isGateway: isGateway), layers: self)
        var faults = file?.faults ?? []
        func check(_ body: () throws(SettingsError) -> Void) {
            do { try body() } catch { faults.append(error) }
        }
        for (setting, value, place) in file?.values ?? [] {
            check { () throws(SettingsError) in try resolved.apply(setting, located(value, of: setting), .file(place)) }
        }
        if let (name, text) = memcachedFile {
            check { () throws(SettingsError) in
                try resolved.apply([], try MemcachedOptions(file: name, text: text, host: host))
            }
        }
        for name in unknownNames {
            if let fault = Self.fault(ofUnknown: name) {
                faults.append(fault)
            } else {
                resolved.notes.append("environment variable \(name) is not a setting, and is ignored")
            }
        }
        for setting in SettingsTable.all {
            let name = setting.environmentName
            // Service managers cannot unset a variable, only empty it.
            guard var text = environment[name], !text.unwrapped.isEmpty else { continue }
            if setting.kind == .text, text != text.unwrapped {
                // A cluster name or zone with a control character has never been valid.
                if text.last == "\r", setting.key == "cluster.name" || setting.key == "zone" { text.removeLast() }
                if !Self.verbatimKeys.contains(setting.key) { text = text.unwrapped }
                if text != text.unwrapped, setting.pathUse == nil {
                    resolved.notes.append("\(name) has quotes or whitespace at its ends, which are part of the value")
                }
            }
            check { () throws(SettingsError) in try resolved.apply(setting, .text(text), .environment(name)) }
        }
        check { () throws(SettingsError) in
            let listen = flags.first { $0.key == "client.listen" }
            let options = try MemcachedOptions(arguments: memcachedArguments, listen: listen?.text, host: host)
            try resolved.apply(flags.filter { !options.hasListenFlag || $0 != listen }, options)
        }
        resolved.deriveDefaults()
        let unused = UnusedSettings(by: resolved.settings.role, origins: resolved.origins)
        faults += unused.faults
        resolved.notes += unused.warnings
        return (resolved, faults + resolved.settings.faults)
    }

    /// A relative path to a file is relative to the working directory if the file is there, and else to the settings file.
    private func located(_ value: SettingValue, of setting: Setting) -> SettingValue {
        guard case .string(let path) = value, !path.isEmpty, !path.hasPrefix("/"),
            setting.field.inputFile != nil, !hasFile(path),
            let name = file?.name, let slash = name.lastIndex(of: "/"), hasFile(name[...slash] + path)
        else { return value }
        return .string(name[...slash] + path)
    }

    /// The variables that begin like those of settings, but match none.
    private var unknownNames: [String] {
        let known = Self.reservedNames.union(SettingsTable.all.map(\.environmentName))
        return environment.filter { name, value in
            name.hasPrefix("HENGE_") && !known.contains(name) && !Self.isServiceLink(name, value)
        }.keys.sorted()
    }

    /// The error if an unknown variable resembles a setting: it is near a name or a flag, or begins with a section.
    private static func fault(ofUnknown name: String) -> SettingsError? {
        func word(_ text: some StringProtocol) -> String { String(text.uppercased().map { $0 == "-" ? "_" : $0 }) }
        let typed = word(name.dropFirst("HENGE_".count))
        let names = SettingsTable.all.map(\.environmentName) + reservedNames.sorted()
        let spellings =
            names.map { (String($0.dropFirst("HENGE_".count)), $0) }
            + SettingsTable.all.map { (word($0.flag.dropFirst(2)), $0.environmentName) }
        let near = Spelling.typo(typed, among: spellings.map(\.0))
        if let guess = spellings.first(where: { $0.0 == near })?.1 ?? names.first(where: { $0.hasSuffix("_" + typed) })
        {
            return SettingsError("unknown environment variable \(name); did you mean \(guess)?")
        }
        guard SettingsTable.all.contains(where: { !$0.section.isEmpty && typed.hasPrefix(word($0.section) + "_") })
        else { return nil }
        let guess = Spelling.nearest(to: name, among: names).map { "did you mean \($0)?" }
        return SettingsError(
            "unknown environment variable \(name); \(guess ?? "'henge config sample' lists the settings")"
        )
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
    fileprivate var notes: [String] = []
    /// The user that root must become before the node starts: memcached's `-u`.
    package private(set) var user: String?
    /// memcached's `-P`.
    package private(set) var pidFile: String?
    /// memcached's `-e`.
    private var memoryFile: String?
    /// Whether the data directory is beside the file of `-e`. Only then does SIGUSR1 stop the node.
    package var isBesideMemoryFile: Bool { origins["data-dir"] == .derived(from: "-e") }
    /// Whether the re-replication delay is the built-in one, after which only what fits is copied.
    package var hasDefaultRereplicationDelay: Bool { origins["cluster.fill-delay"] ?? .builtIn == .builtIn }
    /// What `asSecondInstance` would use. Nil if that does not apply, or is in use already.
    package private(set) var spareDefaults: InstanceDefaults?
    /// Nil if a layer sets `client.listen`.
    package private(set) var defaultListener: DefaultListener?
    /// What they were made from.
    private let layers: SettingsLayers

    fileprivate init(settings: NodeSettings, layers: SettingsLayers) {
        self.settings = settings
        self.layers = layers
    }

    /// Warnings to log at startup.
    package var warnings: [String] { notes + settings.warnings }

    package var flags: NodeFlags {
        var flags = NodeFlags()
        (flags.file, flags.memcachedFile) = (layers.file?.name, layers.memcachedFile?.name)
        (flags.values, flags.memcachedArguments) = (layers.flags, layers.memcachedArguments)
        (flags.isGateway, flags.hostName) = (layers.isGateway, layers.host.name)
        return flags
    }

    /// See `SettingsFile.applyOnChangeLine`.
    package var isAppliedOnChange: Bool { layers.file?.isAppliedOnChange == true }

    /// The same layers with the files as they are now.
    package func readAgain(_ readFile: (_ path: String) throws -> String) throws -> ResolvedSettings {
        var layers = layers
        try layers.take(flags, readFile: readFile)
        return try layers.resolve()
    }

    /// The same layers with the defaults of another user.
    package func resolved(on host: HostFacts) throws(SettingsError) -> ResolvedSettings {
        var layers = layers
        layers.host = host
        layers.host.name = self.layers.host.name
        return try layers.resolve()
    }

    /// The same layers for a running process. If no setting gives its name, that was the host's at its start.
    package func keeping(name: String) throws(SettingsError) -> ResolvedSettings {
        guard origins["name"] == nil, name != layers.host.name else { return self }
        var layers = layers
        layers.host.name = name
        return try layers.resolve()
    }

    /// The same layers for a node whose default ports another process has.
    package func asSecondInstance() throws(SettingsError) -> ResolvedSettings {
        var layers = layers
        layers.areDefaultPortsTaken = true
        return try layers.resolve()
    }

    /// The settings whose defaults follow from memcached's options or from the memory, with their values and origins.
    package var derived: [(key: String, value: String, origin: String)] {
        values(in: settings).filter { if case .derived = origins[$0.key] { origins[$0.key] != .disk } else { false } }
    }

    /// Copies the path of the users file from `newer`, if there is none yet. Returns the keys that it has changed.
    package mutating func takeFirstUsersFile(from newer: ResolvedSettings) -> [String] {
        guard settings.usersFile == nil, newer.settings.usersFile != nil, !settings.isWitness else { return [] }
        settings.usersFile = newer.settings.usersFile
        return ["client.users-file"]
    }

    /// Copies the reloadable settings from `newer`.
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
        _ origin: SettingOrigin,
        cleansPath: Bool = true
    ) throws(SettingsError) {
        do {
            var value = value
            if cleansPath, let use = setting.pathUse {
                value = .text(try path(value.asString(), for: use, named: setting.key))
            }
            try setting.field.apply(value, &settings)
        } catch {
            if case .file = origin { throw error.at("\(origin): \(setting.key)") }
            throw error.at(origin)
        }
        origins[setting.key] = origin
    }

    private mutating func path(
        _ text: String,
        for use: GivenPath.Use,
        named name: String
    ) throws(SettingsError) -> String {
        let given = try GivenPath(text, for: use, home: layers.host.home, hasFile: layers.hasFile)
        if let warning = given.warning { notes.append("\(name): \(warning)") }
        return given.path
    }

    /// The paths among memcached's options that are not the value of a setting.
    private mutating func applyPaths(of options: MemcachedOptions) throws(SettingsError) {
        func cleaned(_ text: String, _ use: GivenPath.Use, _ flag: String) throws(SettingsError) -> String {
            do { return try path(text, for: use, named: flag) } catch { throw error.at(flag) }
        }
        if let given = options.extstore {
            let file = try ExtstorePath(cleaned(given.path, .data(suffix: ""), "-o ext_path") + ":" + given.size)
            settings.disk.place(in: file.directory, fileName: file.fileName)
        }
        if let file = options.memoryFile { memoryFile = try cleaned(file, .data(suffix: ".henge/node.json"), "-e") }
        if let file = options.pidFile { pidFile = try cleaned(file, .output, "-P") }
    }

    /// Applies one layer of flags and options.
    fileprivate mutating func apply(_ flags: [FlagValue], _ options: MemcachedOptions) throws(SettingsError) {
        let all = flags + options.values
        for (index, flag) in all.enumerated() {
            guard let setting = SettingsTable.setting(flag.key) else {
                throw SettingsError("\(flag.flag) is not a flag of this release")
            }
            if let earlier = all[..<index].first(where: { $0.key == flag.key }) {
                throw SettingsError("\(earlier.flag) and \(flag.flag) set the same thing: use only one of them")
            }
            let isExtstore = flag.key == "disk.path" && options.extstore != nil
            try apply(setting, .text(flag.text), .flag(flag.flag), cleansPath: !isExtstore)
        }
        notes += options.warnings
        try applyPaths(of: options)
        user = options.user ?? user
        guard let port = options.port else { return }
        if origins["client.listen"] == nil { settings.clientListen = DefaultListener.everywhere.places }
        for index in settings.clientListen.indices { settings.clientListen[index].port = port }
        origins["client.listen"] = .flag("-p")
    }

    /// Sets the defaults that depend on other settings.
    fileprivate mutating func deriveDefaults() {
        if origins["client.listen"] == nil {
            let listener = DefaultListener(settings, layers)
            (defaultListener, settings.clientListen) = (listener, listener.places)
        }
        let defaults = DerivedDefaults(settings, origins: origins, memoryFile: memoryFile, layers: layers)
        (settings, origins, spareDefaults) = (defaults.settings, defaults.origins, defaults.spare)
        notes += defaults.notes
    }

    /// Each setting with its value in `settings`, which may have changed since, as the file writes it; and its origin.
    package func values(in settings: NodeSettings) -> [(key: String, value: String, origin: String)] {
        (settings.isGateway ? SettingsTable.gateway : SettingsTable.all).map {
            ($0.key, $0.show(settings), "\(origin(of: $0))")
        }
    }

    /// The whole configuration as a TOML file, each line with its origin.
    package func printed() -> String {
        SettingsDocument.render { setting in
            "\(setting.lastKey) = \(setting.show(settings))  # \(origin(of: setting))"
        }
    }
}
