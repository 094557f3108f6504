import ArgumentParser

/// The commands about applications.
struct AppCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "app",
        abstract: "Show an application's hosts, keys and requests.",
        subcommands: [AppShow.self, AppKeys.self, AppWatch.self]
    )
}
