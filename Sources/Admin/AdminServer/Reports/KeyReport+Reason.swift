extension KeyReport {
    /// Why a key has no item.
    package struct Reason: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let unknown = Reason(rawValue: "unknown")
        package static let flushed = Reason(rawValue: "flushed")
        package static let lost = Reason(rawValue: "lost")

        fileprivate var explanation: String? {
            switch rawValue {
            case "expired": "The item reached its expiry time."
            case "shortened":
                "Cache-aside cut the item's TTL, because it was stored in a hold-off or may have been stale."
            case "past_expiry":
                """
                A write had an expiry time in the past. The protocol reads a TTL above 30 days (2592000 s) as a Unix time, \
                and a negative one as already expired.
                """
            case "dropped":
                "Cache-aside dropped a refill, because the key was, or may have been, invalidated after the client's miss."
            case "evicted": "The item was evicted for lack of room."
            case "deleted": "A client deleted the item."
            case "flushed": "A flush removed the item."
            case "too_large": "A set was refused because its value was too large, which also removes the old value."
            case "lost": "The key's slice restarted empty. Whether the key had an item then is not known."
            default: nil
            }
        }
    }

    /// The last removal of a key that a node remembers.
    package struct Removal: Codable, Hashable, Sendable {
        package var reason: Reason
        /// Why an item has `expired` early: `shortened` or `past_expiry`.
        package var cause: Reason?
        /// Rounded down to a second.
        package var unixMilliseconds: UInt64

        package init(_ reason: Reason, unixMilliseconds: UInt64) {
            (self.reason, self.unixMilliseconds) = (reason, unixMilliseconds)
        }
    }

    /// Derives the reason from the owners' responses, unless the key has an item. Only an owner that is in sync has seen
    /// every write since the removal that it remembers.
    ///
    /// - Parameter knowsOwners: false at a node without a lease, whose list of the owners may be outdated.
    package mutating func explain(knowsOwners: Bool) {
        let heard = owners.filter { $0.inSync && !$0.silent }
        if heard.first?.item?.deleted == false { return }
        reason = .unknown
        guard knowsOwners, holder != nil, !heard.isEmpty else {
            explanation = "This node has no current answer from the key's primary or replicas; run 'henge status'."
            return
        }
        // An empty start erases the slice's removals, so one that is remembered is later.
        let removals = heard.compactMap(\.removal)
        guard let removal = removals.first(where: { $0.reason != .lost }) ?? removals.first else {
            explanation = "The key was never stored, or its nodes do not remember its removal."
            return
        }
        (reason, removedUnixMilliseconds) = (removal.reason, removal.unixMilliseconds)
        explanation = removal.cause?.explanation ?? removal.reason.explanation
    }
}
