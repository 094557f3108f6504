/// What an operation would do, in the words that command and page show before they ask: the answer to `GET /v1/preview`.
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

    /// Empty where it is refused.
    @Reported package var lines: [Line]
    /// Why a safety check would say no, and what to do; nobody is asked then.
    package var refusal: String?
    /// The same operation as a command line.
    @Reported package var command: String
    /// Where items may be lost, the name that is typed to go on: the node's, the tenant's, or the cluster's.
    package var confirmation: String?

    package init(lines: [Line] = [], refusal: String? = nil, command: String, confirmation: String? = nil) {
        self.lines = lines
        self.refusal = refusal
        self.command = command
        self.confirmation = confirmation
    }
}

/// What whoever asks may do: the answer to `GET /v1/access`.
package struct AccessReport: Codable, Hashable, Sendable {
    /// As events name them; nil without a token that this node knows.
    package var who: String?
    /// `read`, `operate` or `admin`; nil: not even read.
    package var role: String?
    /// Whether they are shown keys.
    @Reported package var keys: Bool
    /// Whether this node has tokens, so that one can sign in.
    @Reported package var tokens: Bool
}
