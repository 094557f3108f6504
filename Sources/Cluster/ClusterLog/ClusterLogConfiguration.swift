package import ClusterCore
package import Leases
package import Raft
package import SliceTable

/// The settings of the cluster log at a node; equal on all nodes. All times in milliseconds.
package struct ClusterLogConfiguration: Hashable, Sendable {
    package var raft = RaftConfiguration()
    package var leases = LeaseConfiguration()
    /// Fewer than the usual ones make simulations fast.
    package var sliceCount = Slice.count
    /// The interval at which voters check for silent generations, and the leader for entries to propose.
    package var lookMilliseconds: UInt64 = 60
    /// A non-voter repeats its pull after this time. The voter drops a pending pull after four times as long.
    package var pullMilliseconds: UInt64 = 500
    /// The retry interval for a node's proposals about its own generation.
    package var retryMilliseconds: UInt64 = 200
    /// After this long without a quorum, a node continues in a branch of the log; nil for never.
    package var branchMilliseconds: UInt64?
    /// Bytes of commands after which a snapshot takes their place. More: fewer writes of the whole table, and a longer
    /// start.
    package var snapshotBytes = 4 * 1024 * 1024
    /// The most runs of slices that one entry assigns. The rest goes into the next entry.
    package var assignmentsMax = 1000

    /// Only simulations and tests switch a rule off.
    package var rules: SliceRules = .all
    package var clusterRules: ClusterRules = .all
    /// The simulator lowers it to play the previous release.
    package var newestVersion = ClusterVersion.newest
    /// Only simulations and tests switch a rule off.
    package var raftRules: RaftRules = .all

    package init() {}

    /// The first two settings that contradict each other, in words; nil where all is well.
    package func contradiction() -> String? {
        if let contradiction = raft.contradiction() { return contradiction }
        if lookMilliseconds == 0 || lookMilliseconds * 4 > leases.fenceDelayMilliseconds {
            return "fenceDelayMilliseconds must be at least four times lookMilliseconds, and that not 0"
        }
        if leases.pingMilliseconds == 0 || leases.pingMilliseconds * 2 > leases.fenceDelayMilliseconds {
            return "fenceDelayMilliseconds must be at least twice pingMilliseconds, and that not 0"
        }
        if leases.stepMillisecondsMax < lookMilliseconds {
            return "stepMillisecondsMax must be at least lookMilliseconds"
        }
        if let branchMilliseconds, branchMilliseconds < leases.expiryMilliseconds * 2 {
            return "branchMilliseconds must be at least twice as long as a lease"
        }
        if assignmentsMax * 200 > raft.messageBytesMax {
            return "assignmentsMax runs, of up to 200 bytes each, must fit into messageBytesMax"
        }
        if pullMilliseconds == 0 || retryMilliseconds == 0 || assignmentsMax < 1 || snapshotBytes < 1 {
            return "pullMilliseconds, retryMilliseconds, assignmentsMax and snapshotBytes must be above 0"
        }
        return nil
    }
}
