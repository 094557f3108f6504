/// What a doctor check of all members from one node has shown: the answer to `POST /v1/doctor`.
package struct DoctorReport: Codable, Hashable, Sendable {
    /// Whether traffic passes in one direction.
    package struct Reachability: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let passes = Reachability(rawValue: "passes")
        package static let fails = Reachability(rawValue: "fails")
        /// The other end did not report.
        package static let unknown = Reachability(rawValue: "unknown")
        /// Gossip goes over TCP alone.
        package static let unused = Reachability(rawValue: "unused")
    }

    /// A member as the checking node found it.
    package struct Member: Codable, Hashable, Sendable {
        package var name = ""
        @Reported package var cluster = ""
        package var liveness = MemberStatus.Liveness.down
        /// From the checking node to the member.
        package var udpOut = Reachability.unknown
        /// From the member to the checking node.
        package var udpBack = Reachability.unknown
        package var tcpOut = Reachability.unknown
        package var tcpBack = Reachability.unknown
        /// The lead of the member's wall clock in milliseconds; nil if it has not reported its time.
        package var clock: Int?
        /// Whether the member has the settings that should be equal on all nodes; nil if it has not reported them.
        package var settings: Bool?

        package static let empty = Self()
    }

    /// A problem that the check found.
    package struct Finding: Codable, Hashable, Sendable {
        /// What was looked at: `liveness`, `tcp`, `udp`, `latency`, `clock`, `settings`, `key`, `seed`, `disk`,
        /// `impairment`, `service`.
        @Reported package var check: String
        /// The member that it is about; nil where it is about the checking node.
        package var member: String?
        /// What is wrong, and what to open or change.
        package var text: String

        package init(check: String, member: String?, text: String) {
            self.check = check
            self.member = member
            self.text = text
        }
    }

    /// The node that checked.
    package var node: String
    /// Its settings that should be equal on all nodes.
    @Reported package var settings: String
    /// The other members, by name.
    @Reported package var members: [Member]
    /// Empty where all is well.
    package var findings: [Finding]
    /// Problems that fail no check, a sentence each; nil if there are none.
    package var warnings: [String]?
    /// Nil if there are none.
    package var withoutLocalReads: [LocalReadGap]?

    package init(node: String, settings: String, members: [Member], findings: [Finding]) {
        self.node = node
        self.settings = settings
        self.members = members
        self.findings = findings
    }
}
