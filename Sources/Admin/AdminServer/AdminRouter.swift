import Accounts
private import ClusterCore
private import FoundationEssentials
private import Reactor

/// A complete HTTP request.
package struct AdminRequest: Sendable {
    package var method: String
    /// Path and query as sent.
    package var target: String
    package var host: String?
    package var contentType: String?
    package var origin: AdminOrigin
    package var authorization: String?
    /// The caller's self-reported name, from the `From` header.
    package var sender: String?
    package var body: [UInt8]

    package init(
        method: String,
        target: String,
        host: String?,
        contentType: String? = nil,
        origin: AdminOrigin,
        authorization: String? = nil,
        sender: String? = nil,
        body: [UInt8] = []
    ) {
        self.method = method
        self.target = target
        self.host = host
        self.contentType = contentType
        self.origin = origin
        self.authorization = authorization
        self.sender = sender
        self.body = body
    }
}

/// A complete HTTP response.
package struct AdminResponse: Sendable {
    package var status: Int
    package var contentType: String
    package var body: [UInt8]
    /// For status 405: the allowed method.
    package var allow: String?
    /// Why the request failed; nil on success.
    var reason: String?
    /// Streamed instead of a body, until the client disconnects.
    var feed: LiveFeed?

    init(status: Int = 200, contentType: String, body: [UInt8], allow: String? = nil) {
        self.status = status
        self.contentType = contentType
        self.body = body
        self.allow = allow
    }
}

