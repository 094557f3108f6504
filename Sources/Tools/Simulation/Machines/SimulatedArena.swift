import CacheNode
import CacheStore
import ClusterCore

/// The memory of a simulated store. Like a memfd, it outlasts the shards that use it.
///
/// Sendable because a simulation has one thread.
final class SimulatedArena: MemorySource, @unchecked Sendable {
    private var region: UnsafeMutableRawBufferPointer?
    private let contents: [UInt8]
    /// A copy of the arena as it was at the checkpoint.
    private(set) var frozen: [UInt8] = []

    /// - Parameter contents: what the arena begins with.
    init(contents: [UInt8] = []) { self.contents = contents }

    deinit { if let region { HeapMemory().release(region) } }

    func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        precondition(region == nil, "a simulated arena serves one store")
        let region = HeapMemory().allocate(byteCount: byteCount)
        region.copyBytes(from: contents)
        self.region = region
        return region
    }

    func release(_ region: UnsafeMutableRawBufferPointer) {}

    /// Overwrites the end, so that a segment that was left there is noticed.
    func trim(to byteCount: Int) -> Bool {
        if let region {
            UnsafeMutableRawBufferPointer(rebasing: region[byteCount...]).initializeMemory(
                as: UInt8.self,
                repeating: 0xff
            )
        }
        return true
    }

    func freeze(at checkpoint: StoreCheckpoint) {
        frozen = region.map { Array($0.prefix(checkpoint.image.usedRanges.last?.upperBound ?? 0)) } ?? []
    }
}
