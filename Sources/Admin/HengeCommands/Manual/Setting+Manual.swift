import Settings

// How the help and the manual word the facts of a setting.

extension Setting {
    private static let gatewayDefaults = NodeSettings(host: .example, isGateway: true)

    /// A node's default in TOML syntax; nil if it depends on the host.
    var fixedDefault: String? { computedDefault == nil ? show(.example) : nil }

    var nodeFlagHelp: String { help + note(default: computedDefault ?? flagValue(in: .example)) }

    var gatewayFlagHelp: String {
        gatewayHelp + note(default: gatewayDefault ?? computedDefault ?? flagValue(in: Self.gatewayDefaults))
    }

    /// `computedDefault` for the manual, which describes gateways too.
    var computedDefaults: String? {
        guard let computedDefault, let gatewayDefault else { return computedDefault }
        return "\(computedDefault). For a gateway: \(gatewayDefault)"
    }

    /// A default without TOML's quotes and brackets. Empty if it is unset, or if the flag takes no value.
    private func flagValue(in defaults: NodeSettings) -> String {
        valueName.isEmpty ? "" : show(defaults).filter { $0 != "\"" && $0 != "[" && $0 != "]" }
    }

    private func note(default value: String) -> String {
        if value.isEmpty { return group == .common ? " (default: not set)" : "" }
        return " (default: \(value))"
    }

    /// The help text followed by all other facts, for the man page.
    var paragraph: String {
        var sentences = [ManualText.sentence(help)]
        if let computedDefaults { sentences.append("Default: \(computedDefaults).") }
        switch reload {
        case .nothing: break
        case .value: sentences.append("Reloadable.")
        case .fileContents: sentences.append("The file is reloadable.")
        }
        sentences.append("Used by: \(roles.map(\.rawValue).joined(separator: ", ")).")
        if isClusterWide { sentences.append("Cluster-wide.") }
        sentences.append("(\(flag), \(environmentName))")
        return sentences.joined(separator: " ")
    }
}
