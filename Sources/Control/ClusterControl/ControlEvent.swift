package import ClusterCore
package import Membership

/// What is worth a line in the log.
package enum ControlEvent: Sendable {
    case membership(MembershipEvent)
    case formed
    /// Former members have found each other after a restart. Their log decides whether they serve.
    case resumed
    case joinedExisting
    case up
    /// The seeds have not answered as they must; the text says which.
    case seeking(String)
    case leaseGained
    case leaseLost
    case ringChanged(hash: UInt64, members: Int)
    /// A replica on that member was late, so writes continue without it.
    case late(name: String)
    /// This node was fenced, and rejoins with its items in a new generation.
    case lifeEnded
    /// It forks the log and continues, because no quorum answers.
    case separated
    /// It leaves its side of a split for the other.
    case rejoins
    /// It has met another cluster of the same name and key, and discards everything to join it.
    case joinsOlderCluster
    /// Its log differs from that of this member, which has a quorum. It discards its log and items.
    case forkDetected(name: String)
    /// The quorum is lost for good, and the cluster continues with all slices empty.
    case recovered
    /// It cannot read what is committed, and neither serves nor votes.
    case logUnreadable(String)
    case finalized(ClusterVersion)
    /// The cluster's settings are these now.
    case settingsChanged(ClusterSettings)
    /// Its own settings differ from the cluster's.
    case settingsDiffer(String)
    /// It is configured with cache-aside, which the cluster version does not allow yet.
    case cacheAsideAwaitsUpgrade
    /// Writing the cluster log to its disk has failed.
    case logFailed
    case drainStarted(slices: Int)
    case drainCancelled
    /// Nothing has moved for a while, and why.
    case drainBlocked(String)
    case drained
    case handingOver(slices: Int)
    /// It stops although it is still the primary of so many slices: nobody could take them in time.
    case leftBehind(slices: Int)
    case stalled(milliseconds: UInt64)
    case quarantined(name: String, SickEvidence)
    case quarantineEnded(name: String)
    /// The items of the previous process cannot be used.
    case keptItemsDiscarded(reason: String)
}
