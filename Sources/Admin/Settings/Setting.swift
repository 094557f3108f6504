/// One setting: a row of `SettingsTable`.
package struct Setting: Sendable {
    /// How flags and variables treat a value.
    package enum Kind: Hashable, Sendable {
        /// Quotes and whitespace can be part of it.
        case text
        /// A repeated flag adds to it.
        case list
        /// A number, a choice or an address.
        case word
    }

    /// Whether the nodes of a cluster must agree on a setting, and what checks that.
    package enum Scope: Hashable, Sendable {
        case local
        /// `henge status` and `henge doctor` report a difference. It needs no other code.
        case compared
        /// It has a check of its own: in the handshake, or in `ChangeableSettings.compared`.
        case checked
        /// It is part of `ClusterSettings`. The cluster log records it when all members agree, and gateways follow that.
        case adopted
    }

    /// What `henge reload` does with a setting.
    package enum Reload: Hashable, Sendable {
        /// A change needs a restart.
        case nothing
        case value
        /// The file is read again, also when it changes. A new path needs a restart, except that of a first users file.
        case fileContents
    }

    /// What a process runs as.
    package enum Role: String, CaseIterable, Hashable, Sendable {
        /// A member that stores items.
        case node
        case witness
        case gateway
    }

    /// A heading of `--help`.
    package enum Group: String, CaseIterable, Hashable, Sendable {
        case common = "Common options"
        case clients = "Clients"
        case security = "Security"
        case cluster = "Cluster"
        case storage = "Storage"
        case cacheAside = "Cache-aside"
        case operation = "Operation"
    }

    /// The key path in the file: `name`, `cluster.replicas`.
    package let key: String
    /// With its dashes.
    package let flag: String
    let field: SettingField
    package let group: Group
    /// The roles that use it. A gateway refuses any other setting, and a member warns that it ignores it.
    package let roles: [Role]
    package let scope: Scope
    package let reload: Reload
    /// How a node's default is chosen, if it depends on the host or on other settings.
    package let computedDefault: String?
    /// A gateway's default, if `computedDefault` does not apply to gateways.
    package let gatewayDefault: String?
    private let summary: String
    /// The text for `henge gateway --help`.
    package let gatewayHelp: String

    /// - Parameters:
    ///   - help: without what the other arguments say already.
    ///   - gatewayHelp: where `help` does not fit a gateway.
    init(
        _ key: String,
        _ flag: String,
        _ field: SettingField,
        group: Group,
        roles: [Role] = Role.allCases,
        scope: Scope = .local,
        reload: Reload = .nothing,
        help: String,
        gatewayHelp: String? = nil,
        computedDefault: String? = nil,
        gatewayDefault: String? = nil
    ) {
        (self.key, self.flag, self.field) = (key, flag, field)
        (self.group, self.roles, self.scope, self.reload) = (group, roles, scope, reload)
        (summary, self.gatewayHelp) = (help, gatewayHelp ?? help)
        (self.computedDefault, self.gatewayDefault) = (computedDefault, gatewayDefault)
    }

    package var kind: Kind { field.kind }
    /// What the help calls a value; empty if the flag takes none.
    package var valueName: String { field.valueName }
    /// Nil if the value is not a path.
    package var pathUse: GivenPath.Use? { field.pathUse }
    package var isClusterWide: Bool { scope != .local }

    /// The text for `henge serve --help`, the sample and the manual.
    package var help: String {
        switch scope {
        case .local: roles == [.gateway] ? "for 'henge gateway' only: \(summary)" : summary
        case .compared, .checked: "\(summary); must be the same on all nodes"
        case .adopted: "\(summary); the cluster adopts a new value when all members have it"
        }
    }

    /// The value as the file writes it.
    package func show(_ settings: NodeSettings) -> String { field.show(settings) }

    /// The environment variable: `HENGE_CLUSTER_REPLICAS`.
    package var environmentName: String {
        "HENGE_"
            + key.map { character in character == "." || character == "-" ? "_" : character.uppercased() }.joined()
    }

    /// The table of the file that holds it; empty for the top level.
    package var section: String {
        key.firstIndex(of: ".").map { String(key[..<$0]) } ?? ""
    }

    /// The key within its table.
    package var lastKey: String {
        key.firstIndex(of: ".").map { String(key[key.index(after: $0)...]) } ?? key
    }
}
