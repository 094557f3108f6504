import CacheStore
import ClusterCore
import SliceTable

// What a request reads in the store, and of its slice beside the store.
//
// There are too many slices for the processor's caches, and a replicated write follows pointers from its slice's state: one
// by one, each of these lines would be waited for.

extension ShardPlane {
    /// The first of three passes over a batch of keys: asks for the header of the key's index page.
    @inline(__always)
    func prefetchPage(hash: UInt64, slice: Int, isWrite: Bool) {
        store.prefetchPage(hash: hash)
        prefetchSlice(slice, isWrite: isWrite)
    }

    /// The second pass: asks for the key's line of the index.
    @inline(__always)
    func prefetchBucket(hash: UInt64, isWrite: Bool) {
        store.prefetchIndex(hash: hash)
        if isWrite { store.prefetchWrite(hash: hash, words: services.epochsAddress) }
    }

    /// The third pass: asks for the item.
    @inline(__always)
    func prefetchItem(hash: UInt64, slice: Int, isWrite: Bool) {
        store.prefetchItem(hash: hash)
        if isWrite { prefetchStreams(slice) }
    }

    /// Asks for the slice's words, and for its state where a write goes into a stream or comes from one.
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

    /// Asks for the lists that a write of the primary changes; best some time after `prefetchSlice`.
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
    /// Asks for the first elements of a list, which is a pointer to a header with these behind it. To ask it for their address
    /// would read the header, and wait; so would a copy of it, to count the reference. Were it laid out otherwise, nothing would
    /// be lost but the hint.
    @inline(__always)
    static func read(storageOf list: UnsafePointer<some Collection>) {
        guard let storage = UnsafeRawPointer(list).load(as: UnsafeRawPointer?.self) else { return }
        read(storage)
        read(storage + 64)
        read(storage + 128)
    }

    /// Asks for all lines of a value.
    @inline(__always)
    static func read<Value: ~Copyable>(whole value: UnsafeMutablePointer<Value>) {
        let start = UnsafeRawPointer(value)
        for offset in stride(from: 0, to: MemoryLayout<Value>.size, by: 64) { read(start + offset) }
        read(start + (MemoryLayout<Value>.size - 1))
    }
}
