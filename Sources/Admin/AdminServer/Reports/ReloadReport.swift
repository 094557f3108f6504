/// The result of reloading a node's settings: the response to `POST /v1/reload`.
package struct ReloadReport: Codable, Hashable, Sendable {
    package var node: String
    /// Settings with new values, by their keys.
    package var applied: [String]
    /// Settings that name files that were read again.
    @Reported package var read: [String]
    /// Settings whose new values wait for a restart.
    @Reported package var restart: [String]

    package init(node: String, applied: [String], read: [String], restart: [String]) {
        self.node = node
        self.applied = applied
        self.read = read
        self.restart = restart
    }

    /// `applied log.level; reread client.users-file; needs a restart: store.memory`.
    package var text: String {
        func list(_ keys: [String]) -> String { keys.joined(separator: ", ") }
        var parts = [applied.isEmpty ? "no setting has changed" : "applied \(list(applied))"]
        if !read.isEmpty { parts.append("reread \(list(read))") }
        if !restart.isEmpty { parts.append("needs a restart: \(list(restart))") }
        if applied.isEmpty, !restart.isEmpty { parts.removeFirst() }
        return parts.joined(separator: "; ")
    }
}
