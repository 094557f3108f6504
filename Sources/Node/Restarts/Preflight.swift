import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import Dispatch
import FoundationEssentials
import HengeCommands
import Membership
import NodeRuntime
import Persistence
import Reactor
package import Settings
package import Startup

/// Asks the installed program whether it would start in this process's place.
///
/// The node runs it with its own arguments, after `--preflight=REQUEST`. Request and reply are JSON, and other releases
/// read them, so only optional fields may be added.
package struct Preflight: Sendable {
    struct Request: Codable {
        var manifestVersion = RestartManifest.versions.upperBound
        var storeFormat: UInt64
        var shardCount: Int
        /// The names of the sockets that the node has.
        var sockets: [String]
        /// The settings that a hot restart cannot change.
        var fixed: [String: String]
        /// `DiskFile.identity` of the file that the node has locked.
        var diskFile: String?
        /// `store.memory`. Nil from a gateway.
        var memoryBytes: Int?
        /// `LiveSettings.isIsolated`.
        var isIsolated: Bool?
        /// The process's name.
        var name: String?
        /// Nil from the node itself.
        var surroundings: Surroundings?
    }

    struct Reply: Codable {
        var keepsStore: Bool
        /// `NodeFlags` as JSON, which the running node passes on unread. Parsing the command line would take the next
        /// process milliseconds, in which clients wait.
        var flags: String?
        /// `StartPlan.adminAddresses`. `run` returns them only if they change.
        var adminAddresses: [String]?
        /// The changes that discard items; nil if there are none.
        var warnings: [String]?
    }

    package static let flag = "--preflight="
    private static let timeoutMilliseconds: UInt64 = 10_000
    private static let replyPrefix = "preflight: "
    static let addressKey = "cluster.listen or cluster.advertise"
    /// The lock, the store and its checkpoint.
    private static let otherDescriptorCount = 3

    private let program: Program
    private let listeners: Listeners
    private let fixed: [String: String]
    private let adminAddresses: [String]
    private let memoryBytes: Int
    private let name: String

    /// - Parameter plan: what the running process started with.
    package init(image: ProcessImage, plan: StartPlan, listeners: Listeners) {
        (program, self.listeners) = (image.program, listeners)
        fixed = Self.fixedSettings(of: plan)
        adminAddresses = plan.adminAddresses
        (memoryBytes, name) = (plan.settings.memoryBytes, plan.settings.name)
    }

    /// With these, the next process would be another node, or could not reach the cluster at once.
    static func fixedSettings(of plan: StartPlan) -> [String: String] {
        let (settings, configuration) = (plan.settings, plan.configuration)
        if settings.isGateway { return ["cluster.name": settings.clusterName] }
        return [
            "name": settings.name, "data-dir": settings.dataDirectory, "witness": "\(settings.isWitness)",
            "cluster.name": settings.clusterName, addressKey: "\(configuration.own.cluster)",
            "cluster.key-file": keyText(hasKey: configuration.keyRing != nil),
        ]
    }

    static func keyText(hasKey: Bool) -> String { hasKey ? "a key" : "none" }

    // MARK: - The running node

    /// Throws why a restart would fail.
    ///
    /// - Parameters:
    ///   - memory: nil for a gateway.
    ///   - connections: how many client connections must survive.
    func run(
        memory: StoreMemory?,
        connections: Int,
        isIsolated: Bool,
        mayChangeAddress: Bool
    ) async throws(CommandError) -> Reply {
        let request = Request(
            storeFormat: memory == nil ? 0 : StoreCheckpoint.format,
            shardCount: memory?.layout.shardCount ?? 0,
            sockets: Array(listeners.inUse.keys),
            fixed: fixed.filter { !mayChangeAddress || $0.key != Self.addressKey },
            diskFile: memory?.disk.flatMap { DiskFile.identity(of: $0.file.descriptor) },
            memoryBytes: memory == nil ? nil : memoryBytes,
            isIsolated: isIsolated,
            name: name
        )
        let others = request.sockets.count + Self.otherDescriptorCount + (memory?.disk == nil ? 0 : 1)
        try Self.requireRoom(for: connections, beside: others)
        let result: Result<Reply, CommandError> = await withCheckedContinuation { continuation in
            DispatchQueue.global().async { [program] in
                continuation.resume(returning: Result { () throws(CommandError) in try Self.ask(program, request) })
            }
        }
        var reply = try result.get()
        if reply.adminAddresses == adminAddresses { reply.adminAddresses = nil }
        return reply
    }

    static func requireRoom(for connections: Int, beside others: Int) throws(CommandError) {
        let room: Int
        do throws(SystemError) {
            room = try DescriptorBundle.capacity(upTo: connections + others) - others
        } catch {
            throw CommandError(.refused, "\(error)")
        }
        guard room < connections else { return }
        throw CommandError(
            .refused,
            """
            a restart can pass on only \(room) of the \(connections) client connections; raise sysctl net.core.wmem_max \
            and the open file limit, or pass --force to close the others
            """
        )
    }

    /// Runs the program and waits for it. The error says why it would not start.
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
            "\(program.path)\(CommandError.wouldNotStart)\(reason.trimmingPrefix("henge: ").prefix(1000))"
        )
    }

    // MARK: - The installed program

    /// Checks all that a start checks, changes nothing, and prints the reply.
    package static func answer(_ text: Substring, _ given: ResolvedSettings) throws {
        guard let request = try? JSONDecoder().decode(Request.self, from: Data(text.utf8)),
            RestartManifest.versions.contains(request.manifestVersion)
        else {
            throw CommandError(.usage, "it cannot take over from the running program; stop and start the node instead")
        }
        let limited = try request.surroundings?.apply(to: given) ?? given
        let named = try limited.keeping(name: request.name ?? given.settings.name)
        let reply = try Self.reply(to: request, DefaultPorts(keeping: named, running: request.sockets).resolved)
        guard let encoded = try? JSONEncoder().encode(reply) else { preconditionFailure("cannot encode \(reply)") }
        print(replyPrefix + String(decoding: encoded, as: UTF8.self))
    }

    static func reply(to request: Request, _ resolved: ResolvedSettings) throws(CommandError) -> Reply {
        let given = resolved.settings
        func requireUnchanged(_ name: String, _ value: String) throws(CommandError) {
            guard let running = request.fixed[name], running != value else { return }
            throw CommandError(
                .usage,
                "\(name) has changed from \(running) to \(value); stop and start the node instead"
            )
        }
        try requireUnchanged("data-dir", given.dataDirectory)
        let directory = given.isGateway ? nil : try DirectoryContents(reading: given.dataDirectory)
        let plan = try StartPlan(resolved, directory: directory)
        for (name, value) in fixedSettings(of: plan).sorted(by: { $0.key < $1.key }) {
            try requireUnchanged(name, value)
        }
        if let identity = directory?.identity, identity.memory.members != nil, identity.version < .oldest {
            throw CommandError(.usage, OldCluster.refusal(at: identity.version))
        }
        try request.requireClientsStay(under: plan)
        if let file = plan.diskFile, file.identity != request.diskFile {
            let isOwn = request.surroundings?.files.contains(ProcessImage.resolved(file.path) ?? file.path) ?? false
            if !isOwn { try file.requireUnused() }
        }
        try probe(plan, beside: request.sockets)
        let warnings = request.losses(under: plan)
        return Reply(
            // A node that would take a new id discards its items.
            keepsStore: directory?.lastGeneration != nil && request.storeFormat == StoreCheckpoint.format,
            flags: (try? JSONEncoder().encode(resolved.flags)).map { String(decoding: $0, as: UTF8.self) },
            adminAddresses: plan.adminAddresses,
            warnings: warnings.isEmpty ? nil : warnings
        )
    }

    /// Binds the places that the running process does not have, and closes them again.
    private static func probe(_ plan: StartPlan, beside running: [String]) throws(CommandError) {
        let listeners = Listeners(inherited: [:], wanted: [], clientBacklog: plan.settings.backlog)
        defer { listeners.closeUnused() }
        let freedPorts = Set(running).subtracting(plan.places.map(\.name)).map { $0.split(separator: ":").last }
        // The running process may have the port under another address, which is closed first.
        try listeners.bind(plan.placesToBind.filter { !running.contains($0.name) }) { place in
            freedPorts.contains(place.name.split(separator: ":").last)
        }
    }
}
