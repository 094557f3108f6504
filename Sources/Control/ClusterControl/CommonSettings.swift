import ClusterCore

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

    /// The settings that `ChangeableSettings.compared` lacks, because earlier releases compare that text as a whole.
    private static let further: [(key: String, group: Group)] = [
        ("client.disable-flush-all", .client), ("client.disable-watch", .client), ("client.listings", .client),
        ("admin.prefix-separator", .client),
        ("cluster.finalize-delay", .cluster), ("store.save-on-stop", .cluster), ("admin.hide-keys", .cluster),
    ]
    /// What digests leave out: the release, and the settings that the cluster adopts, which have a warning of their own.
    private static let undigested: Set<String> = ["version", "replicas", "partition", "fence-delay", "cas-bits"]

    private struct Entry: Hashable {
        var key: String
        var value: String
        var group: Group
        var isFurther = false

        var word: String { "\(key)=\(value)" }
    }

    private var entries: [Entry] = []

    /// The arguments are those of `ChangeableSettings`.
    init(compared: String, all: String) {
        for word in compared.split(separator: " ") {
            let key = String(word.prefix { $0 != "=" })
            let group = Group.allCases.first { $0.file.map { $0 + "-file" } == key } ?? .cluster
            entries.append(Entry(key: key, value: String(word.dropFirst(key.count + 1)), group: group))
        }
        let lines = all.split(separator: "\n")
        for (key, group) in Self.further {
            guard let line = lines.first(where: { $0.hasPrefix(key + " = ") }) else { continue }
            entries.append(Entry(key: key, value: String(line.dropFirst(key.count + 3)), group: group, isFurther: true))
        }
    }

    /// One for each group.
    var digests: [UInt16] {
        Group.allCases.map { group in
            let digested = entries.filter { $0.group == group && !Self.undigested.contains($0.key) }
            return Self.digest(of: digested.map(\.word).joined(separator: " "))
        }
    }

    /// Nil without settings to compare, as in simulations.
    static func digests(of settings: ChangeableSettings) -> [UInt16]? {
        settings.compared.isEmpty ? nil : CommonSettings(compared: settings.compared, all: settings.all).digests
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
