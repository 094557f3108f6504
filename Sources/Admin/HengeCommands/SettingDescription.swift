import Settings

/// What the manual states about a setting in addition to its row in `SettingsTable`.
struct SettingDescription {
    /// What `henge reload` does with a setting.
    enum Reload {
        /// A change needs a restart.
        case nothing
        case value
        /// The file is read again, but a new path needs a restart.
        case fileContents
    }

    /// A test compares these with `NodeSettings.takeLive(from:)`.
    private static let reloadedValues: Set<String> = [
        "client.max-connections", "client.idle-timeout", "cluster.replicas", "cluster.partition", "cluster.fill-delay",
        "cluster.fence-delay", "cluster.cas-bits", "cluster.finalize-delay", "cluster.rebalance-rate",
        "store.save-on-stop", "cache-aside.prefixes", "cache-aside.wait", "cache-aside.window", "stop.delay",
        "log.level", "cluster.max-gateway-links", "store.compression",
    ]
    private static let reloadedFiles: Set<String> = [
        "client.tls-certificate", "client.tls-key", "client.tls-client-ca", "client.users-file", "admin.tokens-file",
        "admin.tls-certificate", "admin.tls-key", "cluster.gateways-file", "cluster.gateway-key-file",
    ]
    /// The settings that nodes compare with each other, and those without which they cannot communicate.
    private static let clusterWide: Set<String> = [
        "client.users-file", "cluster.name", "cluster.key-file", "cluster.gossip", "cluster.replicas",
        "cluster.partition", "cluster.fence-delay", "cluster.cas-bits", "cluster.fill-delay", "store.max-item-size",
        "admin.tokens-file", "cluster.gateways-file", "cache-aside.prefixes", "cache-aside.wait", "cache-aside.window",
    ]
    private static let computedDefaults: [String: String] = [
        "name": "the host name up to the first dot",
        "data-dir": """
        '$STATE_DIRECTORY' under systemd, '/var/lib/henge/NAME' for root, otherwise '$XDG_STATE_HOME/henge/NAME' \
        or '~/.local/state/henge/NAME'
        """,
        "workers": "the number of processors, within the CPU affinity and the cgroup's quota",
        "admin.socket": "'admin.sock' in '$RUNTIME_DIRECTORY' under systemd, otherwise in the data directory",
    ]

    /// All settings, in the order of the table.
    static var all: [SettingDescription] {
        // A fixed host keeps the manual the same on every machine.
        let defaults = NodeSettings(host: HostFacts(name: "n1", processors: 4, isRoot: true))
        return SettingsTable.all.map { setting in
            SettingDescription(setting: setting, defaultValue: setting.isDefaultComputed ? nil : setting.show(defaults))
        }
    }

    let setting: Setting
    /// The default in TOML syntax; nil if it depends on the host.
    let defaultValue: String?

    /// How the default is chosen, if it depends on the host.
    var computedDefault: String? { Self.computedDefaults[setting.key] }

    var reload: Reload {
        if Self.reloadedValues.contains(setting.key) { return .value }
        return Self.reloadedFiles.contains(setting.key) ? .fileContents : .nothing
    }

    var isClusterWide: Bool { Self.clusterWide.contains(setting.key) }

    /// The help text followed by all other facts, for the man page.
    var paragraph: String {
        var sentences = [ManualText.sentence(setting.help)]
        if let computedDefault { sentences.append("Default: \(computedDefault).") }
        switch reload {
        case .nothing: break
        case .value: sentences.append("Reloadable.")
        case .fileContents: sentences.append("The file is reloadable.")
        }
        if isClusterWide { sentences.append("Cluster-wide.") }
        sentences.append("(\(setting.flag), \(setting.environmentName))")
        return sentences.joined(separator: " ")
    }
}
