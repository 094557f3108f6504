import CacheStore
import ClusterCore
import SliceTable

// Prefetches what a request reads of the store and of its slice's state.
//
// The slices' states do not fit into the CPU caches, and a replicated write follows several pointers from its slice's
// state. Without prefetching, those cache misses would occur one after the other.

extension ShardPlane {
    /// The first of three passes over a batch of keys: prefetches the header of the key's index page.
    @inline(__always)
    func prefetchPage(hash: UInt64, slice: Int, isWrite: Bool) {
        store.prefetchPage(hash: hash)
        prefetchSlice(slice, isWrite: isWrite)
    }

    /// The second pass: prefetches the key's cache line of the index.
    @inline(__always)
    func prefetchBucket(hash: UInt64, isWrite: Bool) {
        store.prefetchIndex(hash: hash)
        if isWrite { store.prefetchWrite(hash: hash, words: services.epochsAddress) }
    }

    /// The third pass: prefetches the item.
    @inline(__always)
    func prefetchItem(hash: UInt64, slice: Int, isWrite: Bool) {
        store.prefetchItem(hash: hash)
        if isWrite { prefetchStreams(slice) }
    }

    /// Prefetches the slice's column entries, and also its state for a replicated write.
    @inline(__always)
    func prefetchSlice(_ slice: Int, isWrite: Bool) {
        let local = slice &- slices.lowerBound
        services.prefetchLevel(local)
        if isWrite { recentWrites.prefetch(local) }
        guard accesses.hasListeners else { return }
        replies.prefetch(local)
        if case .nearest = configuration.reads {
            reading.prefetch(local)
            Prefetch.read(store.row(slice))
        }
        guard isWrite else { return }
        services.prefetchAnswerer(local)
        requests.prefetch(local)
        Prefetch.read(whole: states + local)
    }

    /// Prefetches the lists that a write changes at the primary. Best called some time after `prefetchSlice`.
    @inline(__always)
    func prefetchStreams(_ slice: Int) {
        let local = slice &- slices.lowerBound
        guard services.level(local) == .replicated else { return }
        states[local].streams.prefetch()
        states[local].answers.prefetch()
        states[local].keeper.withFollowers { Prefetch.read(storageOf: $0) }
    }
}

extension Prefetch {
    /// Prefetches a collection's first elements, assuming that it is a pointer to a header which they follow. Getting
    /// their address normally would read the header and stall, and so would retaining a copy. With another layout, the
    /// prefetch would be useless but harmless.
    @inline(__always)
    static func read(storageOf list: UnsafePointer<some Collection>) {
        guard let storage = UnsafeRawPointer(list).load(as: UnsafeRawPointer?.self) else { return }
        read(storage)
        read(storage + 64)
        read(storage + 128)
    }

    /// Prefetches all cache lines of a value.
    @inline(__always)
    static func read<Value: ~Copyable>(whole value: UnsafeMutablePointer<Value>) {
        let start = UnsafeRawPointer(value)
        for offset in stride(from: 0, to: MemoryLayout<Value>.size, by: 64) { read(start + offset) }
        read(start + (MemoryLayout<Value>.size - 1))
    }
}
