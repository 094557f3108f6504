import CacheNode
import ClusterCore

/// The memory of a simulated store. Like a memfd, it outlasts the shards that use it.
///
/// Sendable because a simulation has one thread.
final class SimulatedArena: MemorySource, @unchecked Sendable {
    private var regions: [UnsafeMutableRawBufferPointer] = []
    private let contents: [[UInt8]]
    /// A copy of the regions as they were at the checkpoint.
    private(set) var frozen: [[UInt8]] = []

    /// - Parameter contents: what the regions begin with, in order.
    init(contents: [[UInt8]] = []) { self.contents = contents }

    deinit { for region in regions { HeapMemory().release(region) } }

    func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        let region = HeapMemory().allocate(byteCount: byteCount)
        if regions.count < contents.count { region.copyBytes(from: contents[regions.count]) }
        regions.append(region)
        return region
    }

    func release(_ region: UnsafeMutableRawBufferPointer) {}

    func freeze(at checkpoint: StoreCheckpoint) {
        frozen = zip(regions, checkpoint.parts).map { Array($0.prefix($1.touchedBytes)) }
    }
}
