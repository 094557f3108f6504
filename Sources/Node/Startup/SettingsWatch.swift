import HengeCommands
import Settings

/// The settings files of a running process, and how they differ from the settings in effect.
struct SettingsWatch: Sendable {
    private var files: WatchedFiles
    /// The keys whose values in the files are not in effect, as of the last valid reading.
    private var pending: (reload: [String], restart: [String]) = ([], [])

    init(_ resolved: ResolvedSettings) { files = WatchedFiles([resolved.flags.file, resolved.flags.memcachedFile]) }

    /// For a start, which has parsed the files some time ago.
    init(startingWith resolved: ResolvedSettings) {
        self.init(resolved)
        if resolved.isAppliedOnChange { files.forgetContent() }
    }

    var isUnusable: Bool { files.problem != nil }

    var warnings: [String] {
        if let problem = files.problem { return ["\(problem); the settings in effect stay until you correct the file"] }
        return [(pending.reload, "'henge reload'"), (pending.restart, "a restart")].filter { !$0.0.isEmpty }.map {
            "changed settings wait for \($1): \($0.joined(separator: ", "))"
        }
    }

    /// Returns the settings of the files, if those have changed and can be used.
    mutating func poll(_ running: ResolvedSettings) -> ResolvedSettings? {
        files.poll { () throws(CommandError) in try Self.readAgain(running) }
    }

    /// Notes what `newer` has and `running` lacks.
    mutating func compare(_ running: ResolvedSettings, with newer: ResolvedSettings) {
        var reloaded = running
        let first = reloaded.takeFirstUsersFile(from: newer)
        let (taken, waiting) = reloaded.takeLive(from: newer)
        // A witness may share its file with nodes.
        func isUsed(_ key: String) -> Bool { SettingsTable.setting(key)?.roles.contains(running.settings.role) == true }
        pending = ((first + taken).filter(isUsed), waiting.filter(isUsed))
    }

    static func readAgain(_ running: ResolvedSettings) throws(CommandError) -> ResolvedSettings {
        do {
            return try running.readAgain { try CommandContext.readFile($0, bytesMax: SettingsFile.bytesMax) }
        } catch {
            throw CommandError(.usage, "\(error)")
        }
    }
}
