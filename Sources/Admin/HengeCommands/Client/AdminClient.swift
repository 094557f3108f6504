import Accounts
import AdminServer
import ClusterCore
private import FoundationEssentials

/// A client for the admin port of one node.
struct AdminClient: Sendable {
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
    /// The admin socket that this user has no permission for, if `place` is only the fallback for it.
    var deniedSocket: String?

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

    /// - Parameter milliseconds: replaces the route's timeout.
    func get<Response: Decodable>(
        _ typed: Get<Response>,
        query: String = "",
        milliseconds: Int? = nil
    ) async throws(CommandError) -> Response {
        try decode(try await send(typed.route, query: query, milliseconds: milliseconds), typed.route)
    }

    @discardableResult
    func post<Request: Encodable, Response: Decodable>(
        _ typed: Post<Request, Response>,
        _ request: Request,
        query: String = ""
    ) async throws(CommandError) -> Response {
        let body: [UInt8]
        do {
            body = try request as? [UInt8] ?? Array(JSONEncoder().encode(request))
        } catch {
            throw CommandError(.failed, "\(error)")
        }
        return try decode(try await send(typed.route, query: query, body: body), typed.route)
    }

    func post<Response: Decodable>(_ typed: Post<NoFields, Response>) async throws(CommandError) -> Response {
        try await post(typed, NoFields())
    }

    /// Throws if the caller lacks that role at the node.
    func require(_ role: Role) async throws(CommandError) {
        let access = try await get(api.access)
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
            api.preview,
            query: Query.text([("act", operation.rawValue), ("target", target), ("force", "\(force)")])
        )
    }

    private func decode<Response: Decodable>(_ answer: [UInt8], _ route: Route) throws(CommandError) -> Response {
        let invalid = "node \(place) returned an invalid response to \(route.method) \(route.path)"
        do {
            return try JSONDecoder().decode(Response.self, from: Data(answer))
        } catch DecodingError.keyNotFound(let key, _) {
            throw CommandError(
                .failed,
                "\(invalid): the field '\(key.stringValue)' is missing; use the henge command of the node's release"
            )
        } catch {
            throw CommandError(.failed, "\(invalid): \(error)")
        }
    }

    /// Returns the body of a successful response.
    func send(
        _ route: Route,
        query: String,
        body: [UInt8]? = nil,
        milliseconds: Int? = nil
    ) async throws(CommandError) -> [UInt8] {
        let milliseconds = milliseconds ?? route.seconds * 1000
        var request = HTTPClient.Request(method: route.method, target: route.target(query), body: body)
        if body != nil { request.headers.append(("content-type", route.contentType)) }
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
            if let deniedSocket {
                throw CommandError(
                    .unreachable,
                    "cannot reach node unix:\(deniedSocket): permission denied; use sudo, or join the group henge"
                )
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
