import ClusterCore

/// A setting that nodes compare by its line in `ChangeableSettings.all`.
package struct ComparedSetting: Hashable, Sendable {
    let key: String
    let defaultValue: String
    let concernsWitnesses: Bool

    package init(key: String, defaultValue: String, concernsWitnesses: Bool) {
        (self.key, self.defaultValue, self.concernsWitnesses) = (key, defaultValue, concernsWitnesses)
    }
}

/// A node's values of the files and settings that must be equal on all nodes, as words `key=value`. A file's value is a hash.
struct CommonSettings: Hashable, Sendable {
    /// Node reports have a digest for each, in this order.
    enum Group: Int, CaseIterable, Sendable {
        case usersFile
        case tokensFile
        case gatewaysFile
        case client
        case cluster

        /// What a message calls the file; nil for a group of settings.
        var file: String? {
            switch self {
            case .usersFile: "users"
            case .tokensFile: "tokens"
            case .gatewaysFile: "gateways"
            case .client, .cluster: nil
            }
        }

        /// A witness serves neither clients nor their gateways.
        var concernsWitnesses: Bool { self == .tokensFile || self == .cluster }
    }

    /// These further settings are always digested, in this order. Any other counts only while it is not at its default, so
    /// that the digests of two releases agree. The list is part of the format of node reports, and never grows.
    private static let alwaysDigested = [
        "client.disable-flush-all", "client.disable-watch", "client.listings", "admin.prefix-separator",
        "cluster.finalize-delay", "store.save-on-stop", "admin.hide-keys",
    ]
    /// What digests leave out: the release, and the settings that the cluster adopts, which have a warning of their own.
    private static let undigested: Set<String> = ["version", "replicas", "partition", "fence-delay", "cas-bits"]

    private struct Entry: Hashable {
        var key: String
        var value: String
        var group: Group
        var isDigested: Bool
        var isFurther = false

        var word: String { "\(key)=\(value)" }
    }

    private var entries: [Entry] = []

    /// The arguments are those of `ChangeableSettings`.
    init(commonSettings: String, all: String, further: [ComparedSetting]) {
        for word in commonSettings.split(separator: " ") {
            let key = String(word.prefix { $0 != "=" })
            let group = Group.allCases.first { $0.file.map { $0 + "-file" } == key } ?? .cluster
            let value = String(word.dropFirst(key.count + 1))
            entries.append(Entry(key: key, value: value, group: group, isDigested: !Self.undigested.contains(key)))
        }
        let lines = all.split(separator: "\n")
        let first = Self.alwaysDigested.compactMap { key in further.first { $0.key == key } }
        for setting in first + further.filter({ !first.contains($0) }) {
            guard let line = lines.first(where: { $0.hasPrefix(setting.key + " = ") }) else { continue }
            let value = String(line.dropFirst(setting.key.count + 3))
            entries.append(
                Entry(
                    key: setting.key,
                    value: value,
                    group: setting.concernsWitnesses ? .cluster : .client,
                    isDigested: first.contains(setting) || value != setting.defaultValue,
                    isFurther: true
                )
            )
        }
    }

    /// One digest for each group.
    var digests: [UInt16] {
        Group.allCases.map { group in
            let digested = entries.filter { $0.group == group && $0.isDigested }
            return Self.digest(of: digested.map(\.word).joined(separator: " "))
        }
    }

    /// Nil without settings to compare, as in simulations.
    static func digests(of settings: ChangeableSettings) -> [UInt16]? {
        if settings.commonSettings.isEmpty { return nil }
        return CommonSettings(
            commonSettings: settings.commonSettings,
            all: settings.all,
            further: settings.furtherCompared
        ).digests
    }

    static func digest(of text: String) -> UInt16 { UInt16(truncatingIfNeeded: KeyHash.hash(Array(text.utf8))) }

    /// The words of a group that can be compared with another node's.
    ///
    /// - Parameter isUpgrading: leaves out the program's version, and the settings that only one of two releases has.
    func words(of group: Group, comparedWith other: CommonSettings, isUpgrading: Bool) -> [String] {
        entries.filter { entry in
            guard entry.group == group, !(isUpgrading && entry.key == "version") else { return false }
            let needsBoth = entry.isFurther || (isUpgrading && group.file == nil)
            return !needsBoth || other.entries.contains { $0.key == entry.key }
        }.map(\.word)
    }
}
