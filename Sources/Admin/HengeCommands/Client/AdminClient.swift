import Accounts
import AdminServer
import ClusterCore
private import FoundationEssentials

/// A client for the admin port of one node.
struct AdminClient: Sendable {
    /// The timeout for item requests, in milliseconds: values can be large, and a node waits for their primary.
    private static let valueMilliseconds = 60_000
    /// The test of all pairs may take eight seconds.
    private static let doctorMilliseconds = 15_000

    let place: AdminPlace
    /// The CA file for verifying nodes over TLS; nil uses the system's trust store.
    let authority: String?
    /// Sent with requests over TCP.
    let token: String?
    /// Who runs the command, for the list of changes.
    let user: String?
    /// When the command gives up: no request lasts longer.
    let deadline: Deadline
    /// What the node's certificate must cover; nil for the host of `place`.
    var serverName: String?

    /// The same for another node.
    func at(_ place: AdminPlace, serverName: String? = nil) -> AdminClient {
        AdminClient(
            place: place,
            authority: authority,
            token: token,
            user: user,
            deadline: deadline,
            serverName: serverName
        )
    }

    func get<Report: Decodable>(
        _ path: String,
        milliseconds: Int = ClientOptions.requestMilliseconds
    ) async throws(CommandError) -> Report {
        try await ask("GET", path, milliseconds: milliseconds)
    }

    func status() async throws(CommandError) -> ClusterStatus {
        try await get("/v1/status")
    }

    func ring(key: NamedKey?) async throws(CommandError) -> RingReport {
        try await get("/v1/ring" + (key.map { "?" + $0.query } ?? ""))
    }

    /// Fetches a member's report through this client's node.
    func report<Report: Decodable>(_ path: String, of member: String) async throws(CommandError) -> Report {
        try await get(path + "?" + Query.text([("node", member)]))
    }

    func tasks() async throws(CommandError) -> TaskList {
        try await get("/v1/tasks")
    }

    /// Throws if the caller lacks that role at the node.
    func require(_ role: Role) async throws(CommandError) {
        let access: AccessReport = try await get("/v1/access")
        if let own = access.role.flatMap(Role.init), own >= role { return }
        throw CommandError(
            .refused,
            "permission denied: set HENGE_TOKEN to a token with the \(role.rawValue) role, or use the admin socket"
        )
    }

    func preview(
        _ operation: Preview.Operation,
        target: String?,
        force: Bool = false
    ) async throws(CommandError) -> Preview {
        try await get(
            "/v1/preview?" + Query.text([("act", operation.rawValue), ("target", target), ("force", "\(force)")])
        )
    }

    func inspect(_ key: NamedKey) async throws(CommandError) -> KeyReport {
        try await get("/v1/key?" + key.query)
    }

    func value(of key: NamedKey) async throws(CommandError) -> [UInt8] {
        try await send(.init(method: "GET", target: "/v1/value?" + key.query), milliseconds: Self.valueMilliseconds)
    }

    func set(_ key: NamedKey, to value: [UInt8], flags: UInt32, seconds: UInt32) async throws(CommandError) {
        let request = HTTPClient.Request(
            method: "POST",
            target: "/v1/value/set?\(key.query)&flags=\(flags)&seconds=\(seconds)",
            body: value,
            headers: [("content-type", "application/octet-stream")]
        )
        _ = try await send(request, milliseconds: Self.valueMilliseconds)
    }

    func delete(_ key: NamedKey) async throws(CommandError) {
        let _: Done = try await ask(
            "POST",
            "/v1/value/delete?" + key.query,
            Change(),
            milliseconds: Self.valueMilliseconds
        )
    }

    func flush(tenant: String?) async throws(CommandError) -> Done {
        try await ask("POST", "/v1/flush", Change(tenant: tenant), milliseconds: Self.valueMilliseconds)
    }

    func flush(_ request: PrefixFlushRequest) async throws(CommandError) -> Done {
        try await ask("POST", "/v1/flush/prefix", request, milliseconds: Self.valueMilliseconds)
    }

    func preview(_ request: PrefixFlushRequest) async throws(CommandError) -> Preview {
        try await ask("POST", "/v1/flush/estimate", request)
    }

    func overview() async throws(CommandError) -> OverviewReport {
        try await get("/v1/overview")
    }

    func drain(node: String, force: Bool) async throws(CommandError) -> TaskReport {
        try await ask("POST", "/v1/drain", Change(node: node, force: force))
    }

    func restart(node: String?, all: Bool, dryRun: Bool, force: Bool) async throws(CommandError) -> TaskReport {
        // The node waits for the preflight.
        let change = Change(node: node, force: force, all: all, dryRun: dryRun)
        return try await ask("POST", "/v1/restart", change, milliseconds: Self.valueMilliseconds)
    }

    func undrain(node: String) async throws(CommandError) -> TaskReport {
        try await ask("POST", "/v1/undrain", Change(node: node))
    }

    func forget(node: String) async throws(CommandError) -> MembersReport {
        try await ask("POST", "/v1/forget", Change(node: node))
    }

    func form() async throws(CommandError) -> MembersReport {
        try await ask("POST", "/v1/form", Change())
    }

    func resumeRebalancing() async throws(CommandError) -> ResumptionReport {
        try await ask("POST", "/v1/brake/release", Change())
    }

    func upgradeState() async throws(CommandError) -> UpgradeReport {
        try await get("/v1/upgrade")
    }

    func upgrade(_ request: UpgradeRequest) async throws(CommandError) -> UpgradeReport {
        let wait = request == .finalize ? UpgradeRequest.finalizeSecondsMax * 1000 : 0
        let path = "/v1/upgrade/" + request.rawValue
        return try await ask("POST", path, Change(), milliseconds: wait + ClientOptions.requestMilliseconds)
    }

