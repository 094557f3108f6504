import Accounts

/// What an operation would do, as shown before its confirmation prompt: the response to `GET /v1/preview`.
package struct Preview: Codable, Hashable, Sendable {
    package enum Operation: String, Codable, CaseIterable, Hashable, Sendable {
        case drain
        case undrain
        case forget
        case flush
        case form
        case finalize
    }

    /// A consequence.
    package struct Line: Codable, Hashable, Sendable {
        /// A word such as `moves`, `takes`, `memory`, `after`, `loses`.
        package var label: String
        package var text: String

        package init(_ label: String, _ text: String) {
            self.label = label
            self.text = text
        }
    }

    /// The label of the line that says how much a drain evicts.
    package static let evictionLabel = "evicts"

    /// Empty where it is refused.
    @Reported package var lines: [Line]
    /// Why a safety check would refuse it, and what to do. There is no confirmation prompt then.
    package var refusal: String?
    /// The same operation as a command line.
    @Reported package var command: String
    /// If items may be lost, the name that must be typed to confirm: the node's, the tenant's or the cluster's.
    package var confirmation: String?
    /// For a flush by prefix: how many items match, by a sample. Nil if the sample cannot tell.
    package var estimatedItems: Int?

    package init(lines: [Line] = [], refusal: String? = nil, command: String, confirmation: String? = nil) {
        self.lines = lines
        self.refusal = refusal
        self.command = command
        self.confirmation = confirmation
    }
}

/// The caller's permissions: the response to `GET /v1/access`.
package struct AccessReport: Codable, Hashable, Sendable {
    /// The caller's name in events; nil without a token that this node knows.
    package var who: String?
    /// `read`, `operate` or `admin`; nil: not even read.
    package var role: String?
    /// Whether the caller may see cache keys.
    @Reported package var keys: Bool
    /// Whether this node has tokens, so that one can sign in.
    @Reported package var tokens: Bool

    /// Whether the caller may read values, and so see session ids.
    var readsValues: Bool { role == api.value.route.role?.rawValue }
}
