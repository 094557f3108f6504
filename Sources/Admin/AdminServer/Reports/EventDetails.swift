/// The fields of an event of the type `flush`.
package struct FlushReport: Codable, Hashable, Sendable {
    /// Nil if an operator has flushed all tenants, or if the client has no tenant.
    package var tenant: String?
    /// The client's login, or the operator as in `ChangeReport.who`.
    package var user: String?
    /// The address of a gateway's client that is on another host.
    package var client: String?
    /// True for the admin API, false for a client's `flush_all` or `flush_prefix`.
    package var byOperator: Bool
    /// False if some slices did not confirm it, so that items may have remained.
    package var complete: Bool
    /// Nil if there are none. Session ids are masked, and callers who may not see keys get empty lists.
    package var prefixes: [String]?
    package var except: [String]?
    package var exceptSessions: Bool?
    /// When a delayed `flush_all` takes effect.
    package var dueUnixMilliseconds: UInt64?
    /// True if a client without a tenant has flushed the tenants' items too.
    package var allTenants: Bool?

    package init(tenant: String?, user: String?, byOperator: Bool, complete: Bool) {
        (self.tenant, self.user, self.byOperator, self.complete) = (tenant, user, byOperator, complete)
    }

    /// Only a flush of all tenants can be delayed, which tells for events without `allTenants`.
    package var isOfAllTenants: Bool {
        tenant == nil && (byOperator || allTenants == true || dueUnixMilliseconds != nil)
    }

    /// Such as "flush_all of shop from web2".
    fileprivate func text(host: String) -> String {
        func quoted(_ list: [String]) -> String {
            list.isEmpty ? "(hidden)" : list.map { "'\($0)'" }.joined(separator: ", ")
        }
        let command = byOperator ? "flush" : prefixes == nil ? "flush_all" : "flush_prefix"
        var text = (dueUnixMilliseconds == nil ? "" : "delayed ") + command
        text += tenant.map { " of \($0)" } ?? (isOfAllTenants ? " of all tenants" : "")
        if let prefixes { text += " with prefix " + quoted(prefixes) }
        if let except { text += " except " + quoted(except) }
        if exceptSessions == true { text += " except sessions" }
        text += " from " + (client.map { "\($0) through " } ?? "") + host + (user.map { " by \($0)" } ?? "")
        return complete ? text : text + " (incomplete)"
    }
}

/// The fields of the events `gateway-started`, `gateway-stopped`, `gateway-lost` and `gateway-returned`.
package struct GatewayEventReport: Codable, Hashable, Sendable {
    /// Empty if a relay hides it.
    package var address: String
    package var version: String
    /// Sorted.
    package var tenants: [String]

    package init(address: String, version: String, tenants: [String]) {
        (self.address, self.version, self.tenants) = (address, version, tenants)
    }
}

extension EventReport {
    /// How many of a gateway's tenants its event's text names.
    private static let namedTenantsMax = 8

    /// A flush that has no number and node yet. `during` is in milliseconds of cluster time.
    package init(_ flush: FlushReport, host: String, during: ClosedRange<UInt64>, times: Int = 1) {
        self.init(number: 0, unixMilliseconds: during.lowerBound, type: "flush", detail: flush.text(host: host))
        (self.flush, self.host, self.times, lastUnixMilliseconds) = (flush, host, times, during.upperBound)
    }

    /// The same for a gateway's event. `change` is `started`, `stopped`, `lost` or `returned`.
    package init(_ gateway: GatewayEventReport, host: String, change: String, unixMilliseconds: UInt64) {
        let names = NameList.text(gateway.tenants, atMost: Self.namedTenantsMax)
        var text = gateway.tenants.isEmpty ? "gateway on \(host)" : "gateway of \(names) on \(host)"
        text += (gateway.address.isEmpty ? "" : " (\(gateway.address))") + ", version \(gateway.version)"
        self.init(number: 0, unixMilliseconds: unixMilliseconds, type: "gateway-" + change, detail: text)
        (self.gateway, self.host, times, lastUnixMilliseconds) = (gateway, host, 1, unixMilliseconds)
    }

    package func concerns(tenant: String) -> Bool {
        if let flush { return flush.tenant == tenant || flush.isOfAllTenants }
        return gateway?.tenants.contains(tenant) ?? false
    }

    /// For callers who may not see keys.
    package var withoutKeys: EventReport {
        guard var flush, let host else { return self }
        (flush.prefixes, flush.except) = (flush.prefixes.map { _ in [] }, flush.except.map { _ in [] })
        var event = self
        (event.flush, event.detail) = (flush, flush.text(host: host))
        return event
    }
}
