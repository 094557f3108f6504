/// The settings of all members: the answer to `POST /v1/settings/compare`.
package struct SettingsComparison: Codable, Hashable, Sendable {
    package struct Member: Codable, Hashable, Sendable {
        package var name: String
        /// By key, as TOML; nil if the member did not respond.
        package var settings: [String: String]?

        package init(name: String, settings: [String: String]?) {
            self.name = name
            self.settings = settings
        }
    }

    /// The name of the node that answers.
    package var node: String
    /// By name, the answering node included.
    package var members: [Member]

    package init(node: String, members: [Member]) {
        self.node = node
        self.members = members
    }
}

/// A node's settings: the response to `GET /v1/settings`. It has the paths of files, but not their contents.
package struct SettingsReport: Codable, Hashable, Sendable {
    package struct Entry: Codable, Hashable, Sendable {
        /// As in the settings file: `cluster.replicas`.
        package var key: String
        /// As TOML.
        package var value: String
        /// `default`, a flag, a variable, or a place in a file.
        @Reported package var origin: String

        package init(key: String, value: String, origin: String) {
            self.key = key
            self.value = value
            self.origin = origin
        }
    }

    /// The name of the node that answers.
    package var node: String
    package var settings: [Entry]
    /// What needs attention in the settings and the files that they name, a sentence each; nil if nothing does.
    package var warnings: [String]?

    package init(node: String, settings: [Entry]) {
        self.node = node
        self.settings = settings
    }
}
