import ArgumentParser
import Settings

/// A command whose flags come from `SettingsTable`.
protocol FlagRole: Sendable {
    /// Nil if the command has no flag for the setting.
    static func help(for setting: Setting) -> ArgumentHelp?
}

/// `--config` and a command's flags for the rows of `SettingsTable`, under their headings.
struct TableFlags<Role: FlagRole>: ParsableArguments {
    @OptionGroup(title: Common.title) private var common: GroupFlags<Role, Common>
    @OptionGroup(title: Common.title) private var file: ConfigFlag
    @OptionGroup(title: Clients.title) private var clients: GroupFlags<Role, Clients>
    @OptionGroup(title: Security.title) private var security: GroupFlags<Role, Security>
    @OptionGroup(title: Cluster.title) private var cluster: GroupFlags<Role, Cluster>
    @OptionGroup(title: Storage.title) private var storage: GroupFlags<Role, Storage>
    @OptionGroup(title: CacheAside.title) private var cacheAside: GroupFlags<Role, CacheAside>
    @OptionGroup(title: Operation.title) private var operation: GroupFlags<Role, Operation>

    init() {}

    var parsed: NodeFlags {
        let groups: [[FlagValue]] = [
            common.values, clients.values, security.values, cluster.values, storage.values, cacheAside.values,
            operation.values,
        ]
        var flags = NodeFlags()
        (flags.file, flags.values) = (file.config, Array(groups.joined()))
        return flags
    }
}

private struct ConfigFlag: ParsableArguments {
    @Option(help: ArgumentHelp("the settings file, in TOML (default: not set)", valueName: "FILE"), completion: .file())
    var config: String?
}

/// The parser creates a group of options from its type alone, so each heading needs a type.
private protocol Heading: Sendable {
    static var group: Setting.Group { get }
}

extension Heading {
    fileprivate static var title: String { group.rawValue }
}

private enum Common: Heading { static let group = Setting.Group.common }
private enum Clients: Heading { static let group = Setting.Group.clients }
private enum Security: Heading { static let group = Setting.Group.security }
private enum Cluster: Heading { static let group = Setting.Group.cluster }
private enum Storage: Heading { static let group = Setting.Group.storage }
private enum CacheAside: Heading { static let group = Setting.Group.cacheAside }
private enum Operation: Heading { static let group = Setting.Group.operation }

/// The flags under one heading.
///
/// The parser finds a type's options by reflection, and passes their values to its decoding initializer. This type
/// implements both from the table, in place of a property for each flag.
private struct GroupFlags<Role: FlagRole, Title: Heading>: ParsableArguments, CustomReflectable {
    private(set) var values: [FlagValue] = []

    private static var flags: [SettingFlag] { SettingFlag.all(in: Title.group, of: Role.self) }

    init() {}

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: SettingFlag.Key.self)
        values = try Self.flags.compactMap { try $0.value(in: container) }
    }

    var customMirror: Mirror { Mirror(self, children: Self.flags.map(\.declaration)) }
}

/// One flag. Its value is text without a default, so that a missing flag hides neither the file nor the environment.
private struct SettingFlag {
    struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    let setting: Setting
    let help: ArgumentHelp

    static func all(in group: Setting.Group, of role: any FlagRole.Type) -> [SettingFlag] {
        SettingsTable.all.compactMap { setting in
            guard setting.group == group, var help = role.help(for: setting) else { return nil }
            help.valueName = setting.valueName
            return SettingFlag(setting: setting, help: help)
        }
    }

    private var name: String { String(setting.flag.dropFirst(2)) }

    private var completion: CompletionKind? {
        switch setting.pathUse {
        case .data: .directory
        case .input, .output: .file()
        case nil: nil
        }
    }

    var declaration: Mirror.Child {
        let long = NameSpecification.customLong(name)
        if setting.valueName.isEmpty { return (name, Flag<Bool>(wrappedValue: false, name: long, help: help)) }
        if setting.kind == .list { return (name, Option<[String]>(wrappedValue: [], name: long, help: help)) }
        return (name, Option<String?>(name: long, help: help, completion: completion))
    }

    /// Nil if the flag was not given.
    func value(in container: KeyedDecodingContainer<Key>) throws -> FlagValue? {
        let key = Key(stringValue: name)
        let text: String?
        if setting.valueName.isEmpty {
            text = try container.decode(Flag<Bool>.self, forKey: key).wrappedValue ? "true" : nil
        } else if setting.kind == .list {
            let parts = try container.decode(Option<[String]>.self, forKey: key).wrappedValue
            text = parts.isEmpty ? nil : parts.joined(separator: ",")
        } else {
            text = try container.decode(Option<String?>.self, forKey: key).wrappedValue
        }
        return text.map { FlagValue(key: setting.key, flag: setting.flag, text: $0) }
    }
}
