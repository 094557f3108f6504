import ClusterCore

/// Keeps a voter from answering the same pull many times in a row.
///
/// A node repeats its pull until the reply comes, and a reply can have 256 KiB. A voter that was busy for a moment finds
/// many of them. If it answered each, it would be busy for longer and find even more.
struct PullFilter: Sendable {
    struct Pull: Hashable, Sendable {
        var after: UInt64
        var snapshotIndex: UInt64
        var snapshotBytes: UInt64
    }

    private var answered: [(node: NodeID, pull: Pull, at: Instant)] = []

    /// Whether the pull is to be answered. If so, it counts as answered.
    mutating func admits(_ pull: Pull, from node: NodeID, _ pace: ClusterPace, now: Instant) -> Bool {
        // Shorter than the time between a node's repeats, so a lost reply is replaced as soon as without the filter.
        let windowMilliseconds = pace.searchMilliseconds * 2 / 3
        answered.removeAll { now.milliseconds(since: $0.at) >= windowMilliseconds }
        if answered.contains(where: { $0.node == node && $0.pull == pull }) { return false }
        answered.append((node, pull, now))
        return true
    }
}
