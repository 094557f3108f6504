import ClusterCore

/// The one region of memory of a shard. It is taken from its source at once, and returned when the shard ends.
struct Arena: ~Copyable {
    let base: UnsafeMutableRawPointer
    private let byteCount: Int
    private let source: any MemorySource

    init(byteCount: Int, source: any MemorySource) {
        let region = source.allocate(byteCount: byteCount)
        guard let base = region.baseAddress, region.count == byteCount else {
            preconditionFailure("a shard needs \(byteCount) bytes and was given \(region.count)")
        }
        self.base = base
        self.byteCount = byteCount
        self.source = source
    }

    deinit {
        source.release(UnsafeMutableRawBufferPointer(start: base, count: byteCount))
    }
}
