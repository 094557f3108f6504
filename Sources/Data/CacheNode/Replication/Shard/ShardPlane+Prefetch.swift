import CacheStore
import ClusterCore

// Prefetches what a request reads of the store and of its slice's state.
//
// The slices' states do not fit into the CPU caches, and a replicated write follows several pointers from its slice's
// state. Without prefetching, those cache misses would occur one after the other.

extension ShardPlane {
    /// The first of three passes over a batch of keys: prefetches the header of the key's index page.
    @inline(__always)
    func prefetchPage(hash: UInt64, slice: Int, isWrite: Bool) {
        core.store.prefetchPage(hash: hash)
        prefetchSlice(slice, isWrite: isWrite)
    }

    /// The second pass: prefetches the key's cache line of the index.
    @inline(__always)
    func prefetchBucket(hash: UInt64, isWrite: Bool) {
        core.store.prefetchIndex(hash: hash)
        if isWrite { core.store.prefetchWrite(hash: hash, words: core.states.epochsAddress) }
    }

    /// The third pass: prefetches the item.
    @inline(__always)
    func prefetchItem(hash: UInt64, slice: Int, isWrite: Bool) {
        core.store.prefetchItem(hash: hash)
        if isWrite { prefetchStreams(slice) }
    }

    /// Prefetches the slice's column entries, and also its state for a replicated write.
    @inline(__always)
    func prefetchSlice(_ slice: Int, isWrite: Bool) {
        let local = core.local(slice)
        core.states.prefetchLevel(local)
        if isWrite { features.prefetchWrite(local) }
        guard core.states.hasListeners else { return }
        primary.replies.prefetch(local)
        if case .nearest = core.configuration.reads {
            core.states.permits.prefetch(local)
            Prefetch.read(core.store.row(slice))
        }
        guard isWrite else { return }
        core.states.prefetchAnswerer(local)
        core.requests.prefetch(local)
        core.states[local].prefetch()
    }

    /// Prefetches the lists that a write changes at the primary. Best called some time after `prefetchSlice`.
    @inline(__always)
    func prefetchStreams(_ slice: Int) {
        let local = core.local(slice)
        if core.states.level(local) == .replicated { core.states[local].prefetchLists() }
    }
}
