package import ClusterCore
package import Membership

/// The events that the shell logs.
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
    /// A newcomer has ended the re-replication delay of a crashed member. Only the leader of the log reports it.
    case replaced(name: String, by: String)
    /// A member has been down for `cluster.forget-after`. Only the leader of the log reports it.
    case forgetsAbsent(name: String)
    /// A replica on that member was late, so it is about to be removed.
    case late(name: String)
    /// This node was fenced, and rejoins with its items in a new generation.
    case lifeEnded
    /// This node forks the log and continues, because no quorum answers.
    case separated
    /// This node leaves its side of a split for the other.
    case rejoins
    /// This node has met another cluster of the same name and key, and discards everything to join it.
    case joinsOlderCluster
    /// This node's log differs from that of the named member, which has a quorum. This node discards its log and items.
    case forkDetected(name: String)
    /// The quorum is lost for good, and the cluster continues with all slices empty.
    case recovered
    /// This node cannot read the committed log, and neither serves nor votes.
    case logUnreadable(String)
    case finalized(ClusterVersion)
    /// The cluster's settings are these now.
    case settingsChanged(ClusterSettings)
    /// This node's settings differ from the cluster's.
    case settingsDiffer(String)
    /// A member has a disk tier, so `store.reserve` has no effect.
    case reservationsSuspended
    /// This node has begun to admit an application, or to refuse it.
    case application(name: String, isAdmitted: Bool)
    /// Writing the cluster log to its disk has failed.
    case logFailed
    case drainStarted(slices: Int)
    case drainCancelled
    /// The drain has made no progress for a while; the text gives the reason.
    case drainBlocked(String)
    case drained
    case handingOver(slices: Int)
    /// This node stops while it is still the primary of some slices, because no member could take them in time.
    case leftBehind(slices: Int)
    case stalled(milliseconds: UInt64)
    case quarantined(name: String, SickEvidence)
    case quarantineEnded(name: String)
    /// The items of the previous process cannot be used.
    case keptItemsDiscarded(reason: String)
}
