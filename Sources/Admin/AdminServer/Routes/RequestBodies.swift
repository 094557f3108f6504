/// A request body with rules beyond the types of its fields. No handler gets one that breaks them.
protocol CheckedRequest {
    /// `mask` is nil if the caller may see whole keys.
    func check(mask: KeyMask?) throws(AdministrationError)
}

/// The JSON object `{}`.
package struct NoFields: Codable, Sendable {
    package init() {}
}

package struct NodeChoice: Codable, Sendable {
    /// A name or an address.
    package var node: String

    package init(node: String) { self.node = node }
}

package struct DrainRequest: Codable, Sendable {
    /// A name or an address.
    package var node: String
    /// Proceed even if too few nodes for the replicas would remain.
    package var force: Bool?

    package init(node: String, force: Bool) {
        self.node = node
        self.force = force
    }
}

package struct ReloadRequest: Codable, Sendable {
    /// Nil for the process that is asked.
    package var node: String?

    package init(node: String? = nil) { self.node = node }
}

package struct FlushRequest: Codable, Sendable {
    /// Nil for all items.
    package var tenant: String?

    package init(tenant: String?) { self.tenant = tenant }
}

package struct KeyInstallation: Codable, Sendable {
    /// In base64; nil has the node generate one.
    package var key: String?

    package init(key: String?) { self.key = key }
}

package struct ClusterKeyChoice: Codable, Sendable {
    package var id: String
    package var force: Bool?

    package init(id: String, force: Bool? = nil) {
        self.id = id
        self.force = force
    }
}

/// A `RestartRequest` as a client sends it.
package struct RestartOptions: Codable, Sendable, CheckedRequest {
    package var node: String?
    package var all: Bool?
    package var dryRun: Bool?
    package var force: Bool?

    package init() {}

    package func request(by caller: String) -> RestartRequest {
        RestartRequest(
            node: node,
            isAll: all == true,
            isDryRun: dryRun == true,
            isForced: force == true,
            caller: caller
        )
    }

    func check(mask: KeyMask?) throws(AdministrationError) {
        guard [node != nil, all == true, dryRun == true].count(where: \.self) <= 1 else {
            throw .malformed("'node', 'all' and 'dryRun' cannot be combined")
        }
    }
}

extension PrefixFlushRequest: CheckedRequest {
    func check(mask: KeyMask?) throws(AdministrationError) {
        if let problem { throw .malformed(problem) }
        if let mask, !(prefixes + except).allSatisfy({ mask.mayCount(prefix: $0.bytes, tenant: tenant) }) {
            throw .refused(
                check: "access",
                detail:
                    "a prefix may reach into a session id: end it with ':' or '/', or use the role admin or the admin socket"
            )
        }
    }
}
