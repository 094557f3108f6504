import CacheStore
import ClusterCore

/// Decides in which timer ticks a shard of a large cluster sends its access hints and evictions.
///
/// A shard's slices have their replicas on nearly all members, so a tick that reports anything wakes them all. The shards of a
/// node therefore report together, in rounds that get longer with each member.
struct ReportRounds {
    /// This many hints or evictions do not wait for the round's end. The store has room for at least four times as many.
    static let countMax = 1024

    /// The round of the last tick, counted from the clock's origin so that all shards agree.
    private var round: UInt64 = 0

    /// Call it once in each tick. Returns whether reports may be sent.
    mutating func isDue(_ core: borrowing ShardCore, now: Instant) -> Bool {
        let milliseconds = ClusterPace(members: core.peers.members.count + 1).hintMilliseconds
        // A store that turns over within a few rounds would evict the items before their hints arrive.
        guard milliseconds > 0, milliseconds <= core.store.reportMilliseconds else { return true }
        let present = now.nanoseconds / 1_000_000 / milliseconds
        let isNew = exchange(&round, with: present) != present
        return isNew || max(core.store.recordedAccessCount, core.store.recordedEvictionCount) >= Self.countMax
    }
}
