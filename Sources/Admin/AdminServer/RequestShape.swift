private import FoundationEssentials

/// The fields and parameters that a route takes.
///
/// Most of them narrow a request to one node or tenant, or make it a dry run. So a request with an unknown or null one
/// is refused: without it, it would act on something else than was meant.
struct RequestShape {
    private var fields: [String] = []
    private var parameters: [String] = []
    private let hasJSONBody: Bool

    /// Nil for the routes that only report.
    init?(of route: Route) {
        guard route.definition.method == "POST" || route.isAboutValue else { return nil }
        hasJSONBody = route != .value && route != .valueSet
        switch route {
        case .value, .valueDelete: parameters = ["key", "tenant"]
        case .valueSet: parameters = ["key", "tenant", "seconds", "flags"]
        case .flush: fields = ["tenant"]
        case .flushPrefix, .flushEstimate:
            fields = ["prefixes", "except", "exceptSessions", "tenant", "percentEncoded"]
        case .reload, .undrain, .forget: fields = ["node"]
        case .drain: fields = ["node", "force"]
        case .restart: fields = ["node", "all", "dryRun", "force"]
        case .keyringInstall: fields = ["key"]
        case .keyringUse, .keyringRemove: fields = ["id", "force"]
        case .appsAdd: fields = ["name", "user", "gatewayKey", "port", "sessions", "reserve", "dryRun"]
        case .appsSet: fields = ["name", "sessions", "reserve"]
        case .appsRemove: fields = ["name", "dryRun"]
        case .bridgeStep:
            fields = ["step", "force", "allowShortConnections", "allowLoss", "ignore", "allowItems", "flush"]
        case .bridgeKeys: fields = ["cursor"]
        case .tenantKeys: fields = ["tenant", "cursor"]
        case .tenantWatch: fields = ["tenant", "id"]
        default: break
        }
    }

    /// What is wrong with a request; nil if nothing. The route itself checks the values, and whether it needs a body.
    func problem(query: Query, body: [UInt8]) -> String? {
        var unused = parameters
        for name in query.names {
            guard let index = unused.firstIndex(of: name) else {
                return "the parameter '\(name.prefix(63))' is unknown or repeated"
            }
            unused.remove(at: index)
        }
        guard hasJSONBody, !body.isEmpty else { return nil }
        guard let given = try? JSONDecoder().decode([String: Present?].self, from: Data(body)) else {
            return "the request body is invalid"
        }
        let wrong = given.filter { $0.value == nil || !fields.contains($0.key) }.keys.min()
        return wrong.map { "the request body is invalid: the field '\($0.prefix(63))' is unknown or null" }
    }

    /// Any value but null.
    private struct Present: Decodable {
        init(from decoder: any Decoder) {}
    }
}
