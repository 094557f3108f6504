/// Rules of cluster identity, recovery and upgrades that the simulator can switch off, one at a time, to show that its
/// checks notice. Empty in every real node. Each comment says what happens without the rule.
package struct ClusterAblations: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    /// A blank node bootstraps at once, although members of a cluster are calling it.
    package static let listenBeforeBootstrap = ClusterAblations(rawValue: 1 << 0)
    /// A former member bootstraps a new cluster like a blank node.
    package static let membersNeverBootstrap = ClusterAblations(rawValue: 1 << 1)
    /// Former members need a majority of the seeds to restart.
    package static let restartWithoutSeeds = ClusterAblations(rawValue: 1 << 2)
    /// Of two unrelated clusters, the founder's id decides which continues.
    package static let olderClusterWins = ClusterAblations(rawValue: 1 << 3)
    /// A log that a restore has forked passes for the same log.
    package static let forkDetection = ClusterAblations(rawValue: 1 << 4)
    /// A clone of a data directory displaces the running node.
    package static let runningNodeWins = ClusterAblations(rawValue: 1 << 5)
    /// Slices go only to the ring's owners, even if all of them are gone or stopping.
    package static let substituteOwners = ClusterAblations(rawValue: 1 << 6)
    /// A node without a quorum asks only the voters that it remembers.
    package static let askAllMembers = ClusterAblations(rawValue: 1 << 7)
    /// A cluster whose quorum was wiped waits for an operator.
    package static let automaticRecovery = ClusterAblations(rawValue: 1 << 8)
    /// A cluster continues empty although a remembered member is silent.
    package static let recoveryAwaitsMembers = ClusterAblations(rawValue: 1 << 9)
    /// Calls for a dead member reach the next node at its address, and the dead member is not retired.
    package static let addressReuse = ClusterAblations(rawValue: 1 << 10)
    /// Of two sides of a split, the one that took writes has no priority.
    package static let writingSideWins = ClusterAblations(rawValue: 1 << 11)
    /// The leader finalizes an upgrade that a member does not support.
    package static let finalizeAwaitsMembers = ClusterAblations(rawValue: 1 << 12)
    /// Expiry follows each node's wall clock.
    package static let steadyClock = ClusterAblations(rawValue: 1 << 13)
    /// A lease survives a pause during which the monotonic clock stood still.
    package static let pauseDetection = ClusterAblations(rawValue: 1 << 14)
    /// Leases allow for crystal drift only, not for slewing.
    package static let slewAllowance = ClusterAblations(rawValue: 1 << 15)
    /// A retried write is executed again after its slice restarted empty.
    package static let unknownWritesFail = ClusterAblations(rawValue: 1 << 16)
}
