import Accounts

/// Fits a node into a memory limit of as little as 1.2 times memcached's `-m`, which is what charts for memcached set.
///
/// The defaults for buffers and workers shrink with `-m`. What the process still needs beyond its actual limit is withheld
/// from the store.
struct MemoryAllowance: Hashable, Sendable {
    /// Below this, the program would leave too little for items.
    private static let memoryBytesMin = 128 << 20
    /// The program (25 MiB), its tables (22 MiB), and a thousand busy connections.
    private static let processBytes = 80 << 20
    /// The same without load, and without the program's file, whose pages the kernel can drop.
    private static let restingBytes = 32 << 20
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
    /// load is less than the program's file, whose pages the kernel can drop. Those also make room for a usual login. A
    /// larger one, and workers beyond the default, raise the share to at most three quarters.
    func withheldBytes(for settings: NodeSettings, loginBytes: Int = 0) -> Int {
        guard settings.workers > 0 else { return 0 }
        let excess = max(0, loginBytes - PasswordHash.usualMemoryBytes)
        let further = max(0, settings.workers - workersMax) * (Self.workerBytes + settings.workerBufferBytes)
        let shareMax = min(memoryBytes / 8 * (settings.isStandalone ? 3 : 4) + excess + further, memoryBytes / 4 * 3)
        let besideLargestItems = memoryBytes - settings.shardCount * settings.itemBytesMax / 4 * 5
        return max(0, min(busyBytes(settings) + excess - headroom(settings), shareMax, besideLargestItems))
    }

    /// The largest login that fits beside the store: `planned` if that fits without load, or what fits at any load.
    fileprivate func loginBytesMax(for settings: NodeSettings, planned: Int) -> Int {
        let room = headroom(settings) + settings.withheldBytes
        let atRest = room - Self.restingBytes - featureBytes(settings)
        return max(min(planned, atRest), PasswordHash.usualMemoryBytes + max(0, room - busyBytes(settings)))
    }

    /// What the memory limit allows beyond `-m`.
    private func headroom(_ settings: NodeSettings) -> Int {
        max(memoryBytes / 5, settings.memoryBytesUnthrottled - memoryBytes)
    }

    /// What the process needs beside the store at the worst load.
    private func busyBytes(_ settings: NodeSettings) -> Int {
        Self.processBytes + settings.workers * (Self.workerBytes + settings.workerBufferBytes) + featureBytes(settings)
    }

    private func featureBytes(_ settings: NodeSettings) -> Int {
        (settings.isStandalone ? 0 : Self.clusterBytes) + (settings.hasNearMemory ? settings.nearMemoryBytes : 0)
    }
}

extension NodeSettings {
    /// With `-m`, withholds the memory that the check of a password takes, and sets `loginBytesMax`.
    package mutating func makeRoomForLogins(of bytes: Int) {
        guard let memoryAllowance, !isWitness else { return }
        withheldBytes = memoryAllowance.withheldBytes(for: self, loginBytes: bytes)
        loginBytesMax = memoryAllowance.loginBytesMax(for: self, planned: bytes)
    }
}
