/// What holds for a `Membership` between any two calls. `Membership.verify` checks it.
package enum MembershipInvariant: Hashable, Sendable {
    /// The table is sorted, and its hashes, counts, `pending` and `firstExpiry` equal a recount.
    case totalsAreCurrent
    /// A member has a suspicion timer if and only if it is a suspect, and no tombstone.
    case suspectsHaveTimers
    /// A record has an expiry time if and only if it is a tombstone.
    case tombstonesExpire
    /// The cached deadline of the suspicions and pending `down` reports equals a new search.
    case deadlineIsCurrent
    /// Outboxes exist only for members, and the state of pulls only for records in the table.
    case partsFollowTable
}

package struct MembershipViolation: Error, Hashable, Sendable {
    package var invariants: [MembershipInvariant]
}

extension Membership {
    /// Checks the invariants. Call it between events.
    ///
    /// - Parameter isComplete: checks all members and hashes every record anew. Otherwise it checks only the cached
    ///   deadline and the members with a running timer, which are usually none.
    package func verify(isComplete: Bool) throws(MembershipViolation) {
        var broken = view.brokenInvariants(isComplete: isComplete)
        if isComplete, !directUpdates.isForMembers(of: view) || !antiEntropy.isForMembers(of: view) {
            broken.append(.partsFollowTable)
        }
        if !broken.isEmpty { throw MembershipViolation(invariants: broken) }
    }
}
