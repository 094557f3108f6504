import Glibc
import HengeCommands
import Reactor

/// A process that runs from a directory without a service manager. Nothing restarts it.
struct BackgroundProcess: Supervisor {
    /// `POSIX_SPAWN_SETSID`, which the Glibc module lacks.
    private static let newSession: Int32 = 0x80
    private static let logTailBytes = 4096
    /// Variables that would override the settings file, or that belong to the caller's own service.
    private static let droppedPrefixes = [
        "HENGE_", "STATE_DIRECTORY", "RUNTIME_DIRECTORY", "NOTIFY_", "WATCHDOG_", "JOURNAL_",
    ]

    private let arguments: [String]
    private let environment: [String: String]
    private let logPath: String
    private let pidPath: String

    init(_ instance: Instance, environment: [String: String]) {
        arguments = [instance.application == nil ? "serve" : "gateway", "--config", instance.settingsPath]
        var environment = environment.filter { name, _ in !Self.droppedPrefixes.contains(where: name.hasPrefix) }
        environment["STATE_DIRECTORY"] = instance.stateDirectory
        self.environment = environment
        (logPath, pidPath) = (
            "\(instance.directory)/\(instance.name).log", "\(instance.directory)/\(instance.name).pid"
        )
    }

    var name: String { "'henge \(arguments.joined(separator: " "))'" }

    func isRunning() throws -> Bool { try runningProcess() != nil }

    func stop() throws {
        if let process = try runningProcess() { kill(process, SIGTERM) }
    }

    private func runningProcess() throws -> pid_t? {
        let text = String(decoding: try Files.bytes(pidPath) ?? [], as: UTF8.self)
        guard let process = pid_t(text.filter { !$0.isWhitespace }), process > 0 else { return nil }
        if waitpid(process, nil, WNOHANG) == 0 { return process }
        // Another program may have the id by now.
        let words = ((try? WholeFile.read("/proc/\(process)/cmdline")) ?? []).split(separator: 0)
        return words.dropFirst().map { String(decoding: $0, as: UTF8.self) } == arguments ? process : nil
    }

    func start() throws -> String? {
        if try isRunning() { return nil }
        var (actions, attributes, signals) = (posix_spawn_file_actions_t(), posix_spawnattr_t(), sigset_t())
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, logPath, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // Dispatch's threads block SIGTERM, and a child inherits that.
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | Self.newSession))
        let program = Files.absolute("/proc/self/exe")
        let vectors = [[program] + arguments, environment.map { "\($0)=\($1)" }].map { $0.map { strdup($0) } + [nil] }
        defer { for text in vectors.joined() { free(text) } }
        var process: pid_t = 0
        let code = posix_spawn(&process, program, &actions, &attributes, vectors[0], vectors[1])
        guard code == 0 else { throw CommandError(.failed, "cannot start \(name): \(SystemError.describe(code))") }
        try Files.write(Array("\(process)\n".utf8), to: pidPath)
        return "started process \(process), which logs to \(logPath); to stop it, run 'kill \(process)'"
    }

    func lastWords() -> String {
        let descriptor = open(logPath, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        var tail = [UInt8](repeating: 0, count: Self.logTailBytes)
        let count = pread(descriptor, &tail, tail.count, max(0, lseek(descriptor, 0, SEEK_END) - tail.count))
        let line = tail.prefix(max(0, count)).split(separator: UInt8(ascii: "\n")).last ?? []
        return "\(String(decoding: line, as: UTF8.self)); see \(logPath)"
    }
}
