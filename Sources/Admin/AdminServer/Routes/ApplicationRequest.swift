/// The body of a request to add, change or remove an application.
package struct ApplicationRequest: Codable, Hashable, Sendable {
    package enum Action: Sendable {
        case add, set, remove
    }

    /// How long a node waits for a change to be complete.
    package static let secondsMax = 20

    /// The `check` of the refusal of an addition that needs `flush`.
    package static let hasItems = "items"

    package var name: String
    /// As the options of `henge app set`; nil keeps the present value.
    package var sessions: String?
    package var cacheAside: String?
    package var reserve: String?
    /// For an addition: its lines of a users file and of a gateways file, and the port of its gateways.
    package var user: String?
    package var gatewayKey: String?
    package var port: Int?
    /// Lets an addition delete the items that its tenant already has.
    package var flush: Bool?
    package var dryRun: Bool?

    package init(name: String) { self.name = name }
}
