package import AdminServer
import CacheNode
import FoundationEssentials
import Glibc
import HengeCommands
import Persistence
import Reactor
import Settings

extension Preflight {
    /// What the program cannot find out by itself, because it is not the node's child.
    struct Surroundings: Codable {
        var memoryBytes: Int
        var memoryHighBytes: Int
        var processors: Int
        /// See `RunningProcess.files`.
        var files: [String]

        func apply(to given: ResolvedSettings) throws(SettingsError) -> ResolvedSettings {
            var host = HostFacts.current(environment: ProcessInfo.processInfo.environment)
            (host.memoryBytes, host.memoryHighBytes, host.processors) = (memoryBytes, memoryHighBytes, processors)
            return try given.resolved(on: host)
        }
    }

    /// `henge version --compatible`: asks this program what a node would ask it once it is installed, and throws the
    /// refusal. The node takes no part, so it can be of any release. This process has the node's user afterwards.
    ///
    /// - Returns: false if the node's process cannot be inspected.
    package static func askThisProgram(inPlaceOf report: SettingsReport, _ status: ClusterStatus) throws -> Bool {
        var values: [String: String] = [:]
        for entry in report.settings {
            values[entry.key] = (try? JSONDecoder().decode(String.self, from: Data(entry.value.utf8))) ?? entry.value
        }
        guard let socket = values["admin.socket"], let dataDirectory = values["data-dir"],
            let process = RunningProcess.find(adminSocket: socket)
        else { return false }
        let host = HostFacts.current(environment: [:], process: process.directory)
        guard process.impersonate() else { return false }

        var fixed = values.filter { ["name", "data-dir", "witness", "cluster.name"].contains($0.key) }
        fixed[addressKey] = status.members.first { $0.name == status.node && $0.liveness != .down }?.cluster
        let hasKey = values["cluster.key-file", default: ""] != "" || access(dataDirectory + "/keyring", F_OK) == 0
        fixed["cluster.key-file"] = keyText(hasKey: hasKey)
        var request = Request(
            storeFormat: StoreCheckpoint.format,
            shardCount: 0,
            sockets: process.sockets,
            fixed: fixed
        )
        request.name = report.node
        request.surroundings = Surroundings(
            memoryBytes: host.memoryBytes,
            memoryHighBytes: host.memoryHighBytes,
            processors: host.processors,
            files: process.files
        )
        let path = ProcessImage.runningProgram
        var program = Program(path: path, arguments: process.arguments, environment: process.environment)
        // With -u, /proc has the variables from before `UserSwitch`.
        if report.settings.contains(where: { $0.key == "data-dir" && $0.origin == SettingOrigin.builtIn.description }) {
            program.environment["STATE_DIRECTORY"] = dataDirectory
        }
        do throws(CommandError) {
            _ = try ask(program, request)
        } catch {
            throw CommandError(.refused, error.description.replacing(path, with: "this program"))
        }
        return true
    }
}
