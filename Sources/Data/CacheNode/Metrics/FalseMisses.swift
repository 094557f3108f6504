/// Reads that have missed although their item may exist, by reason.
package struct FalseMisses: BitwiseCopyable, Hashable, Sendable {
    /// No node has answered before the read's deadline.
    package var timeout: UInt64 = 0
    /// The slice was known to be unserved.
    package var outage: UInt64 = 0
    /// The disk was late with the item's record, or has not returned it intact.
    package var diskTimeout: UInt64 = 0
    package var diskError: UInt64 = 0
    /// The user or the gateway's key lacks the right.
    package var denied: UInt64 = 0

    package var total: UInt64 { timeout + outage + diskTimeout + diskError + denied }

    mutating func countExpiry(isOutage: Bool) {
        if isOutage { outage += 1 } else { timeout += 1 }
    }
}
