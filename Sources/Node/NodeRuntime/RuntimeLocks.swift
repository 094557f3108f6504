import CacheNode
import CacheStore
import Reactor
import Synchronization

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

/// The lock around the store's pool of memory.
final class RuntimePoolLock: PoolLock {
    private let own = Lock()

    func lock() { own.lock() }
    func unlock() { own.unlock() }
}

final class RuntimeHolderLock: HolderLock {
    private let own = Lock()

    func lock() { own.lock() }
    func unlock() { own.unlock() }
}

final class RuntimeKeptDeletesLock: KeptDeletesLock {
    private let own = Lock()
    private let isEmpty = Atomic(true)

    var isListEmpty: Bool { isEmpty.load(ordering: .acquiring) }

    func lock() { own.lock() }

    func unlock(isListEmpty: Bool) {
        isEmpty.store(isListEmpty, ordering: .releasing)
        own.unlock()
    }
}
