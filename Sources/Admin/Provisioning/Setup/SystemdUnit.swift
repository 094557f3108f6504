import HengeCommands
import Reactor

/// A service of the package.
struct SystemdUnit: Supervisor {
    /// Longer than the units' `TimeoutStartSec`.
    private static let commandMilliseconds: UInt64 = 120_000

    /// Makes the clock of a virtual machine's host readable. An image may have been built on another kind of machine.
    private static let hostClockScript = "/usr/lib/henge/open-host-clock"

    static var isSystemdRunning: Bool { Files.exists("/run/systemd/system") }

    let name: String
    private let environment: [String: String]

    /// Throws if systemd does not run, or lacks the unit.
    init(_ instance: Instance, environment: [String: String]) throws {
        name = instance.application.map { "henge-gateway@\($0).service" } ?? "henge.service"
        self.environment = environment
        guard Self.isSystemdRunning else {
            throw CommandError(.usage, "systemd does not run here: pass --directory DIR, or --no-start")
        }
        let state = try property("LoadState")
        guard state == "loaded" else {
            let remedy = state == "masked" ? "run 'systemctl unmask \(name)'" : "install this release's henge package"
            throw CommandError(.usage, "systemd cannot load \(name) (\(state)): \(remedy)")
        }
    }

    /// A unit that waits for its next attempt has no process.
    func isRunning() throws -> Bool { try property("MainPID") != "0" }

    func start() throws -> String? {
        let wasRunning = try isRunning()
        // If it fails, the process serves without local reads, and `henge status` says why.
        _ = try? run(Self.hostClockScript)
        let enabled = try run("systemctl", "enable", name)
        guard enabled.isDone else { throw CommandError(.failed, "cannot enable \(name): \(enabled.output)") }
        guard try run("systemctl", "start", name).isDone else {
            throw CommandError(.failed, "\(name) did not start: \(lastWords())")
        }
        return wasRunning ? nil : "started \(name), which also starts at boot"
    }

    func stop() throws {
        let stopped = try run("systemctl", "stop", name)
        guard stopped.isDone else { throw CommandError(.failed, "cannot stop \(name): \(stopped.output)") }
    }

    func lastWords() -> String {
        let line = try? run("journalctl", "--quiet", "--output=cat", "--lines=1", "--unit", name, "--identifier=henge")
        let result = (try? property("Result")) ?? "unknown"
        return "systemd reports '\(result)' after '\(line?.output ?? "")'; see 'journalctl -u \(name)'"
    }

    private func property(_ property: String) throws -> String {
        let shown = try run("systemctl", "show", "--value", "--property", property, name)
        guard shown.isDone else { throw CommandError(.failed, "cannot ask systemd about \(name): \(shown.output)") }
        // Warnings come first.
        return String(shown.output.split(separator: "\n").last ?? "")
    }

    private func run(_ command: String...) throws -> (output: String, isDone: Bool) {
        let program = Program(path: "/usr/bin/env", arguments: ["env"] + command, environment: environment)
        do {
            let (output, status) = try program.run(milliseconds: Self.commandMilliseconds)
            return (String(decoding: output, as: UTF8.self).split(separator: "\n").joined(separator: "\n"), status == 0)
        } catch {
            throw CommandError(
                .failed,
                "'\(command.joined(separator: " "))' failed: \(SystemError.describe(error.code))"
            )
        }
    }
}
