import CacheStore
import ClusterCore
import SliceTable

// What a request reads of its slice beside the store. There are too many slices for the processor's caches, and a replicated
// write follows pointers from its slice's state: one by one, each of these lines would be waited for.

extension ShardPlane {
    /// The epoch of each slice, for `Shard.prefetchWrite`.
    @inline(__always)
    var servedEpochs: UnsafePointer<UInt32> { services.epochsAddress }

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
