/// What the admin port asks of a node about the list of applications.
package protocol ApplicationAdministration: Sendable {
    /// Those that exist, or are still being removed.
    func applications() async throws(AdministrationError) -> ApplicationReports

    /// Returns when the change is complete, or after `ApplicationRequest.secondsMax` with the state that it has then.
    func change(
        _ action: ApplicationRequest.Action,
        _ request: ApplicationRequest
    ) async throws(AdministrationError) -> ApplicationOutcome

    func exportApplications() async throws(AdministrationError) -> ExportedApplications
}

/// The body of a request to add, change or remove an application.
package struct ApplicationRequest: Codable, Hashable, Sendable {
    package enum Action: String, Sendable {
        case add, set, remove
    }

    /// How long a node waits for a change to be complete.
    package static let secondsMax = 20

    package var name: String
    /// As the options of `henge app set`; nil keeps the present value.
    package var sessions: String?
    package var reserve: String?
    /// For an addition: its lines of a users file and of a gateways file, and the port of its gateways.
    package var user: String?
    package var gatewayKey: String?
    package var port: Int?
    package var dryRun: Bool?

    package init(name: String) { self.name = name }
}
