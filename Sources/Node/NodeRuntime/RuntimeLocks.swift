import CacheNode
import Reactor

/// The runtime's locks, one for each shard.
final class RuntimeLocks: ShardLocks {
    private let locks: LockArray

    init(count: Int) {
        locks = LockArray(count: count)
    }

    func lock(_ shard: Int) { locks.lock(shard) }
    func unlock(_ shard: Int) { locks.unlock(shard) }
    func admitWaiters(_ shard: Int) { locks.admitWaiters(shard) }
}