/// Routes requests and formats responses. It does no socket I/O.
package struct AdminRouter: Sendable {
    /// What a port answers.
    package enum Scope: Hashable, Sendable {
        case everything
        /// Only the routes for probes and scrapers, without authentication.
        case probes
    }

    /// The routes for the manual, sorted by path. `role` is the one required beyond loopback, if any.
    package static var resources: [(method: String, path: String, role: String?, about: String)] {
        Route.allCases.sorted { $0.rawValue < $1.rawValue }.map { route in
            let (method, role, about) = route.definition
            return (method, route.rawValue, role.map { "the role \($0.rawValue)" }, about)
        }
    }

    private let administration: any MonitoredProcess
    private let gate: AdminGate
    private let version: String
    private let hostNames: Set<String>?
    private let scope: Scope

    /// - Parameters:
    ///   - version: the program's version.
    ///   - hostNames: names by which this port may be addressed, beside `localhost` and every IP address. Nil
    ///     allows every name.
    package init(
        administration: any MonitoredProcess,
        gate: AdminGate,
        version: String,
        hostNames: [String]?,
        scope: Scope = .everything
    ) {
        self.administration = administration
        self.gate = gate
        self.version = version
        self.hostNames = hostNames.map { Set($0.map { $0.lowercased() }).union(["localhost"]) }
        self.scope = scope
    }

    /// Answers one request.
    package func respond(to request: AdminRequest) async -> AdminResponse {
        let (path, query) = Query.split(request.target)
        let isProbe = Route(rawValue: path)?.isForProbes == true
        // Health checks by HTTP/1.0 send no Host header, which no browser omits.
        if request.host != nil || !isProbe, let refusal = refusal(host: request.host) { return refusal }
        if scope == .everything, administration.asNode != nil, request.method == "GET", let page = Page.files[path] {
            return AdminResponse(contentType: page.contentType, body: page.bytes)
        }
        guard let route = Route(rawValue: path), scope == .everything || route.isForProbes else {
            return Self.problem(
                ProblemDocument(
                    "not-found",
                    title: "No such resource",
                    status: 404,
                    detail: "no resource exists at this path; see 'man henge-http'"
                )
            )
        }
        let (method, role, _) = route.definition
        guard request.method == method || (request.method == "HEAD" && isProbe) else {
            var response = Self.problem(
                ProblemDocument(
                    "method",
                    title: "Method not allowed",
                    status: 405,
                    detail: "\(path) accepts only \(method)"
                )
            )
            response.allow = method
            return response
        }
        var call = Call(route: route, query: query, request: request)
        guard scope == .everything, let role else { return await answer(call) }
        let now = SystemClock.read()
        var change = ChangeReport(
            unixMilliseconds: now.unixMilliseconds,
            what: call.subject,
            who: "-",
            from: "\(request.origin)",
            result: "done"
        )
        let admission = gate.admit(
            request.origin,
            authorization: request.authorization,
            // A forced restart may empty the cache.
            role: route == .restart && call.isForced ? .admin : role,
            showsKeys: route.showsKeys,
            now: now.instant
        )
        switch admission {
        case .admitted(let who):
            change.who = who
            // A caller on the admin socket is fully trusted, and so is the name that it sends. Its uid often identifies
            // no person.
            if case .socket = request.origin, let sender = request.sender { change.who += " (\(sender.prefix(63)))" }
            let access = gate.access(request.origin, authorization: request.authorization)
            if route.showsKeys, !access.readsValues { call.mask = administration.asNode?.sessionMask }
            call.seesKeys = access.keys
            call.caller = "\(change.who) from \(change.from)"
            let caller = AdminCaller(who: change.who, origin: request.origin)
            let response = await AdminCaller.current.withValue(caller) { [call] in await answer(call) }
            change.result = response.reason ?? change.result
            if role > .read { gate.note(change, as: route.isRepeated ? .value : .change) }
            return response
        case .refused(let problem, let isLate):
            await refuse(change.what, request, problem, isLate: isLate)
            return Self.problem(problem)
        }
    }

    /// Handles a request that another member forwarded. The response covers this node only; it is not fanned out.
    package func answer(member target: String) async -> (status: Int, body: [UInt8]) {
        if target == Self.reloadQuestion { return await reloadForMember() }
        if let question = MemberQuestion(target: target), let node = administration.asNode {
            let response = Self.json(await node.answer(question))
            return (response.status, response.body)
        }
        let (path, query) = Query.split(target)
        guard let route = Route(rawValue: path), route.isForMembers, !query.has("node") else { return (404, []) }
        let request = AdminRequest(method: "GET", target: target, host: nil, origin: .address(.v4(127 << 24 | 1)))
        let response = await answer(Call(route: route, query: query, request: request, reach: .node))
        return (response.status, response.body)
    }

    // MARK: - Reloads of other members

    /// What a member is sent to make it reload. No route has this path, so a reader cannot have it forwarded.
    private static let reloadQuestion = "reload"

    /// The named member's response; nil if that is this node.
    private func reload(member name: String) async throws(AdministrationError) -> AdminResponse? {
        guard let answer = try await administration.asNode?.ask(node: name, Self.reloadQuestion) else { return nil }
        let type = answer.status >= 400 ? Self.problemType : "application/json"
        return AdminResponse(status: answer.status, contentType: type, body: answer.body)
    }

    private func reloadForMember() async -> (status: Int, body: [UInt8]) {
        guard let node = administration.asNode else { return (404, []) }
        let response: AdminResponse
        do { response = Self.json(try await node.reload()) } catch { response = Self.problem(ProblemDocument(error)) }
        return (response.status, response.body)
    }

    // MARK: - Routes

    /// A request with its matched route.
    private struct Call {
        /// The fields of all request bodies.
        struct Body: Decodable {
            var node: String?
            var id: String?
            var key: String?
            var tenant: String?
            var name: String?
            var force: Bool?
            var all: Bool?
            var dryRun: Bool?
        }

        var route: Route
        var query: Query
        var request: AdminRequest
        var reach = Reach.cluster
        /// The caller's name and origin.
        var caller = "-"
        /// Nil if the caller may see session ids.
        var mask: SessionMask?
        var seesKeys = true

        func response(_ report: some MaskableReport) -> AdminResponse {
            AdminRouter.json(mask.map(report.masked(by:)) ?? report)
        }

        /// The same for a member's report, which has whole keys.
        func response<Report: MaskableReport>(
            _: Report.Type,
            in body: [UInt8]
        ) throws(AdministrationError) -> AdminResponse {
            guard let report = try? JSONDecoder().decode(Report.self, from: Data(body)) else {
                throw .unavailable("the member's report is unreadable: ask that member itself")
            }
            return response(report)
        }

        /// Describes the request: its path, and the node, cluster key or tenant that it names. Never an item.
        var subject: String {
            let named = route.isAboutValue ? nil : try? body()
            let name = (named?.node ?? named?.id ?? named?.tenant ?? named?.name).map { " " + $0.prefix(63) } ?? ""
            let isTrial = named?.name != nil && named?.dryRun == true
            return route.rawValue.replacing("/v1/", with: "") + name + (isTrial ? " (dry run)" : "")
        }

        var isForced: Bool { (try? body().force) ?? false }

        func body() throws(AdministrationError) -> Body { try decoded() }

        func decoded<Value: Decodable>() throws(AdministrationError) -> Value {
            guard let body = try? JSONDecoder().decode(Value.self, from: Data(request.body)) else { throw wrongBody }
            return body
        }

        /// A required field of the body.
        func named(_ field: (Body) -> String?) throws(AdministrationError) -> String {
            guard let name = field(try body()) else { throw wrongBody }
            return name
        }

        func restartRequest() throws(AdministrationError) -> RestartRequest {
            let body = try body()
            let (isAll, isDryRun) = (body.all ?? false, body.dryRun ?? false)
            guard [body.node != nil, isAll, isDryRun].count(where: \.self) <= 1 else {
                throw .malformed("'node', 'all' and 'dryRun' cannot be combined")
            }
            return RestartRequest(node: body.node, isAll: isAll, isDryRun: isDryRun, isForced: isForced, caller: caller)
        }

        /// Throws if it has a field or parameter that its route does not take.
        func checkShape() throws(AdministrationError) {
            guard let problem = RequestShape(of: route)?.problem(query: query, body: request.body) else { return }
            throw .malformed("\(problem). Usage: " + route.definition.about)
        }

        func prefixFlush() throws(AdministrationError) -> PrefixFlushRequest {
            let flush: PrefixFlushRequest = try decoded()
            if let problem = flush.problem { throw .malformed(problem) }
            // Counts for ever longer prefixes would spell out an id.
            if let mask, (flush.prefixes + flush.except).contains(where: { mask.mayBeginID($0.description) }) {
                throw .refused(
                    check: "access",
                    detail: "a prefix may contain a session id: use the role admin or the node's admin socket"
                )
            }
            return flush
        }

        private var wrongBody: AdministrationError {
            .malformed("the request body is invalid. Usage: " + route.definition.about)
        }
    }

    private struct Version: Codable {
        var name: String
        var version: String
    }

    private func answer(_ call: Call) async -> AdminResponse {
        // Prevents CSRF: browsers send forms and plain text cross-origin without a preflight, but not these types.
        let wanted = call.route == .valueSet ? Self.rawType : "application/json"
        let type = call.request.contentType?.split(separator: ";").first?.lowercased().filter { $0 != " " }
        if call.request.method == "POST", type != wanted {
            let detail = "the request must have Content-Type: \(wanted)"
            return Self.problem(
                ProblemDocument("media-type", title: "Unsupported media type", status: 415, detail: detail)
            )
        }
        do throws(AdministrationError) {
            try call.checkShape()
            var call = call
            if scope == .everything, call.route.isForMembers, call.route.definition.role != nil,
                let name = try call.query.text("node")
            {
                if let response = try await forward(call, to: name) { return response }
                call.reach = .node
            }
            return try await carryOut(call)
        } catch {
            return Self.problem(ProblemDocument(error))
        }
    }

    /// The named member's response; nil if that is this node.
    private func forward(_ call: Call, to name: String) async throws(AdministrationError) -> AdminResponse? {
        let path = call.route.rawValue
        let pairs = call.request.target.dropFirst(path.count + 1).split(separator: "&").filter {
            !$0.hasPrefix("node=")
        }
        let target = pairs.isEmpty ? path : path + "?" + pairs.joined(separator: "&")
        guard let answer = try await administration.asNode?.ask(node: name, target) else { return nil }
        if call.mask != nil, answer.status == 200 {
            if call.route == .traffic { return try call.response(TrafficReport.self, in: answer.body) }
            if call.route == .memory { return try call.response(MemoryReport.self, in: answer.body) }
        }
        if call.route == .events, !call.seesKeys, answer.status == 200 {
            return Self.json((try? JSONDecoder().decode(EventList.self, from: Data(answer.body)))?.withoutKeys)
        }
        let type =
            answer.status >= 400 ? Self.problemType : call.route == .metrics ? Self.metricsType : "application/json"
        return AdminResponse(status: answer.status, contentType: type, body: answer.body)
    }

    private func carryOut(_ call: Call) async throws(AdministrationError) -> AdminResponse {
        switch call.route {
        case .livez:
            return await administration.liveness()
                ? Self.text("live\n") : Self.text("an event loop is stalled\n", status: 503)
        case .readyz: return await readiness(verbose: call.query.has("verbose"))
        case .version: return Self.json(Version(name: "henge", version: version))
        case .metrics: return Self.text(await administration.metrics() + gate.metrics, contentType: Self.metricsType)
        case .access: return await access(call.request)
        case .bridge: return Self.json(try await bridge.status())
        case .bridgeStep: return Self.json(try await bridge.take(try call.decoded()))
        case .bridgeKeys: return Self.json(try await bridge.keys(try call.decoded()))
        default:
            if let process = administration as? any ProcessAdministration {
                return try await carryOut(call, in: process)
            }
            throw .refused(check: "bridge", detail: "this is a bridge; use 'henge bridge', or ask a node with -n HOST")
        }
    }

    private var applications: any ApplicationAdministration {
        get throws(AdministrationError) {
            if let node = administration as? any ApplicationAdministration { return node }
            throw .refused(check: "application", detail: "this process has no applications; ask a node with -n HOST")
        }
    }

    private var bridge: any BridgeAdministration {
        get throws(AdministrationError) {
            if let bridge = administration as? any BridgeAdministration { return bridge }
            throw .refused(check: "bridge", detail: "this is not a bridge; pass a bridge's admin address with -n")
        }
    }

    private func carryOut(
        _ call: Call,
        in administration: any ProcessAdministration
    ) async throws(AdministrationError) -> AdminResponse {
        switch call.route {
        case .tasks: return Self.json(await administration.tasks(call.reach))
        case .settings: return Self.json(await administration.settings())
        case .log: return Self.json(await administration.log())
        case .reload:
            let member = call.request.body.isEmpty ? nil : try call.body().node
            if let member, let response = try await reload(member: member) { return response }
            return Self.json(try await administration.reload())
        case .doctor: return Self.json(try await administration.runDoctorCheck())
        case .restart: return Self.json(try await administration.restart(try call.restartRequest()), status: 202)
        default:
            if let node = administration.asNode { return try await carryOut(call, at: node) }
            throw .refused(check: "gateway", detail: "this is a gateway; ask a node, for example with -n HOST")
        }
    }

    private func carryOut(
        _ call: Call,
        at node: any NodeAdministration
    ) async throws(AdministrationError) -> AdminResponse {
        let query = call.query
        switch call.route {
        case .livez, .readyz, .version, .metrics, .access, .tasks, .settings, .log, .reload, .restart, .doctor,
            .bridge, .bridgeStep, .bridgeKeys:
            preconditionFailure("\(call.route) is not for nodes only")
        case .status: return Self.json(await node.status())
        case .ring: return Self.json(await node.ring(key: query.has("key") ? try query.key() : nil))
        case .events:
            var list = await node.events(call.reach, changes: gate.changes)
            if query.has("changes") { list.events.removeAll { $0.node == nil } }
            if let tenant = try query.text("tenant") { list = list.about(tenant: tenant) }
            return Self.json(call.seesKeys ? list : list.withoutKeys)
        case .keyring: return Self.json(try await node.keyRing())
        case .figures: return Self.json(await node.statistics())
        case .overview: return Self.json(await node.overview())
        case .history:
            let since: UInt64 = try query.number("since")
            if let name = try query.text("tenant") { return Self.json(try await node.history(of: name, since: since)) }
            return Self.json(await node.history(call.reach, since: since))
        case .tenants: return Self.json(try await node.tenants(call.reach, named: try query.text("tenant")))
        case .tenantKeys: return Self.json(try await node.keys(try call.decoded()))
        case .tenantWatch: return Self.json(try await node.watch(try call.decoded()))
        case .traffic: return call.response(await node.traffic(call.reach))
        case .memory: return call.response(await node.memory(call.reach))
        case .live:
            var response = AdminResponse(contentType: "text/event-stream", body: [])
            response.feed = LiveFeed(administration: node, gate: gate, request: call.request)
            return response
        case .preview: return Self.json(try await preview(query, node))
        case .key: return Self.json(try await node.inspect(try query.key(), call.reach))
        case .value: return AdminResponse(contentType: Self.rawType, body: try await node.run(.get(try query.key())))
        case .valueSet:
            let (flags, seconds): (UInt32, UInt32) = (try query.number("flags"), try query.number("seconds"))
            return try await run(.set(try query.key(), value: call.request.body, flags: flags, seconds: seconds), node)
        case .valueDelete: return try await run(.delete(try query.key()), node)
        case .flush: return try await run(.flush(tenant: try call.body().tenant), node)
        case .flushPrefix:
            try await node.flush(try call.prefixFlush())
            return Self.json([String: String]())
        case .flushEstimate: return Self.json(try await node.preview(try call.prefixFlush()))
        case .settingsCompare: return Self.json(try await node.compareSettings())
        case .drain:
            let task = try await node.drain(node: try call.named(\.node), force: call.isForced, by: call.caller)
            return Self.json(task, status: 202)
        case .undrain: return Self.json(try await node.undrain(node: try call.named(\.node)))
        case .brakeRelease: return Self.json(try await node.resumeRebalancing())
        case .forget: return Self.json(try await node.forget(node: try call.named(\.node)))
        case .form: return Self.json(try await node.form())
        case .upgrade: return Self.json(try await node.upgradeState())
        case .upgradeFinalize: return Self.json(try await node.upgrade(.finalize))
        case .upgradeHold: return Self.json(try await node.upgrade(.hold))
        case .upgradeResume: return Self.json(try await node.upgrade(.resume))
        case .keyringInstall: return Self.json(try await node.change(.install(material: try call.body().key)))
        case .apps: return Self.json(try await applications.applications())
        case .appsAdd: return Self.json(try await applications.change(.add, try call.decoded()))
        case .appsSet: return Self.json(try await applications.change(.set, try call.decoded()))
        case .appsRemove: return Self.json(try await applications.change(.remove, try call.decoded()))
        case .appsExport: return Self.json(try await applications.exportApplications())
        case .keyringExport: return Self.json(try await node.exportKey())
        case .keyringUse: return Self.json(try await node.change(.use(id: try call.named(\.id), force: call.isForced)))
        case .keyringRemove:
            return Self.json(try await node.change(.remove(id: try call.named(\.id), force: call.isForced)))
        }
    }

    private func readiness(verbose: Bool) async -> AdminResponse {
        let readiness = await administration.readiness()
        var text = readiness.ready ? "ready\n" : "not ready\n"
        if verbose { text += readiness.reasons.map { "\($0)\n" }.joined() }
        return Self.text(text, status: readiness.ready ? 200 : 503)
    }

    /// A wrong token gets a normal response here, but still counts as a failed attempt.
    private func access(_ request: AdminRequest) async -> AdminResponse {
        let now = SystemClock.read()
        if request.authorization != nil,
            case .refused(let problem, let isLate) =
                gate.admit(request.origin, authorization: request.authorization, role: .read, now: now.instant)
        {
            await refuse("access", request, problem, isLate: isLate)
        }
        return Self.json(gate.access(request.origin, authorization: request.authorization))
    }

    /// Records a refused attempt, and delays the response after too many wrong tokens.
    private func refuse(_ what: String, _ request: AdminRequest, _ problem: ProblemDocument, isLate: Bool) async {
        let attempt = ChangeReport(
            unixMilliseconds: SystemClock.read().unixMilliseconds,
            what: what,
            who: "-",
            from: "\(request.origin)",
            result: problem.detail
        )
        gate.note(attempt, as: .refusal)
        if isLate { try? await Task.sleep(for: .milliseconds(AdminGate.penaltyMilliseconds)) }
    }

    private func preview(_ query: Query, _ node: any NodeAdministration) async throws(AdministrationError) -> Preview {
        guard let operation = try query.text("act").flatMap(Preview.Operation.init) else {
            throw .malformed(
                "parameter 'act' must be one of " + Preview.Operation.allCases.map(\.rawValue).joined(separator: ", ")
            )
        }
        let target = try query.text("target")
        guard target != nil || [.flush, .form, .finalize].contains(operation) else {
            throw .malformed("parameter 'target' must be a node name or address")
        }
        let force = query.has("force") && (try? query.text("force")) != "false"
        return try await node.preview(operation, target: target, force: force)
    }

    private func run(
        _ request: ItemRequest,
        _ node: any NodeAdministration
    ) async throws(AdministrationError) -> AdminResponse {
        _ = try await node.run(request)
        return Self.json([String: String]())
    }

    // MARK: - Host

    /// Prevents DNS rebinding, in which a page sends its own host name: only this node's names are accepted.
    private func refusal(host: String?) -> AdminResponse? {
        guard let hostNames else { return nil }
        guard let host else { return Self.problem(ProblemDocument(.malformed("the Host header is missing"))) }
        guard let place = HostAndPort(host, defaultPort: 80) else {
            return Self.problem(ProblemDocument(.malformed("the Host header must be HOST or HOST:PORT")))
        }
        if IPAddress(place.host) != nil || hostNames.contains(place.host.lowercased()) { return nil }
        return Self.problem(
            ProblemDocument(
                "host",
                title: "Misdirected request",
                status: 421,
                detail: "the Host header '\(place.host)' does not match this node; use its name or IP address"
            )
        )
    }

    // MARK: - Responses

    private static let rawType = "application/octet-stream"
    private static let problemType = "application/problem+json"
    private static let metricsType = "text/plain; version=0.0.4; charset=utf-8"

    private static func text(
        _ text: String,
        status: Int = 200,
        contentType: String = "text/plain; charset=utf-8"
    ) -> AdminResponse {
        AdminResponse(status: status, contentType: contentType, body: Array(text.utf8))
    }

    static func problem(_ problem: ProblemDocument) -> AdminResponse {
        var response = json(problem, status: problem.status, contentType: problemType)
        response.reason = problem.detail
        return response
    }

    static func json(
        _ value: some Encodable,
        status: Int = 200,
        contentType: String = "application/json"
    ) -> AdminResponse {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "inf",
            negativeInfinity: "-inf",
            nan: "nan"
        )
        do {
            return AdminResponse(
                status: status,
                contentType: contentType,
                body: Array(try encoder.encode(value)) + [UInt8(ascii: "\n")]
            )
        } catch {
            // Reports contain only strings, numbers, arrays and objects, which JSON can always encode.
            preconditionFailure("\(type(of: value)) cannot be encoded as JSON: \(error)")
        }
    }
}
