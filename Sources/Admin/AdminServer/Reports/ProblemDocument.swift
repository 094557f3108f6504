/// An error as RFC 9457 has it, `application/problem+json`.
package struct ProblemDocument: Codable, Hashable, Sendable {
    /// `urn:henge:problem:` and a word that programs may compare.
    package var type: String
    /// The same for every error of that type.
    @Reported package var title: String
    /// The HTTP status.
    @Reported package var status: Int
    /// What happened this time.
    package var detail: String
    /// The name of the safety check that refused; nil where none did.
    package var check: String?

    /// Whether the node has no such route.
    package var isUnknownRoute: Bool { type == "urn:henge:problem:not-found" }

    /// The most members that the error for an unknown member lists.
    private static let membersNamedMax = 32

    package init(_ word: String, title: String, status: Int, detail: String, check: String? = nil) {
        self.type = "urn:henge:problem:" + word
        self.title = title
        self.status = status
        self.detail = detail
        self.check = check
    }

    init(_ error: AdministrationError) {
        switch error {
        case .unknownNode(let node, let members):
            var detail = "no member has the name or address '\(node)'"
            if !members.isEmpty {
                detail += "; the members are " + NameList.text(members, atMost: Self.membersNamedMax)
            }
            self.init("unknown-node", title: "No such node", status: 404, detail: detail)
        case .refused(let check, let detail):
            self.init("refused", title: "Refused by a safety check", status: 409, detail: detail, check: check)
        case .malformed(let detail): self.init("bad-request", title: "Bad request", status: 400, detail: detail)
        case .miss: self.init("miss", title: "No such item", status: 404, detail: "there is no such item")
        case .unavailable(let detail):
            self.init("unavailable", title: "Temporarily unavailable", status: 503, detail: detail)
        }
    }
}
