import CLinux
import ClusterCore
import Glibc

/// A program with its arguments and environment.
package struct Program: Sendable {
    /// Output beyond this is dropped.
    private static let outputBytesMax = 64 << 10

    package var path: String
    /// The first one is the program's name.
    package var arguments: [String]
    package var environment: [String: String]

    package init(path: String, arguments: [String], environment: [String: String]) {
        self.path = path
        self.arguments = arguments
        self.environment = environment
    }

    /// The signal that this process gets when its parent dies; 0 is none. Only the main thread knows it.
    package static var parentDeathSignal: Int32 { clinux_parent_death_signal() }

    /// Runs it as a child without this process's descriptors, and waits. It is killed after `milliseconds`.
    ///
    /// - Returns: its standard output and error together, and its status as from `waitpid`.
    package func run(milliseconds: UInt64) throws(SystemError) -> (output: [UInt8], status: Int32) {
        let operation = SystemError.Operation.other("run \(path)")
        var pair: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
            throw .last(operation)
        }
        defer { close(pair[0]) }
        let (process, code) = withVectors { (clinux_spawn(path, $0, $1, pair[1]), errno) }
        close(pair[1])
        guard process > 0 else { throw SystemError(operation, code) }
        let deadline = SystemClock.monotonic().advanced(byMilliseconds: milliseconds)
        var (output, part) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
        var (status, isAtEnd): (Int32, Bool) = (0, false)
        while !isAtEnd || waitpid(process, &status, WNOHANG) == 0 {
            guard SystemClock.monotonic() < deadline else {
                kill(process, SIGKILL)
                waitpid(process, &status, 0)
                throw SystemError(operation, ETIMEDOUT)
            }
            var request = pollfd(fd: isAtEnd ? -1 : pair[0], events: Int16(POLLIN), revents: 0)
            guard poll(&request, 1, isAtEnd ? 1 : 100) > 0 else { continue }
            let count = read(pair[0], &part, part.count)
            isAtEnd = count == 0
            if count > 0, output.count < Self.outputBytesMax { output += part[..<count] }
        }
        return (output, status)
    }

    /// Starts it as a child with only these descriptors besides the standard ones, and does not wait. This thread must
    /// then end the process.
    package func start(keeping descriptors: [Int32]) throws(SystemError) -> ProcessHandle {
        let operation = SystemError.Operation.other("start \(path)")
        Self.closeOnExec(allBut: descriptors)
        let (process, code) = withVectors { (clinux_spawn(path, $0, $1, -1), errno) }
        guard process > 0 else { throw SystemError(operation, code) }
        let descriptor = clinux_pidfd_open(process)
        guard descriptor >= 0 else {
            let error = SystemError.last(operation)
            kill(process, SIGKILL)
            waitpid(process, nil, 0)
            throw error
        }
        return ProcessHandle(descriptor: descriptor)
    }

    /// Replaces this process, and keeps only these descriptors besides the standard ones. Returns only if that fails.
    package func execute(keeping descriptors: [Int32], parentDeathSignal: Int32) -> SystemError {
        Self.closeOnExec(allBut: descriptors)
        // The program inherits this thread's signal mask, and Dispatch's threads block SIGTERM.
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        clinux_set_parent_death_signal(parentDeathSignal)
        return withVectors {
            execve(path, $0, $1)
            return .last(.other("execute \(path)"))
        }
    }

    /// The calling thread no longer shares its descriptors afterwards, so it must end or replace the process.
    private static func closeOnExec(allBut descriptors: [Int32]) {
        // Libraries open some descriptors without close-on-exec.
        if clinux_close_all_on_exec() != 0 {
            for descriptor in Descriptors.open() { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        }
        for descriptor in descriptors { _ = fcntl(descriptor, F_SETFD, 0) }
    }

    private typealias Vector = [UnsafeMutablePointer<CChar>?]

    private func withVectors<Result>(_ body: (_ arguments: Vector, _ environment: Vector) -> Result) -> Result {
        let vectors = [arguments, environment.map { "\($0)=\($1)" }].map { $0.map { strdup($0) } + [nil] }
        defer { for text in vectors.joined() { free(text) } }
        return body(vectors[0], vectors[1])
    }
}
