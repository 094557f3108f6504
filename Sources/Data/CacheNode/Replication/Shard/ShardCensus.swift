import ClusterCore

/// The numbers of a shard's slices in each state.
package struct ShardCensus: Counts, Equatable {
    package var primaries = 0
    package var storedSlices = 0
    package var settled = 0
    package var moving = 0
    package var underReplicated = 0
    /// Slices for which the log names this node in any way.
    package var engaged = 0

    package init() {}

    /// - Parameter desiredOwnerCount: how many owners a slice can have at the moment.
    init(of states: borrowing SliceStates, _ topology: Topology, desiredOwnerCount: Int) {
        for local in states.involved {
            let roles = states.roles(local)
            if !roles.isDisjoint(with: [.listed, .previous]) { engaged += 1 }
            if roles.contains(.listed) { storedSlices += 1 }
            guard states.epoch(local) > 0 else { continue }
            primaries += 1
            if states.inSyncCount(local) < desiredOwnerCount { underReplicated += 1 }
            let isFirst = topology.desired[states[local].number * topology.ownerCount] == topology.own
            if states.isResyncing(local) || roles.contains(.comparing) || !isFirst || !roles.contains(.primary) {
                moving += 1
            } else if states.inSyncCount(local) >= desiredOwnerCount {
                settled += 1
            }
        }
    }
}

/// Repeats a shard's last census until the slices or the ring change.
struct CensusCache {
    private var last: (revision: UInt64, topology: UInt64, desiredOwnerCount: Int, census: ShardCensus)?

    mutating func census(of states: borrowing SliceStates, _ topology: Topology, desiredOwnerCount: Int) -> ShardCensus
    {
        let key = (states.censusRevision, topology.version, desiredOwnerCount)
        if let last, (last.revision, last.topology, last.desiredOwnerCount) == key { return last.census }
        let fresh = ShardCensus(of: states, topology, desiredOwnerCount: desiredOwnerCount)
        last = (key.0, key.1, key.2, fresh)
        return fresh
    }
}
