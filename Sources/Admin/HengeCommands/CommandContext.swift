package import AdminServer
import ClusterCore
package import Settings

/// How a command ended, as an exit code.
package enum ExitStatus: Int32, CaseIterable, Hashable, Sendable {
    case done = 0
    case failed = 1
    /// A wrong flag, an unreadable file, a port in use.
    case usage = 2
    /// `status`: requests wait or fail. `doctor`: something was found.
    case degraded = 3
    /// A safety check refused the operation.
    case refused = 4
    /// No node answered.
    case unreachable = 5
    /// `serve`: a port is taken or an address is missing, perhaps only for a moment.
    case portTaken = 6
    /// `serve`, `gateway`: systemd is to start the next process. The shipped unit names this number.
    case restarting = 75
    /// Waiting took too long; the operation continues.
    case timedOut = 124
    /// Interrupted; the operation continues.
    case interrupted = 130

    /// For the manual.
    var meaning: String {
        switch self {
        case .done: "Success."
        case .failed: "Failure. For 'get' and 'del': the key was not found."
        case .usage: "Usage error: an invalid flag or setting, or an unreadable file."
        case .degraded: "The cluster is degraded or down ('status'), or a check found a problem ('doctor')."
        case .refused: "Refused by a safety check, or permission denied. Nothing was changed."
        case .unreachable: "No node could be reached."
        case .portTaken:
            "For 'serve': a port is in use, an address is not up, or the name server is unreachable. A retry may succeed."
        case .restarting: "For 'serve' and 'gateway': systemd has sent SIGUSR2, and is to start the next process."
        case .timedOut: "The --timeout expired. An operation that has started continues."
        case .interrupted: "Interrupted. An operation that has started continues."
        }
    }
}

/// A command that cannot go on: the exit code, and one line for standard error.
package struct CommandError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Follows the path in a node's refusal of the installed program. Commands recognize that refusal by this text, also at a
    /// node of release 0.7, so it must not change.
    package static let wouldNotStart = " would not start: "

    package var status: ExitStatus
    package var description: String
    /// An address that accepted the connection, but does not seem to be an admin port.
    var doubtfulAddress: HostAndPort?
    /// The name of the node's safety check that has refused.
    var check: String?

    package init(_ status: ExitStatus, _ description: String) {
        self.status = status
        self.description = description
    }
}

/// All I/O that commands perform, so that tests can replace it.
package struct CommandContext: Sendable {
    /// The program's version.
    package var version: String
    /// The commit that it was built from.
    package var commit = "unknown"
    package var environment: [String: String]
    package var host: HostFacts
    /// The options of memcached on the command line, which the argument parser does not see.
    var memcachedArguments: [String] = []
    /// Writes text to standard output. The process replaces control characters, except line feeds and tabs.
    package var output: @Sendable (String) -> Void
    /// Writes to standard output, with the escape sequences of colours and cursor movements.
    var draw: @Sendable (String) -> Void
    /// Writes text to standard error, like `output`.
    package var complain: @Sendable (String) -> Void
    /// Reads a line of an answer; nil at the end of the input.
    package var readAnswer: @Sendable () -> String?
    package var isInputTerminal: Bool
    package var isOutputTerminal: Bool
    var isErrorTerminal = false
    /// Reads a text file of at most so many bytes.
    package var readFile: @Sendable (_ path: String, _ bytesMax: Int) throws -> String
    /// Reads a secret line, with a prompt and without echo on a terminal. Nil at the end of the input.
    package var readSecret: @Sendable (_ question: String) -> String? = { _ in nil }
    /// Whether a host's name has an address just now.
    package var resolves: @Sendable (_ host: String) -> Bool = { _ in true }
    /// Whether there is such a file.
    package var hasFile: @Sendable (_ path: String) -> Bool = { _ in false }
    /// Whether this process can create files in a directory.
    var isWritable: @Sendable (_ directory: String) -> Bool = { _ in false }
    /// Replaces a text file atomically. A new file is private to its owner; an existing one keeps its permissions.
    package var replaceFile: @Sendable (_ path: String, _ text: String) throws -> Void = { path, _ in
        throw CommandError(.failed, "cannot write \(path) here")
    }
    /// Runs `body` while no other command edits that file.
    var lockingFile: @Sendable (_ path: String, _ body: () throws -> Void) throws -> Void = { try $1() }
    /// Reads all that a node with these settings would read before it starts, and throws what is wrong.
    package var checkStart: @Sendable (ResolvedSettings) throws(CommandError) -> Void = { _ in }
    /// The settings with the defaults that a start chooses on this machine, for another user or a second instance.
    package var predictStart: @Sendable (ResolvedSettings) throws -> ResolvedSettings = { $0 }
    /// Throws why this program could not take over from that node on this machine. False if it cannot tell. The process
    /// may lose its privileges.
    package var checkRestart: @Sendable (SettingsReport, ClusterStatus) throws -> Bool = { _, _ in false }
    /// The admin sockets of this machine where a node answers to this user.
    package var adminSockets: @Sendable () -> [String] = { [] }
    /// An admin socket of the package's units that this user has no permission for.
    var deniedSocket: @Sendable () -> String? = { nil }
    /// The terminal, for commands that draw on it; nil where there is none.
    var screen: Screen?
    /// The current size of the terminal at standard output.
    var size: @Sendable () -> Screen.Size = { .usual }
    /// False once standard output is a pipe that nobody reads any more.
    var hasReader: @Sendable () -> Bool = { true }
    /// Writes bytes to standard output; throws where not all of them arrive.
    var outputBytes: @Sendable ([UInt8]) throws -> Void = { _ in throw CommandError(.failed, "cannot write bytes here")
    }
    /// Reads standard input to its end; throws where that is more than so many bytes.
    var readInput: @Sendable (_ bytesMax: Int) throws -> [UInt8] = { _ in [] }
    /// The time since 1970.
    var unixMilliseconds: @Sendable () -> UInt64 = { 0 }
    /// Runs a node until it is stopped. Throws a `CommandError` where the exit code matters.
    package var start: @Sendable (ResolvedSettings) async throws -> Void
    /// Runs a bridge until it is stopped.
    package var startBridge: @Sendable (BridgeFlags) async throws -> Void = { _ in
        throw CommandError(.failed, "cannot start a bridge here")
    }
    /// Writes the files of `henge app`.
    package var applicationFiles: (any ApplicationFiles)?
    /// The polling interval while a command waits, in milliseconds.
    package var pollMilliseconds = 500
    /// Between two lines of progress where standard output is no terminal, in milliseconds.
    package var reportMilliseconds = 5000
}

extension CommandContext {
    /// The longest file of users or tokens, in bytes.
    package static let accessFileBytesMax = 4 << 20
}
