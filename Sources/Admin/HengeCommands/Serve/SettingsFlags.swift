import ArgumentParser
import Settings

/// The flags that set up a node. `MemcachedOptions` reads memcached's.
struct SettingsFlags: ParsableArguments {
    enum Role: FlagRole {
        static func help(for setting: Setting) -> ArgumentHelp? {
            setting.roles.contains(.node) ? ArgumentHelp(setting.nodeFlagHelp) : nil
        }
    }

    @OptionGroup var table: TableFlags<Role>
    @OptionGroup(title: "Options of memcached") var memcached: CommonMemcachedFlags

    func parsed(in context: CommandContext) -> NodeFlags {
        var flags = table.parsed
        (flags.memcachedFile, flags.memcachedArguments) = (memcached.memcachedConfig, context.memcachedArguments)
        return flags
    }
}

extension NodeFlags {
    /// The settings of a node: these flags over the environment over the file over defaults.
    func resolve(in context: CommandContext) throws -> ResolvedSettings {
        var layers = SettingsLayers(host: context.host)
        try layers.take(self) { try context.readFile($0, SettingsFile.bytesMax) }
        (layers.environment, layers.hasFile) = (context.environment, context.hasFile)
        layers.isWritable = context.isWritable
        return try layers.resolve()
    }
}
