import ClusterCore

/// A flush by prefix: the body of `POST /v1/flush/prefix` and `POST /v1/flush/estimate`.
package struct PrefixFlushRequest: Codable, Hashable, Sendable {
    /// The `check` of a refusal after which the same request should be sent again.
    package static let awaitsSweep = "flush-rules"

    /// None stands for all keys.
    package var prefixes: [String]
    package var except: [String]
    /// Whether the keys of `sessions.prefixes` stay.
    package var exceptSessions: Bool
    /// Nil for all tenants.
    package var tenant: String?

    package init(prefixes: [String] = [], except: [String] = [], exceptSessions: Bool = false, tenant: String? = nil) {
        (self.prefixes, self.except, self.exceptSessions, self.tenant) = (prefixes, except, exceptSessions, tenant)
    }

    /// Unknown fields and nulls are errors, so that a malformed request does not flush more than was meant.
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        guard try decoder.container(keyedBy: AnyKey.self).allKeys.count == fields.allKeys.count else {
            throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "an unknown field"))
        }
        func field<Value: Decodable>(_ key: CodingKeys) throws -> Value? {
            fields.contains(key) ? try fields.decode(Value.self, forKey: key) : nil
        }
        (prefixes, except) = (try field(.prefixes) ?? [], try field(.except) ?? [])
        (exceptSessions, tenant) = (try field(.exceptSessions) ?? false, try field(.tenant))
    }

    private struct AnyKey: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    /// What is wrong with the request, and the remedy; nil if it is valid.
    package var problem: String? {
        if tenant == "" { return "the tenant's name is empty" }
        if prefixes.isEmpty, except.isEmpty, !exceptSessions { return "name at least one prefix or exception" }
        if let problem = FlushFilter.problem(prefixes: prefixes, exceptions: except) { return problem }
        // Taken literally, such a prefix would leave old items behind, and such an exception would spare nothing.
        if let pattern = (prefixes + except).first(where: { $0.last == "*" }) {
            return "'\(pattern)' ends with '*', but prefixes have no wildcards; give only the start of the keys"
        }
        for prefix in prefixes {
            guard let exception = except.first(where: { prefix.utf8.starts(with: $0.utf8) }) else { continue }
            return "the exception '\(exception)' covers all keys of the prefix '\(prefix)'; leave out one of them"
        }
        return nil
    }

    /// The items in words, such as "the items that begin with 'a:', except 'a:b'".
    package var items: String {
        func quoted(_ list: [String]) -> [String] { list.map { "'\($0)'" } }
        var text = (prefixes.isEmpty ? "all items" : "the items") + (tenant.map { " of tenant \($0)" } ?? "")
        if !prefixes.isEmpty { text += " that begin with " + quoted(prefixes).joined(separator: " or ") }
        let spared = quoted(except) + (exceptSessions ? ["sessions"] : [])
        return spared.isEmpty ? text : text + ", except " + spared.joined(separator: " and ")
    }

    /// The same request for a shell.
    package var command: String {
        func option(_ name: String, _ value: String) -> String { "--\(name)='\(value.replacing("'", with: #"'\''"#))'" }
        var words = ["henge flush"] + prefixes.map { option("prefix", $0) } + except.map { option("except", $0) }
        if exceptSessions { words.append("--except-sessions") }
        if let tenant { words.append(option("tenant", tenant)) }
        return words.joined(separator: " ")
    }
}
