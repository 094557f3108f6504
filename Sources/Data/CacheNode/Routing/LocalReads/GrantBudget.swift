import PeerProtocol

/// What a worker's grants of keys with one prefix have saved, less what they have cost. It limits the requests for more.
///
/// A local read saves a round trip, and a write that waits for the holder takes two more. Scans, sessions and keys that are
/// written after few reads therefore cause almost no grants.
struct GrantBudget {
    /// In units of the credit.
    private static var roundTrip: Int { 8 }
    /// A request shares its packets with a read, but leases and renewals follow it.
    private static var request: Int { 3 }
    /// Twice the time that the write loses. Grants that only break even in time cost a fifth more CPU time.
    private static var delayedWrite: Int { 4 * roundTrip }
    /// First reads leave this much for keys that have been read repeatedly.
    private static var reserve: Int { 32 * roundTrip }
    /// The credit is bounded, so that it soon follows a change of the load.
    private static var creditMax: Int { 256 * roundTrip }
    private static var debtMax: Int { 32 * roundTrip }
    /// Without credit, one in this many requests is still sent, so that the worker notices when grants pay again. A prime
    /// number, so that a repeated page does not always try the same key.
    private static var trialInterval: Int { 67 }
    /// Only this many reads between a grant's renewals earn credit, so that one hot key does not pay for many useless grants.
    private static var earningReadsMax: UInt32 { 8 }

    /// From `-debtMax` to `creditMax`.
    private var credit = 2 * Self.reserve
    /// The requests without credit since the last one that was sent; below `trialInterval`.
    private var refusals = 0

    /// Returns whether a grant request may be sent, and charges for it.
    mutating func admit(_ reason: GrantRequest.Reason) -> Bool {
        if credit - Self.request >= (reason == .firstRead ? Self.reserve : 0) {
            credit -= Self.request
            return true
        }
        refusals = (refusals + 1) % Self.trialInterval
        return refusals == 0
    }

    /// A grant has answered a read, after `earlierReads` others since it was given or renewed.
    @inline(__always)
    mutating func noteRead(after earlierReads: UInt32) {
        if earlierReads < Self.earningReadsMax { credit = min(credit &+ Self.roundTrip, Self.creditMax) }
    }

    /// A node has revoked a grant.
    mutating func noteRevocation(hasDelayedWrite: Bool) {
        credit = max(credit - (hasDelayedWrite ? Self.delayedWrite : 2 * Self.request), -Self.debtMax)
    }
}
