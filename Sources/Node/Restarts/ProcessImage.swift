import FoundationEssentials
import Glibc
package import Reactor

/// What this process was started with, so that it can start again under the same process id.
package struct ProcessImage: Sendable {
    /// These variables pass from one program to the next in a hot restart.
    private static let bundleVariable = "_HENGE_BUNDLE"
    private static let programVariable = "_HENGE_PROGRAM"
    private static let senderVariable = "_HENGE_SENDER"
    /// Still the running program after an upgrade has replaced its file.
    static let runningProgram = "/proc/self/exe"

    /// Its path is absolute, and stays the same through all restarts.
    private(set) var program: Program
    /// The socket that the previous program of this process has left.
    let bundle: DescriptorBundle?
    /// Nil unless this is an interim process.
    package let interim: InterimProcess?
    private let inheritedDescriptors: [Int32]
    private let parentDeathSignal = Program.parentDeathSignal

    /// Call it on the main thread, before the process opens any socket.
    package init() {
        var environment = ProcessInfo.processInfo.environment
        let socket = environment.removeValue(forKey: Self.bundleVariable).flatMap { Int32($0) }
        let path = environment.removeValue(forKey: Self.programVariable) ?? Self.programPath(environment)
        interim = environment.removeValue(forKey: Self.senderVariable).flatMap { Int32($0) }.map { .init(socket: $0) }
        // The descriptors that these describe are not passed on.
        environment = environment.filter { !$0.key.hasPrefix("LISTEN_") }
        program = Program(path: path, arguments: CommandLine.arguments, environment: environment)
        bundle = socket.map(DescriptorBundle.init(socket:))
        let isFromSystemd = ProcessInfo.processInfo.environment["LISTEN_FDS"] != nil
        inheritedDescriptors =
            isFromSystemd ? [] : Descriptors.open().filter { $0 != socket && fcntl($0, F_GETFD) == 0 }
    }

    /// The same with changes to the environment of the next programs; nil removes a variable.
    package func setting(_ variables: [String: String?]) -> ProcessImage {
        var image = self
        for (name, value) in variables { image.program.environment[name] = value }
        return image
    }

    /// The file that a restart executes.
    package var installedPath: String { program.path }

    /// Whether the unit lets an interim process outlive its main process.
    package var allowsInterim: Bool { program.environment[InterimProcess.permissionVariable] == "1" }

    /// Executes the installed program with the same arguments and environment. Returns only if that fails.
    ///
    /// - Parameter isFallback: execute the running program instead.
    package func execute(passing bundle: DescriptorBundle? = nil, isFallback: Bool = false) -> SystemError {
        var next = program
        next.environment[Self.programVariable] = program.path
        next.environment[Self.bundleVariable] = bundle.map { String($0.socket) }
        if isFallback { next.path = Self.runningProgram }
        // These must not end the process before it watches signals again. It reads its settings anyway.
        for number in [SIGHUP, SIGUSR1, SIGUSR2] { signal(number, SIG_IGN) }
        let kept = inheritedDescriptors + (bundle.map { [$0.socket] } ?? [])
        return next.execute(keeping: kept, parentDeathSignal: parentDeathSignal)
    }

    /// Starts the installed program as an interim process. Nil if the unit does not allow one.
    func startInterim(
        passing bundle: DescriptorBundle,
        _ sender: DescriptorBundle.Sender
    ) throws(SystemError) -> ProcessHandle? {
        guard allowsInterim else { return nil }
        var next = program
        next.environment[Self.bundleVariable] = String(bundle.socket)
        next.environment[Self.senderVariable] = String(sender.socket)
        // systemd accepts notifications only from the main process.
        next.environment["NOTIFY_SOCKET"] = nil
        return try next.start(keeping: [bundle.socket, sender.socket])
    }

    /// The path by which the program was started, if it can be found. The kernel names the process after the path that
    /// is executed, and an upgrade may change a symbolic link, so links are not resolved.
    private static func programPath(_ environment: [String: String]) -> String {
        guard let file = resolved(runningProgram), let command = CommandLine.arguments.first else {
            return runningProgram
        }
        let directories = (environment["PATH"] ?? "").split(separator: ":")
        let candidates = command.contains("/") ? [command] : directories.map { "\($0)/\(command)" }
        guard let found = candidates.first(where: { resolved($0) == file }) else { return file }
        return found.hasPrefix("/") ? found : resolved(".").map { "\($0)/\(found)" } ?? file
    }

    static func resolved(_ path: String) -> String? {
        guard let result = realpath(path, nil) else { return nil }
        defer { free(result) }
        return String(cString: result)
    }
}
