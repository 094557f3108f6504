private import FoundationEssentials

/// What only another member may ask. No route has its path, so a reader cannot have it forwarded.
package enum MemberQuestion: Codable, Sendable {
    /// Stores the sender's new events and changes. The answer is `true`.
    case keepEvents(EventList)
    /// Stores what the sender's clients and gateways suffer from. The answer is `true`.
    case keepFaults(FaultNews)
    /// An `EventList` of all that the members share.
    case sharedEvents
    /// Which gateways and tenants the member has heard of, and which of its processes do without local reads.
    case gateways
    /// The member's part of the history's interval that ends then.
    case historyPart(unixSeconds: UInt64)
    /// A `HistoryReport` of the sums that the member keeps, for a tenant or the cluster.
    case historySums(tenant: String?, since: UInt64)
    /// The member's `TenantRequests`.
    case watch(TenantRequests.Subscription)

    private static let prefix = "question "

    init?(target: String) {
        guard target.hasPrefix(Self.prefix),
            let question = try? JSONDecoder().decode(Self.self, from: Data(target.utf8.dropFirst(Self.prefix.count)))
        else { return nil }
        self = question
    }

    package var target: String { Self.prefix + String(decoding: AdminResponse.json(self).body, as: UTF8.self) }
}

/// The present faults of one node's clients, and of the gateways that follow it.
package struct FaultNews: Codable, Hashable, Sendable {
    package var node: String
    package var faults: [TenantFault] = []
    /// The names of the gateways that have refused or closed client connections in the last minute, sorted.
    package var fullGateways: [String] = []

    package init(node: String) { self.node = node }

    package var isEmpty: Bool { faults.isEmpty && fullGateways.isEmpty }
}

/// Who has sent the request that the current task handles.
package struct AdminCaller: Sendable {
    package static let current = TaskLocal<AdminCaller?>(wrappedValue: nil)

    /// As in `ChangeReport`.
    package let who: String
    /// Nil for the admin socket.
    package let address: String?

    init(who: String, origin: AdminOrigin) {
        self.who = who
        address = if case .socket = origin { nil } else { origin.description }
    }
}
