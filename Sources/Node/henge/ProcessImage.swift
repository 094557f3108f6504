import FoundationEssentials
import Glibc
import Reactor

/// What this process was started with, so that it can start again under the same process id.
struct ProcessImage {
    private let program: String
    private let inheritedDescriptors: [Int32]

    /// Call it before the process opens any socket.
    init() {
        program = Self.programPath()
        inheritedDescriptors = Self.openDescriptors().filter { fcntl($0, F_GETFD) == 0 }
    }

    /// Executes the program again with the same arguments and environment. Returns only if that fails.
    func execute() -> SystemError {
        // Libraries open some descriptors without close-on-exec.
        for descriptor in Self.openDescriptors() where !inheritedDescriptors.contains(descriptor) {
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
        // These two must not end the process before it watches signals again. It reads its settings anyway.
        signal(SIGHUP, SIG_IGN)
        signal(SIGUSR1, SIG_IGN)
        // The program inherits this thread's signal mask, and Dispatch's threads block SIGTERM.
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        execv(program, CommandLine.unsafeArgv)
        return .last(.other("execute \(program)"))
    }

    /// The path by which the program was started, if it can be found. The kernel names the process after the path that
    /// is executed, so neither `/proc/self/exe` nor the target of a symbolic link would keep the name.
    private static func programPath() -> String {
        let link = "/proc/self/exe"
        guard let file = resolved(link), let command = CommandLine.arguments.first else { return link }
        let directories = (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":")
        let candidates = command.contains("/") ? [command] : directories.map { "\($0)/\(command)" }
        return candidates.first { resolved($0) == file } ?? file
    }

    private static func resolved(_ path: String) -> String? {
        guard let result = realpath(path, nil) else { return nil }
        defer { free(result) }
        return String(cString: result)
    }

    /// Without standard input, output and error.
    private static func openDescriptors() -> [Int32] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        return names.compactMap { Int32($0) }.filter { $0 > STDERR_FILENO }
    }
}
