package import ClusterCore
import ClusterLog
import Membership
import Raft
import SliceTable

// What the simulator's checks read of a node's log.

extension ClusterState {
    package var isLogLeader: Bool { log.raft.isLeader }
    /// Whether the current voters are the desired ones.
    package var hasAllVoters: Bool { log.hasItsVoters }
    /// It is equal on nodes that follow one log, and 0 without a log.
    package var logIdentity: UInt64 { log.table.branches.branchID }

    /// Whether this node has the other side's log after a split, but has not yet applied its own report there.
    package var isReportingWrites: Bool { log.arrival?.emptied != nil && log.appliedIndex > 0 }

    package var appliedLogIndex: UInt64 { log.table.appliedIndex }
    package var partitionPolicy: PartitionPolicy { partition }
    /// Dead members count.
    package var memberCount: Int { membership.members.count }

    package func hasForgotten(_ node: NodeID) -> Bool { membership.record(of: node)?.liveness == .forgotten }

    /// Whether these nodes are a quorum of the newest voters that this node knows.
    package func isQuorum(_ isIncluded: (NodeID) -> Bool) -> Bool { log.raft.newestVoters.isQuorum(isIncluded) }

    /// See `ClusterLog.presumesGone`. A closed relay must not cause it.
    package func presumesGone(_ node: NodeID) -> Bool { log.presumesGone(node) }

    /// The index of the last applied entry that has started a slice empty.
    package func emptyIndex(of slice: Int) -> UInt64 { log.table[slice].emptyIndex }

    /// Whether the applied log lists a generation among the nodes that have a slice.
    package func isInSync(_ nodeGeneration: NodeGeneration?, in slice: Int) -> Bool {
        guard let nodeGeneration, let slot = log.table.slot(of: nodeGeneration) else { return false }
        return log.table[slice].inSync.contains(slot)
    }
}
