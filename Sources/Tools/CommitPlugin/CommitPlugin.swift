import FoundationEssentials
import PackagePlugin

/// Runs `ops/write-commit` in every build. The manifest or a prebuild command could miss a new commit, because SwiftPM
/// caches their results.
@main
struct CommitPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let script = context.package.directoryURL.appending(path: "ops/write-commit")
        let source = context.pluginWorkDirectoryURL.appending(path: "Commit.swift")
        // The script touches its own input, so the command is always out of date.
        let stamp = context.pluginWorkDirectoryURL.appending(path: "stamp")
        try Data().write(to: stamp)
        return [
            .buildCommand(
                displayName: "Writing the commit",
                executable: URL(filePath: "/bin/sh"),
                arguments: [script, source, stamp].map { $0.path(percentEncoded: false) },
                inputFiles: [stamp],
                outputFiles: [source]
            )
        ]
    }
}
