package import CacheNode
package import ClusterCore
import SliceTable

/// Items that the previous process of this node has left, until it is decided whether they may be used.
///
/// The shards neither serve nor resync before the log has recorded this generation, so that is when it is decided.
package struct KeptStore: Sendable {
    enum Decision: Equatable {
        case use
        /// The cluster time has gone back by more than `ClusterClock` pauses for, so expired items would return.
        case useWithoutExpiring(backByMilliseconds: UInt64)
        case discard(reason: String)
    }

    /// The cluster times of two nodes may differ by about this much anyway.
    private static let clockToleranceMilliseconds: UInt64 = 100

    let origin: StoreCheckpoint.Origin
    /// Applications drop their deletes while a cache is down, so its items must not come back much later.
    private let validUntil: Instant

    package init(origin: StoreCheckpoint.Origin, validUntil: Instant) {
        self.origin = origin
        self.validUntil = validUntil
    }

    /// - Parameter table: the first one in which this generation has a slot.
    func decide(_ table: SliceTable, now: Now, rules: ClusterRules = .all) -> Decision {
        // Epochs of different logs cannot be compared, so an empty start there might not remove the items.
        let isSameLog = table.branches.branchID == origin.branch && table.appliedIndex >= origin.appliedIndex
        guard isSameLog || !rules.checkpointNeedsSameLog else {
            return .discard(reason: "the cluster has continued with another log")
        }
        guard now.instant <= validUntil else {
            return .discard(reason: "the node did not rejoin within store.saved-lifetime")
        }
        let back = origin.clusterMilliseconds - min(origin.clusterMilliseconds, now.unixMilliseconds)
        return back > Self.clockToleranceMilliseconds ? .useWithoutExpiring(backByMilliseconds: back) : .use
    }
}
