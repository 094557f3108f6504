package import ClusterCore

/// The clients' workload, and the nodes' memory and speed.
package struct Load: Hashable, Sendable {
    /// How many keys hold single values; few cause contention, and many fill the memory.
    package var registerKeys = 160
    /// So many pairs of these keys have one hash each, unless a tenant's prefix separates them.
    package var collidingPairs = 0
    /// Expiry, touch, gat, add, replace, prepend, decr and `noreply` among the requests.
    package var isVaried = false
    /// So many of the clients only read, and so are not held up by their writes.
    package var readers = 0
    /// The maximum size of an ordinary value beyond its key and number, in bytes.
    package var valueBytesMax = 40
    /// One value in so many has up to 1 MB; 0: none.
    package var largeOneIn = 0
    /// The memory of each node for items in bytes; with little of it, items are evicted.
    package var memoryBytes = 16 * 1024 * 1024
    /// Every second node has only a few slices, and each start has another small memory instead of `memoryBytes`.
    package var hasLightNodes = false
    /// The most that a node's tombstones may take in bytes; nil: the usual part of the memory.
    package var tombstoneBytesMax: Int?
    /// The most bytes of content that a resyncing replica is sent at once; with few, writes come in between. If it is set,
    /// inventories and lists of changed keys are short too.
    package var snapshotBytesMax: Int?
    /// Each worker's memory for buffers in bytes; with little of it, reads are deferred and writes wait. Nil: the default.
    package var bufferBytes: Int?
    /// The speed of each connection between nodes; nil: bytes never queue.
    package var linkBytesPerSecond: Int?
    /// One worker iteration in eight takes up to this many milliseconds after it has read its clock; 0: none does.
    package var turnMillisecondsMax: UInt64 = 0
    /// A command reaches the replication thread up to so many milliseconds late.
    package var lagMillisecondsMax: UInt64 = 0
    /// Nil: no node has the disk tier.
    package var disk: DiskLoad?
    /// The longest that a client waits before its next request, in milliseconds.
    package var pauseMillisecondsMax: UInt64 = 20
    /// The most requests of the long pipelines that clients send now and then, half of them only deletes. Nil: none.
    package var pipelineCountMax: Int?
    /// One in so many of a client's turns sends a `KeyPipeline`. Nil: none.
    package var keyPipelineOneIn: Int?
    /// After so long without a reply a client closes its connection and carries on at any node. Nil: it waits.
    package var timeoutMilliseconds: UInt64?
    /// Nodes do not recognize the abandoned writes of clients that give up sooner.
    package static let timeoutMillisecondsRange: ClosedRange<UInt64> = 100...10_000
    /// The nodes' `client.write-timeout`. A write that fails by it must not land on later ones. Nil: the default.
    package var writeTimeoutMilliseconds: UInt64?
    /// How many outcomes of writes a shard remembers; with few, some are forgotten during a retry. Nil: the default.
    package var outcomesMax: Int?
    /// How many slices a shard resyncs at a time. Nil: the default.
    package var resyncSlots: Int?
    /// How many items a node examines per second after a flush by prefix. Nil: the default.
    package var sweepItemsPerSecond: UInt64?
    /// Clients belong to a tenant, and another one has keys of the same names.
    package var hasTenants = false
    /// Each start and each reload of a node draws its compression anew.
    package var hasCompression = false
    /// Gateways read locally: the first after 50 ms without a change, the others from a key's first read.
    package var hasLocalReads = false
    /// Likewise for the nodes whose program can.
    package var hasNodeLocalReads = false
    /// An untrusted clock overrules these two and `reads=nearest`, which stand for the defaults.
    package var clock = SimulatedPlatform.trusted
    /// The registers whose number begins with 1 are sessions. Otherwise no key is.
    package var hasSessions = false
    package var afterOutage = OutagePolicy.auto
    /// Lost packets are not retransmitted once their sender has lost power.
    package var diesWithPower = false
    /// Nil: cache-aside is off, and no application uses it.
    package var aside: AsideLoad?

    package init() {}

    /// Draws a load. Each special option is on in some of the seeds, so that they combine.
    package static func random(using random: inout Xoshiro256) -> Load {
        func isDrawn(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }
        var load = Load()
        load.isVaried = !isDrawn(oneIn: 4)
        load.diesWithPower = true
        if isDrawn(oneIn: 4) { load.registerKeys = 12 }
        if isDrawn(oneIn: 4) { load.largeOneIn = 100 }
        if isDrawn(oneIn: 5) {
            load.memoryBytes = 4 * 1024 * 1024
            load.registerKeys = 2000
            load.largeOneIn = 30
        }
        if isDrawn(oneIn: 3) { load.tombstoneBytesMax = 512 }
        if isDrawn(oneIn: 2) { load.snapshotBytesMax = 64 }
        if isDrawn(oneIn: 4) { load.turnMillisecondsMax = 15 }
        // Most of a run's time goes to its requests.
        load.pauseMillisecondsMax = [20, 60, 60, 200].randomElement(using: &random) ?? 20
        return load
    }
}
