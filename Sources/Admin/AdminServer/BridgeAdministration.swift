/// What the admin port asks of a bridge.
package protocol BridgeAdministration: MonitoredProcess {
    func status() async throws(AdministrationError) -> BridgeReport

    /// Returns when the new phase is saved and in force.
    func take(_ step: BridgeStepRequest) async throws(AdministrationError) -> BridgeReport

    /// The next part of the keys that the source still has.
    func keys(_ request: BridgeKeysRequest) async throws(AdministrationError) -> BridgeKeysReport
}

/// A bridge's phase and progress.
package struct BridgeReport: Codable, Sendable {
    package var name: String
    /// `old`, `to-henge`, `henge` or `to-old`.
    package var phase: String
    /// The address of the old server.
    package var old: String
    /// What the operator should do next.
    package var next: String
    package var clients = 0
    /// The addresses of the old server's other clients; nil if it does not list them.
    package var directClients: [String]?
    /// The items on the old server; nil if that is unknown, or keys move towards it.
    package var itemsLeft: Int?
    /// The average of the last minute.
    package var movesPerSecond = 0.0
    /// The share of the last minute's hits that came from the source, from 0 to 1; nil without a source or hits.
    package var sourceHitShare: Double?
    package var problems: [String] = []
    /// Unusable files and certificates that expire soon, which do not affect the migration; nil if there are none.
    package var warnings: [String]?

    package init(name: String, phase: String, old: String, next: String) {
        (self.name, self.phase, self.old, self.next) = (name, phase, old, next)
    }
}

/// A change of a bridge's phase.
package struct BridgeStepRequest: Codable, Sendable {
    /// `switch`, `back` or `finish`.
    package var step: String
    /// Do not check for direct clients.
    package var force: Bool?
    /// IP addresses that do not count as direct clients.
    package var ignore: [String]?
    /// Do not check that Henge is empty.
    package var allowItems: Bool?
    /// Required for `back` from the phase `henge`: true flushes the old server, false states that it is empty.
    package var flush: Bool?

    package init(_ step: String) { self.step = step }
}

package struct BridgeKeysRequest: Codable, Sendable {
    /// From the previous part; nil starts a listing.
    package var cursor: Int?

    package init(cursor: Int?) { self.cursor = cursor }
}

package struct BridgeKeysReport: Codable, Sendable {
    /// Percent-encoded.
    package var keys: [String]
    /// Nil in the last part.
    package var cursor: Int?

    package init(keys: [String], cursor: Int?) { (self.keys, self.cursor) = (keys, cursor) }
}
