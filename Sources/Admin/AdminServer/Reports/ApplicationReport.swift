/// An application of the cluster.
package struct ApplicationReport: Codable, Hashable, Sendable {
    package enum State: String, Codable, Sendable {
        case active
        /// The cluster has not completed the last change yet.
        case changing
        case removing
        case removed
    }

    package var name: String
    package var state: State
    /// Nil for one that was taken over from the nodes' files.
    package var addedUnixMilliseconds: UInt64?
    /// The client port of its gateways; nil if it is unknown.
    package var port: Int?
    /// Whether all its keys are sessions, or else its own prefixes of sessions.
    package var allSessions = false
    package var sessionPrefixes: [String] = []
    /// What it protects beyond `cache-aside.prefixes`; nil if nothing.
    package var cacheAside: [String]?
    /// Its parts of the memory from 0 to 1, for its sessions and for its other items; nil if it has none.
    package var share: Double?
    package var sessionShare: Double?
    /// Whether an operator has set `share`.
    package var reserved = false

    package init(name: String, state: State) { (self.name, self.state) = (name, state) }
}

/// The response of `/v1/apps`.
package struct ApplicationReports: Codable, Hashable, Sendable {
    package var applications: [ApplicationReport]

    package init(_ applications: [ApplicationReport]) { self.applications = applications }
}

/// The result of a change, with what the application's gateways need to know of the cluster.
package struct ApplicationOutcome: Codable, Hashable, Sendable {
    package var application: ApplicationReport
    package var cluster: String
    package var seeds: [String]
    /// The certificate of the nodes' CA in PEM; nil unless `henge setup` has installed one.
    package var authority: String?
    /// Whether gateways get their users from the cluster, as they do from cluster version 7 on.
    package var sendsUsers: Bool?

    package init(_ application: ApplicationReport, cluster: String, seeds: [String], authority: String?) {
        (self.application, self.cluster, self.seeds, self.authority) = (application, cluster, seeds, authority)
    }
}

/// The whole list, with password hashes and gateway keys.
package struct ExportedApplications: Codable, Hashable, Sendable {
    package var cluster: String
    /// See `ApplicationList.text`.
    package var records: String

    package init(cluster: String, records: String) { (self.cluster, self.records) = (cluster, records) }
}
