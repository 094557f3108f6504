import ClusterCore
import FoundationEssentials
import Glibc
package import HengeCommands
import Logging
import Membership
package import NodeRuntime
import Persistence
import Reactor
import Sealing
package import Settings
import Startup

/// Asks the installed program whether it would start in this process's place.
///
/// The node runs it with its own arguments, after `--preflight=REQUEST`. Request and reply are JSON, and other releases
/// read them, so fields may only be added.
package enum Preflight {
    struct Request: Codable {
        var manifestVersion: UInt16
        var storeFormat: UInt64
        var shardCount: Int
        /// The names of the sockets that the node has.
        var sockets: [String]
        /// The settings that a hot restart cannot change.
        var fixed: [String: String]
    }

    struct Reply: Codable {
        var keepsStore: Bool
        /// `NodeFlags` as JSON, which the running node passes on unread. Parsing the command line would take the next
        /// process milliseconds, in which clients wait.
        var flags: String?
    }

    package static let flag = "--preflight="
    private static let timeoutMilliseconds: UInt64 = 10_000
    private static let replyPrefix = "preflight: "

    /// With these, the next process would be another node, or could not reach the cluster at once.
    package static func fixed(_ settings: NodeSettings, _ configuration: RuntimeConfiguration) -> [String: String] {
        if settings.isGateway { return ["cluster.name": settings.clusterName] }
        return [
            "name": settings.name, "data-dir": settings.dataDirectory, "witness": "\(settings.isWitness)",
            "cluster.name": settings.clusterName, "cluster.listen or cluster.advertise": "\(configuration.own.cluster)",
            "cluster.key-file": configuration.keyRing == nil ? "none" : "a key",
        ]
    }

    // MARK: - The running node

    /// Runs the preflight and waits for it. The error says why the program would not start.
    static func ask(_ program: Program, _ request: Request) throws(CommandError) -> Reply {
        guard let encoded = try? JSONEncoder().encode(request) else { preconditionFailure("cannot encode \(request)") }
        var child = program
        child.arguments.insert(flag + String(decoding: encoded, as: UTF8.self), at: 1)
        child.environment["NOTIFY_SOCKET"] = nil
        let result: (output: [UInt8], status: Int32)
        do throws(SystemError) {
            result = try child.run(milliseconds: timeoutMilliseconds)
        } catch {
            throw CommandError(.refused, "\(error)")
        }
        let lines = String(decoding: result.output, as: UTF8.self).split(separator: "\n")
        if result.status == 0, let line = lines.last(where: { $0.hasPrefix(replyPrefix) }),
            let reply = try? JSONDecoder().decode(Reply.self, from: Data(line.dropFirst(replyPrefix.count).utf8))
        {
            return reply
        }
        guard result.status != 0, !lines.contains(where: { $0.contains("--preflight") }) else {
            throw CommandError(
                .refused,
                "\(program.path) does not support hot restarts; stop and start the node instead"
            )
        }
        let signal = result.status & 0x7f
        let reason =
            signal != 0 ? "signal \(signal)" : lines.last.map(String.init) ?? "exit code \(result.status >> 8)"
        throw CommandError(
            .refused,
            "\(program.path) would not start: \(reason.trimmingPrefix("henge: ").prefix(1000))"
        )
    }

    // MARK: - The installed program

    /// Checks all that a start checks, changes nothing, and prints the reply.
    package static func answer(_ text: Substring, _ resolved: ResolvedSettings) throws(CommandError) {
        guard let request = try? JSONDecoder().decode(Request.self, from: Data(text.utf8)),
            RestartManifest.versions.contains(request.manifestVersion)
        else {
            throw CommandError(.usage, "it cannot take over from the running program; stop and start the node instead")
        }
        let given = resolved.settings
        func requireUnchanged(_ name: String, _ value: String) throws(CommandError) {
            guard let running = request.fixed[name], running != value else { return }
            throw CommandError(
                .usage,
                "\(name) has changed from \(running) to \(value); stop and start the node instead"
            )
        }
        try requireUnchanged("data-dir", given.dataDirectory)
        var (identity, stored): (NodeIdentity, KeyRing?) = (NodeIdentity(), nil)
        if !given.isGateway {
            identity = try IdentityFile.read(in: given.dataDirectory) ?? identity
            _ = try LogFile.read(in: given.dataDirectory)
            stored = try KeyRingFile.load(from: given.dataDirectory)
        }
        let (settings, configuration) = try load(resolved, identity, stored)
        for (name, value) in fixed(settings, configuration).sorted(by: { $0.key < $1.key }) {
            try requireUnchanged(name, value)
        }
        let places = Listeners.places(settings, configuration)
        let freed = Set(request.sockets).subtracting(places.map(\.name)).map { $0.split(separator: ":").last }
        for place in places where !request.sockets.contains(place.name) {
            // The node itself may have the port under another address, which it closes first.
            try place.probe(mayBeInUse: freed.contains(place.name.split(separator: ":").last))
        }
        let reply = Reply(
            keepsStore: !given.isGateway
                && StoreMemory.canUse(format: request.storeFormat, shardCount: request.shardCount, settings),
            flags: (try? JSONEncoder().encode(resolved.flags)).map { String(decoding: $0, as: UTF8.self) }
        )
        guard let encoded = try? JSONEncoder().encode(reply) else { preconditionFailure("cannot encode \(reply)") }
        print(replyPrefix + String(decoding: encoded, as: UTF8.self))
    }

    /// `henge config check`: the same checks beside a node that may be running, and perhaps as another user.
    package static func check(_ resolved: ResolvedSettings) throws(CommandError) {
        let directory = resolved.settings.dataDirectory
        var stored: KeyRing?
        if !resolved.settings.isGateway, access(directory, R_OK | X_OK) == 0 {
            _ = try IdentityFile.read(in: directory)
            stored = try KeyRingFile.load(from: directory)
        }
        let (settings, configuration) = try load(resolved, NodeIdentity(), stored)
        for place in Listeners.places(settings, configuration) { try place.probeAddress() }
    }

    private static func load(
        _ resolved: ResolvedSettings,
        _ identity: NodeIdentity,
        _ stored: KeyRing?
    ) throws(CommandError) -> (NodeSettings, RuntimeConfiguration) {
        let (given, logger) = (resolved.settings, Logger(label: "henge") { _ in SwiftLogNoOpLogHandler() })
        if given.isGateway {
            let live = RunningSettings.live(given, resolved, try AccessFiles(given))
            return (given, try RuntimeConfiguration.make(gateway: given, live))
        }
        let keyRing = try ClusterSecurity.keyRing(stored: stored, given, logger)
        let settings = try ClusterSecurity.settings(given.isWitness ? given.reducedToWitness : given, keyRing, logger)
        let live = RunningSettings.live(settings, resolved, try AccessFiles(settings))
        return (settings, try RuntimeConfiguration.make(settings, identity, keyRing, live))
    }
}
