/// The settings that a process was given, although its role does not use them.
struct UnusedSettings {
    private let role: Setting.Role
    private let given: [(setting: Setting, origin: SettingOrigin)]

    init(by role: Setting.Role, origins: [String: SettingOrigin]) {
        self.role = role
        given = SettingsTable.all.compactMap { setting in
            guard !setting.roles.contains(role), let origin = origins[setting.key] else { return nil }
            if case .derived = origin { return nil }
            return (setting, origin)
        }
    }

    /// A gateway refuses them.
    var faults: [SettingsError] {
        guard role == .gateway else { return [] }
        return given.map { setting, origin in
            let remedy =
                setting.scope == .adopted
                ? ", which follows the cluster: remove it here, and set it on all nodes" : ": remove it"
            return SettingsError("\(setting.key) does not apply to a gateway\(remedy)").at(origin)
        }
    }

    /// A member starts with them. A witness gets one line for all of a node's settings, because it may share their file.
    var warnings: [String] {
        guard role != .gateway else { return [] }
        var warnings: [String] = []
        var ofNodes: [String] = []
        for (setting, origin) in given {
            if setting.roles.contains(.node) {
                ofNodes.append(setting.key)
            } else {
                warnings.append(
                    "\(origin): \(setting.key) is for gateways only, and a node ignores it: set it on the gateways"
                )
            }
        }
        if !ofNodes.isEmpty {
            warnings.append("a witness has no items or clients, and does not use \(ofNodes.joined(separator: ", "))")
        }
        return warnings
    }
}
