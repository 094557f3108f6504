private import ClusterCore
private import FoundationEssentials
private import Glibc
private import Reactor
package import Settings
private import Synchronization

extension CommandContext {
    /// The context of this process.
    package static func process(
        version: String,
        start: @escaping @Sendable (ResolvedSettings) async throws -> Void
    ) -> CommandContext {
        let environment = ProcessInfo.processInfo.environment
        var context = CommandContext(
            version: version,
            environment: environment,
            host: .current(environment: environment),
            output: { write(PlainText.safeLines($0), to: STDOUT_FILENO) },
            draw: { write($0, to: STDOUT_FILENO) },
            complain: { write(PlainText.safeLines($0), to: STDERR_FILENO) },
            readAnswer: { readLine() },
            isInputTerminal: isatty(STDIN_FILENO) == 1,
            isOutputTerminal: isatty(STDOUT_FILENO) == 1,
            readFile: { try readFile($0, bytesMax: $1) },
            start: start
        )
        context.readSecret = { readSecret($0) }
        context.resolves = { host in
            if case .success = Resolver.look(up: HostAndPort(host: host, port: 0)) { true } else { false }
        }
        context.hasFile = { access($0, F_OK) == 0 }
        context.isWritable = { access($0, W_OK | X_OK) == 0 }
        context.replaceFile = { [complain = context.complain] path, text in
            if let advice = try EditedFile(path).replace(with: text) { complain("henge: warning: \(advice)\n") }
        }
        context.lockingFile = { path, body in try EditedFile(path).locking(body) }
        if context.isInputTerminal, context.isOutputTerminal { context.screen = .process }
        context.isErrorTerminal = isatty(STDERR_FILENO) == 1
        context.size = Screen.processSize
        context.hasReader = {
            // poll reports errors and hang-ups even if no events are requested.
            var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
            return poll(&output, 1, 0) <= 0
        }
        context.outputBytes = { bytes in
            guard WholeFile.write(bytes, to: STDOUT_FILENO) || errno == EPIPE else { throw failure("write the value") }
        }
        context.readInput = { try readInput(bytesMax: $0) }
        context.unixMilliseconds = { SystemClock.read().unixMilliseconds }
        context.adminSockets = { [host = context.host] in
            adminSocket(by: environment).map { [$0] } ?? adminSockets(in: host.socketParents)
        }
        context.deniedSocket = { firstDeniedSocket(in: "/run/henge") }
        return context
    }

    private static func firstDeniedSocket(in parent: String) -> String? {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? []
        for name in names.sorted() {
            let path = "\(parent)/\(name)/\(NodeSettings.adminSocketName)"
            if access(path, W_OK) != 0, errno == EACCES { return path }
        }
        return nil
    }

    /// The socket of a running node that was started with these variables, as in a container.
    private static func adminSocket(by environment: [String: String]) -> String? {
        var paths = [environment["HENGE_ADMIN_SOCKET"]].compactMap(\.self)
        if let directory = environment["HENGE_DATA_DIR"], !directory.isEmpty {
            paths.append("\(directory)/\(NodeSettings.adminSocketName)")
            // The image's entry point uses this place if the directory is read-only. Any user can create it.
            let spare = "/dev/shm/henge/\(NodeSettings.adminSocketName)"
            var status = stat()
            if access(directory, W_OK) != 0, lstat(spare, &status) == 0, status.st_uid == geteuid() {
                paths.append(spare)
            }
        }
        return paths.first { !$0.isEmpty && isListening($0) }
    }

    private static func isListening(_ path: String) -> Bool {
        guard let descriptor = try? LocalListener.connect(to: path) else { return false }
        Socket.close(descriptor)
        return true
    }

    /// The sockets of nodes that run, in directories of theirs below `parents`.
    private static func adminSockets(in parents: [String]) -> [String] {
        var found: [String] = []
        for parent in parents {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? []
            for name in names.sorted() where access("\(parent)/\(name)/\(BridgeFlags.stateFileName)", F_OK) != 0 {
                let path = "\(parent)/\(name)/\(NodeSettings.adminSocketName)"
                if isListening(path) { found.append(path) }
            }
        }
        return found
    }

    private static func readInput(bytesMax: Int) throws(CommandError) -> [UInt8] {
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count <= bytesMax {
            let count = read(STDIN_FILENO, &part, part.count)
            if count == 0 { return bytes }
            guard count > 0 || errno == EINTR else { throw failure("read the value") }
            bytes += part.prefix(max(0, count))
        }
        throw CommandError(
            .failed,
            "the value is too large: the maximum for any node is \(Units.text(bytes: bytesMax))"
        )
    }

    /// The error of the system call that has just failed.
    private static func failure(_ attempt: String) -> CommandError {
        let reason = String(cString: strerror(errno))
        return CommandError(.failed, "cannot \(attempt): \(reason)")
    }

    private static func readSecret(_ question: String) -> String? {
        var settings = termios()
        guard tcgetattr(STDIN_FILENO, &settings) == 0 else { return readLine() }
        write(PlainText.safe(question), to: STDERR_FILENO)
        var silent = settings
        silent.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent)
        defer {
            tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
            write("\n", to: STDERR_FILENO)
        }
        return readLine()
    }

    private static func write(_ text: String, to descriptor: Int32) {
        // A reader that went away (`henge status | head -1`) is no error.
        _ = WholeFile.write(Array(text.utf8), to: descriptor)
    }

    /// Reads a text file of at most so many bytes. Throws a `CommandError` that names it.
    package static func readFile(_ path: String, bytesMax: Int) throws(CommandError) -> String {
        let bytes: [UInt8]?
        do throws(SystemError) {
            bytes = try WholeFile.read(path, bytesMax: bytesMax)
        } catch {
            throw CommandError(.usage, "\(error)")
        }
        guard let bytes else { throw CommandError(.usage, "cannot read \(path): no such file") }
        guard bytes.count <= bytesMax else { throw CommandError(.usage, "\(path) is larger than \(bytesMax) bytes") }
        do throws(SettingsError) {
            return try TextFile.decode(bytes, name: path)
        } catch {
            throw CommandError(.usage, error.description)
        }
    }
}