    func doctor() async throws(CommandError) -> DoctorReport {
        try await ask("POST", "/v1/doctor", Change(), milliseconds: Self.doctorMilliseconds)
    }

    func events() async throws(CommandError) -> EventList {
        try await get("/v1/events")
    }

    func settings() async throws(CommandError) -> SettingsReport {
        try await get("/v1/settings")
    }

    func compareSettings() async throws(CommandError) -> SettingsComparison {
        try await ask("POST", "/v1/settings/compare", Change())
    }

    /// - Parameter member: nil for this client's node.
    func reload(member: String? = nil) async throws(CommandError) -> ReloadReport {
        try await ask("POST", "/v1/reload", Change(node: member))
    }

    func keyRing() async throws(CommandError) -> KeyRingReport {
        try await get("/v1/keyring")
    }

    /// `change` is `install`, `use` or `remove`.
    func changeKeys(
        _ change: String,
        id: String? = nil,
        key: String? = nil,
        force: Bool? = nil
    ) async throws(CommandError) -> KeyRingReport {
        try await ask("POST", "/v1/keyring/" + change, Change(force: force, id: id, key: key))
    }

    func exportKey() async throws(CommandError) -> ExportedKey {
        try await ask("POST", "/v1/keyring/export", Change())
    }

    func change(
        _ action: ApplicationRequest.Action,
        _ request: ApplicationRequest
    ) async throws(CommandError) -> ApplicationOutcome {
        try await ask("POST", "/v1/apps/" + action.rawValue, request, milliseconds: Self.valueMilliseconds)
    }

    func exportApplications() async throws(CommandError) -> ExportedApplications {
        try await ask("POST", "/v1/apps/export", Change())
    }

    func take(_ step: BridgeStepRequest) async throws(CommandError) -> BridgeReport {
        // The bridge watches for direct clients first.
        try await ask("POST", "/v1/bridge/step", step, milliseconds: Self.valueMilliseconds)
    }

    func keys(_ request: BridgeKeysRequest) async throws(CommandError) -> BridgeKeysReport {
        try await ask("POST", "/v1/bridge/keys", request, milliseconds: Self.valueMilliseconds)
    }

    /// A response without fields.
    struct Done: Codable {}

    private struct Change: Encodable {
        var node: String?
        var force: Bool?
        var id: String?
        var key: String?
        var tenant: String?
        var all: Bool?
        var dryRun: Bool?
    }

    func ask<Answer: Decodable>(
        _ method: String,
        _ path: String,
        _ body: (any Encodable & Sendable)? = nil,
        milliseconds: Int = ClientOptions.requestMilliseconds
    ) async throws(CommandError) -> Answer {
        var bytes: [UInt8]?
        if let body {
            do { bytes = Array(try JSONEncoder().encode(body)) } catch { throw CommandError(.failed, "\(error)") }
        }
        let answer = try await send(.init(method: method, target: path, body: bytes), milliseconds: milliseconds)
        do {
            return try JSONDecoder().decode(Answer.self, from: Data(answer))
        } catch DecodingError.keyNotFound(let key, _) {
            throw CommandError(
                .failed,
                """
                node \(place) returned an invalid response to \(method) \(path): the field '\(key.stringValue)' is \
                missing; use the henge command of the node's release
                """
            )
        } catch {
            throw CommandError(.failed, "node \(place) returned an invalid response to \(method) \(path): \(error)")
        }
    }

    /// Returns the body of a successful response.
    private func send(_ request: HTTPClient.Request, milliseconds: Int) async throws(CommandError) -> [UInt8] {
        var request = request
        if let token { request.headers.append(("authorization", "Bearer " + token)) }
        if let user { request.headers.append(("from", user)) }
        let left = deadline.millisecondsLeft
        let reply: HTTPClient.Reply
        do {
            reply = try await HTTPClient.send(
                request,
                to: place,
                authority: authority,
                serverName: serverName,
                milliseconds: min(milliseconds, left)
            )
        } catch {
            if deadline.hasPassed || (error.isTimeout && left <= milliseconds) {
                throw CommandError(.timedOut, "node \(place) did not respond within \(deadline.text)")
            }
            var failure = CommandError(.unreachable, "cannot reach node \(place): \(error)")
            if error.isRebuff, case .address(let address) = place { failure.doubtfulAddress = address }
            throw failure
        }
        guard (200..<300).contains(reply.status) else { throw failure(reply, to: request) }
        return reply.body
    }

    private func unknownRoute(_ request: HTTPClient.Request) -> CommandError {
        CommandError(
            .failed,
            """
            node \(place) does not support \(request.target.prefix { $0 != "?" }): it runs an older release of henge, \
            or this is its metrics port; pass the admin address of an upgraded node with --node
            """
        )
    }

    private func failure(_ reply: HTTPClient.Reply, to request: HTTPClient.Request) -> CommandError {
        if let problem = try? JSONDecoder().decode(ProblemDocument.self, from: Data(reply.body)) {
            if problem.isUnknownRoute { return unknownRoute(request) }
            var error = CommandError([401, 403, 409].contains(reply.status) ? .refused : .failed, problem.detail)
            error.check = problem.check
            return error
        }
        guard reply.status == 413, let size = request.body.map({ Readable.count($0.count) }) else {
            return CommandError(
                .failed,
                "node \(place) returned HTTP \(reply.status) for \(request.method) \(request.target)"
            )
        }
        return CommandError(.failed, "the value is too large: \(size) bytes exceeds the node's --max-item-size")
    }
}
