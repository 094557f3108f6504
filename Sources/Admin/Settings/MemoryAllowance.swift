/// Fits a node into a memory limit of as little as 1.2 times memcached's `-m`, which is what charts for memcached set.
///
/// The defaults for buffers and workers shrink with `-m`. What the process still needs beyond its actual limit is withheld
/// from the store.
struct MemoryAllowance {
    /// Below this, the program would leave too little for items.
    private static let memoryBytesMin = 128 << 20
    /// The program (25 MiB), its tables (22 MiB), and a thousand busy connections.
    private static let processBytes = 80 << 20
    /// What forwarding and replication add.
    private static let clusterBytes = 24 << 20
    /// What a worker needs beside its share of the buffers.
    private static let workerBytes = 1 << 20

    private let memoryBytes: Int

    /// Nil if `-m` is too small to fit.
    init?(memoryBytes: Int) {
        guard memoryBytes >= Self.memoryBytesMin else { return nil }
        self.memoryBytes = memoryBytes
    }

    var bufferBytes: Int { memoryBytes / 16 }
    var workersMax: Int { bufferBytes / NodeSettings.workerBufferBytesMin }

    /// At most three eighths of the store, or half of it in a cluster. With `-m 128`, what is then missing at the worst
    /// load is less than the program's file, whose pages the kernel can drop.
    func withheldBytes(for settings: NodeSettings) -> Int {
        guard settings.workers > 0 else { return 0 }
        let overhead =
            Self.processBytes + (settings.isStandalone ? 0 : Self.clusterBytes)
            + settings.workers * (Self.workerBytes + settings.workerBufferBytes)
            + (settings.hasNearCache ? settings.nearMemoryBytes : 0)
        let shareMax = memoryBytes / 8 * (settings.isStandalone ? 3 : 4)
        let besideLargestItems = memoryBytes - settings.shardCount * settings.itemBytesMax / 4 * 5
        let headroom = max(memoryBytes / 5, settings.memoryBytesUnthrottled - memoryBytes)
        return max(0, min(overhead - headroom, shareMax, besideLargestItems))
    }
}
