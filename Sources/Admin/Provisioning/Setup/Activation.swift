import AdminServer
import ClusterCore
import FoundationEssentials
import HengeCommands
import Reactor
import Settings

/// Makes a node or a gateway use its installed files, and waits until it serves.
struct Activation {
    private static let requestMilliseconds = 10_000
    private static let pollMilliseconds = 100

    let instance: Instance
    let settings: NodeSettings
    let supervisor: any Supervisor
    let context: CommandContext
    /// When waiting ends.
    let deadline: ContinuousClock.Instant

    /// Also true for a process that the operator has started in another way.
    func isRunning() throws -> Bool { try isListening || supervisor.isRunning() }

    private var isListening: Bool { (try? LocalListener.connect(to: settings.adminSocket)).map(Socket.close) != nil }

    /// Throws if another program has one of the ports. A gateway's clients would otherwise reach that program.
    func requireFreePorts() throws {
        let cluster = settings.isGateway ? [] : [settings.clusterListen]
        for place in settings.clientAddresses.map(\.place) + cluster + [settings.adminListen] {
            guard let endpoint = try? Resolver.look(up: place).get().first else { continue }
            do throws(SystemError) {
                Socket.close(try Socket.listen(on: endpoint))
            } catch {
                throw CommandError(.refused, "\(instance.title) would not start, so nothing was changed: \(error)")
            }
        }
    }

    /// Starts the process, unless it runs. Returns whether it ran.
    func start() throws -> Bool {
        if !instance.isPackaged, isListening { return true }
        guard let line = try supervisor.start() else { return true }
        say(line)
        return false
    }

    /// Reloads the process, and restarts it if a setting needs that. An earlier run may have been interrupted before this
    /// step, so it does not depend on what this run has changed.
    ///
    /// - Parameter hasNewKey: whether the cluster key has changed. A node reads it only at its start, and only until it has
    ///   joined.
    func reload(hasNewKey: Bool) async throws {
        try await wait { isListening ? nil : "it is starting" }
        let reply = try await send("POST", "/v1/reload", body: Array("{}".utf8))
        guard let report = try? JSONDecoder().decode(ReloadReport.self, from: Data(reply.body)) else {
            let problem = try? JSONDecoder().decode(ProblemDocument.self, from: Data(reply.body))
            throw CommandError(
                .failed,
                "\(instance.title) refuses its files: \(problem?.detail ?? "HTTP \(reply.status)")"
            )
        }
        say("reloaded \(instance.title)")
        if hasNewKey || !report.restart.isEmpty, let status = await status(), status.clusterId == nil,
            try supervisor.isRunning()
        {
            return try await stopAndStart()
        }
        guard !report.restart.isEmpty else { return }
        say("restarting \(instance.title) in place, for \(report.restart.joined(separator: ", "))")
        var quiet = context
        quiet.output = { _ in }
        let seconds = max(1, Int((deadline - .now) / .seconds(1)))
        let code = await HengeProgram.run(
            ["restart", "-n", "unix:\(settings.adminSocket)", "--timeout", "\(seconds)s"],
            in: quiet
        )
        guard code == 0 else {
            throw CommandError(
                ExitStatus(rawValue: code) ?? .failed,
                "the files are installed, but the restart is not complete; run this command again when the cause is gone"
            )
        }
    }

    /// A node without a cluster refuses a hot restart, and has neither items nor clients to lose.
    private func stopAndStart() async throws {
        say("stopping the node, which has no cluster yet, to apply its new settings")
        try supervisor.stop()
        while try isRunning() {
            guard .now < deadline else { throw CommandError(.timedOut, "timed out; the node has not stopped yet") }
            try await Task.sleep(for: .milliseconds(Self.pollMilliseconds))
        }
        _ = try Files.locking(instance.directory, start)
    }

    func waitUntilServing() async throws {
        try await wait { instance.application == nil ? await obstacleOfNode() : await obstacleOfGateway() }
        let role = settings.isWitness ? "is a witness, and serves no clients" : "serves at \(settings.clientText)"
        say("\(instance.title) \(role)")
    }

    /// Nil if the process does not respond, or is a gateway.
    private func status() async -> ClusterStatus? { await Self.get(api.status, at: settings) }

    /// Nil if the process does not respond.
    static func get<Report: Decodable>(_ typed: Get<Report>, at settings: NodeSettings) async -> Report? {
        let request = HTTPClient.Request(method: "GET", target: typed.route.path, body: nil)
        let reply = try? await HTTPClient.send(
            request,
            to: .socket(path: settings.adminSocket),
            milliseconds: requestMilliseconds
        )
        return reply.flatMap { try? JSONDecoder().decode(Report.self, from: Data($0.body)) }
    }

    private func obstacleOfNode() async -> String? {
        guard let status = await status() else { return "it does not respond" }
        if status.ready { return nil }
        let problem = await readinessProblem() ?? "it is joining the cluster"
        guard status.clusterId == nil else { return problem }
        return """
            \(problem); run this command on the other nodes too, check that the seeds resolve to them, open port \(settings.clusterListen.port) between them \
            for TCP and UDP, and check that no rotation has outdated the bundle's cluster key
            """
    }

    private func obstacleOfGateway() async -> String? {
        guard let problem = await readinessProblem() else { return nil }
        let seeds = settings.seeds.map(\.description).joined(separator: " or ")
        return "\(problem); it must reach \(seeds), and the cluster must still have the bundle's gateway key"
    }

    /// Why `/readyz` fails; nil if it succeeds.
    private func readinessProblem() async -> String? {
        guard let reply = try? await send("GET", "/readyz?verbose") else { return "it does not respond" }
        if reply.status == 200 { return nil }
        let lines = String(decoding: reply.body, as: UTF8.self).split(separator: "\n")
        return lines.dropFirst(lines.count > 1 ? 1 : 0).joined(separator: "; ")
    }

    /// Polls until nothing is missing. An obstacle is reported once it has lasted a second, and not more often than
    /// other commands report progress.
    private func wait(_ obstacle: () async -> String?) async throws {
        var (reported, nextReport) = ("", ContinuousClock.now + .seconds(1))
        while let text = await obstacle() {
            guard try isRunning() else {
                throw CommandError(.failed, "\(instance.title) has stopped: \(supervisor.lastWords())")
            }
            guard .now < deadline else {
                throw CommandError(
                    .timedOut,
                    "timed out; \(instance.title) keeps running, but does not serve yet: \(text)"
                )
            }
            if text != reported, nextReport <= .now {
                context.remark("waiting for \(instance.title) to serve: \(text)")
                (reported, nextReport) = (text, .now + .milliseconds(context.reportMilliseconds))
            }
            try await Task.sleep(for: .milliseconds(Self.pollMilliseconds))
        }
    }

    private func send(_ method: String, _ target: String, body: [UInt8]? = nil) async throws -> HTTPClient.Reply {
        var request = HTTPClient.Request(method: method, target: target, body: body)
        if let user = context.environment["SUDO_USER"] ?? context.environment["USER"] {
            request.headers = [("from", user)]
        }
        do {
            return try await HTTPClient.send(
                request,
                to: .socket(path: settings.adminSocket),
                milliseconds: Self.requestMilliseconds
            )
        } catch {
            throw CommandError(.unreachable, "cannot reach \(instance.title) at \(settings.adminSocket): \(error)")
        }
    }

    private func say(_ line: String) { context.output(PlainText.safe(line) + "\n") }
}
