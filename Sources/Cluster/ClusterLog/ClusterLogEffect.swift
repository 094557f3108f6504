package import ClusterCore
package import Raft

/// Actions that the caller must perform, in order.
package enum ClusterLogEffect: Hashable, Sendable {
    case send(ClusterLogMessage, to: NodeID)
    /// Write and sync this, then call `stored` or `storageFailed`. There is one write at a time.
    case store(LogWrite)
    case news(TableNews)
    /// The log has fenced this node's generation. The node must stop serving, and then begin the next one.
    case ended
    /// This node continues without a quorum. Replace the log on disk with `separated`, and restart the log from it.
    case separate
    /// Another branch of the log continues, and this node leaves its own. It must stop serving. Clear the disk, and
    /// restart the log with an `Arrival` that names the written slices.
    case leave(LogSwitch)
    /// This node has met another branch. Call `weigh` with the number of slices written while an entry after that index was applied.
    case weigh(against: UInt64, after: UInt64)
    /// The quorum is lost for good. Discard all items, and restart the log from `recovered`, or from `founding` if this
    /// node has no log.
    case recover
    /// These calls of `confirm` are answered. The effects before this one have reported all entries that were committed then.
    case confirmed([ReadConfirmation])
}

/// Identifies a call of `ClusterLog.confirm`, in the caller's terms.
package struct ReadConfirmation: Hashable, Sendable {
    package var owner: Int
    package var number: UInt64

    package init(owner: Int, number: UInt64) {
        self.owner = owner
        self.number = number
    }
}

/// The changes to the table since the last report.
package struct TableNews: Hashable, Sendable {
    /// Slices whose view has changed. A slice may be listed twice.
    package var slices: [Int] = []
    /// All slices may have changed: a snapshot was installed, or this node's generation has begun or ended.
    package var concernsAll = false
    /// A generation of any node has begun, has ended or is over.
    package var concernsGenerations = false

    package init() {}
}

/// Why a node has no quorum, as far as its log can tell.
package enum LogObstacle: Hashable, Sendable {
    case forked
    /// Most voters have lost their log, and no member can be elected; the cluster is about to continue empty.
    case lost
    /// A quorum of voters is there, or a member has one.
    case electing
}
