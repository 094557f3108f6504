/// Why a key has no item. The raw values are in the entries of streams and in checkpoints.
package enum RemovalReason: UInt8, CaseIterable, Sendable {
    case unknown = 0
    case expired
    case evicted
    case deleted
    case flushed
    /// A `set` was refused for the size of its value.
    case tooLarge
    /// The key's slice restarted empty. That says nothing about whether the key existed.
    case lost
    /// Cache-aside did not store an outdated refill.
    case dropped
    /// The item reached an earlier expiry time that cache-aside had given it.
    case shortened
    /// A write had an expiry time that was over already.
    case pastExpiry

    /// The reasons by which misses are counted and reported.
    package static var kinds: [RemovalReason] { allCases.filter { $0.kind == $0 } }

    package var kind: RemovalReason { self == .shortened || self == .pastExpiry ? .expired : self }

    /// As reports and metrics spell it.
    package var name: String {
        switch self {
        case .tooLarge: "too_large"
        case .pastExpiry: "past_expiry"
        default: "\(self)"
        }
    }
}

/// The last event that has left a key without an item.
package struct Removal: Hashable, Sendable {
    package var reason: RemovalReason
    /// In cluster time. For an expiry or a flush it is when that took effect, not when the memory was freed.
    package var unixSeconds: UInt32

    package init(_ reason: RemovalReason, at unixSeconds: UInt32) {
        (self.reason, self.unixSeconds) = (reason, unixSeconds)
    }

    /// A removal at the time of a version.
    package init(_ reason: RemovalReason, version: UInt64) {
        self.init(reason, at: UInt32(clamping: (version >> 16) / 1000))
    }
}
