import Accounts

/// Fits a node into its memory limit. With memcached's `-m`, that may be as little as 1.2 times `-m`, which is what charts
/// for memcached set.
///
/// The defaults for buffers and workers shrink with the memory. What the process still needs beyond its actual limit is withheld
/// from the store.
struct MemoryAllowance: Hashable, Sendable {
    /// Below this, the program would leave too little for items.
    private static let memoryBytesMin = 128 << 20
    /// The program (25 MiB), its tables (22 MiB), and a thousand busy connections.
    private static let processBytes = 80 << 20
    /// The part of that which the kernel can drop.
    private static let programBytes = 25 << 20
    /// The process without load, and without that part.
    private static let restingBytes = 32 << 20
    /// What forwarding and replication add.
    private static let clusterBytes = 24 << 20
    /// What a worker needs beside its share of the buffers.
    private static let workerBytes = 1 << 20

    private let memoryBytes: Int
    private let isForMemcachedOption: Bool

    /// Nil if `-m` is too small to fit.
    init?(memcachedBytes: Int) {
        guard memcachedBytes >= Self.memoryBytesMin else { return nil }
        (memoryBytes, isForMemcachedOption) = (memcachedBytes, true)
    }

    /// For `store.memory`. Nil if the node fits as it is, or if the store alone exceeds the limit.
    init?(fitting settings: NodeSettings) {
        (memoryBytes, isForMemcachedOption) = (settings.memoryBytes, false)
        guard settings.role == .node, settings.workers > 0, headroom(settings) >= 0, shortfall(settings) > 0 else {
            return nil
        }
    }

    var bufferBytes: Int { max(memoryBytes / 16, NodeSettings.workerBufferBytesMin) }
    var workersMax: Int { bufferBytes / NodeSettings.workerBufferBytesMin }

    /// At most three eighths of the store, or half of it in a cluster. With `-m 128`, what is then missing at the worst
    /// load is less than the program's file, whose pages the kernel can drop. Those also make room for a usual login. A
    /// larger one, and workers beyond the default, raise the share to at most three quarters. Without `-m`, the share is a
    /// half, or up to three quarters if the process needs that without the program's file.
    func withheldBytes(for settings: NodeSettings, loginBytes: Int = 0) -> Int {
        guard settings.workers > 0 else { return 0 }
        let excess = max(0, loginBytes - PasswordHash.usualMemoryBytes)
        let further = max(0, settings.workers - workersMax) * (Self.workerBytes + settings.workerBufferBytes)
        var share = max(memoryBytes / 2, shortfall(settings))
        if isForMemcachedOption { share = memoryBytes / 8 * (settings.isStandalone ? 3 : 4) + further }
        let shareMax = min(share + excess, memoryBytes / 4 * 3)
        let storeBytesMin = max(settings.shardCount * settings.itemBytesMax / 4 * 5, NodeSettings.memoryBytesMin)
        return max(0, min(busyBytes(settings) + excess - headroom(settings), shareMax, memoryBytes - storeBytesMin))
    }

    /// By how much the process can exceed its limit, although the store leaves it all that it can. Always 0 with `-m`,
    /// because memcached would start too.
    func missingBytes(for settings: NodeSettings) -> Int {
        isForMemcachedOption ? 0 : max(0, shortfall(settings) - withheldBytes(for: settings))
    }

    /// The largest login that fits beside the store: `planned` if that fits without load, or what fits at any load.
    fileprivate func loginBytesMax(for settings: NodeSettings, planned: Int) -> Int {
        let room = headroom(settings) + settings.withheldBytes
        let atRest = room - Self.restingBytes - featureBytes(settings)
        return max(min(planned, atRest), PasswordHash.usualMemoryBytes + max(0, room - busyBytes(settings)))
    }

    /// What the memory limit allows beyond the store's memory.
    private func headroom(_ settings: NodeSettings) -> Int {
        guard isForMemcachedOption else { return settings.memoryBytesAvailable - memoryBytes }
        return max(memoryBytes / 5, settings.memoryBytesUnthrottled - memoryBytes)
    }

    /// By how much a whole store exceeds the limit at the worst load, once the kernel has dropped what it can.
    private func shortfall(_ settings: NodeSettings) -> Int {
        busyBytes(settings) - Self.programBytes - headroom(settings)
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
    /// With a `MemoryAllowance`, withholds the memory that the check of a password takes, and sets `loginBytesMax`.
    package mutating func makeRoomForLogins(of bytes: Int) {
        guard let memoryAllowance, !isWitness else { return }
        withheldBytes = memoryAllowance.withheldBytes(for: self, loginBytes: bytes)
        loginBytesMax = memoryAllowance.loginBytesMax(for: self, planned: bytes)
    }
}
