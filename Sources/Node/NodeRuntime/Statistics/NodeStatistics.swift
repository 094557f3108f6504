import Accounts
package import CacheNode
package import CacheStore
import ClusterControl
package import ClusterCore
import Reactor
import Synchronization
import TLS

/// A snapshot of a node's statistics, for reports and metrics.
package struct NodeStatistics: Sendable {
    package var process: ProcessFacts
    package var commands: CommandCounters
    /// How long this node's clients waited.
    package var latencies: Latencies
    package var store: StoreStatistics
    package var buffers: BufferStatistics
    package var keptDeletes: KeptDeletes.Statistics
    package var relays: RelayRegister.Statistics
    /// The budget of all workers for client connections.
    package var clientBufferBytesMax: Int
    /// Each tenant's command counters, by name.
    package var tenants: [(name: String, commands: CommandCounters)]
    /// Completed TLS handshakes of clients, and connections that closed during theirs.
    package var handshakes: UInt64
    package var handshakesFailed: UInt64
    /// The certificate's expiry in Unix seconds; nil without a TLS listener.
    package var certificateExpiresAt: Int64?
    /// Iterations whose replies were discarded because the node had paused beyond its lease.
    package var staleTurns: UInt64
    /// Times that frames left a busy worker at a limit of `LinkCork`.
    package var linkCorkLimits: UInt64
    /// Bytes of frames sent to members in other zones.
    package var crossZoneBytes: UInt64
    package var shards: ShardCounters
    /// The keys that gateways may read locally, their limit, and the links that do.
    package var grants: (count: Int, countMax: Int)
    package var holders: HolderBook.Statistics
    /// A gateway's connections that nodes closed during the handshake.
    package var refusalsByNodes: UInt64
    /// The longest that an answer has waited for replicas.
    package var longestPauseNanoseconds: UInt64
    /// The resync data that the node may have requested at a time, and how often slow clients have reduced that.
    package var resyncWindowBytes: Int
    package var resyncBackoffs: UInt64

    /// Gets that found an item; 0 for writes.
    package func hits(of kind: Latencies.Kind) -> UInt64 {
        switch kind {
        case .localRead: commands.getHits - min(commands.getHits, commands.forwardedHits)
        case .forwardedRead: commands.forwardedHits
        case .localWrite, .forwardedWrite: 0
        }
    }
}

extension SharedState {
    /// The node's statistics now; each shard's lock is held for a moment.
    package func facts() -> NodeStatistics {
        let source = RuntimeStatistics(shared: self)
        var store = StoreStatistics()
        var longestPauseNanoseconds: UInt64 = 0
        var grantCount = 0
        shards?.withEach {
            store.add($0.storeStatistics)
            grantCount += $0.grantCount
            longestPauseNanoseconds = max(longestPauseNanoseconds, $0.longestPauseNanoseconds)
        }
        var commands = CommandCounters()
        var buffers = BufferStatistics()
        for worker in workers {
            buffers.add(worker.counters.loadBuffers())
            commands.add(worker.counters.load())
        }
        return NodeStatistics(
            process: source.facts(),
            commands: commands,
            latencies: latencies,
            store: store,
            buffers: buffers,
            keptDeletes: keptDeletes.statistics,
            relays: relays.statistics,
            clientBufferBytesMax: configuration.dataPlane.buffers.clientBytes * workers.count,
            tenants: tenants(),
            handshakes: counters.handshakes.load(ordering: .relaxed),
            handshakesFailed: counters.handshakesFailed.load(ordering: .relaxed),
            certificateExpiresAt: certificates?.expiresAt,
            staleTurns: counters.staleTurns.load(ordering: .relaxed),
            linkCorkLimits: traffic { $0.linkCorkLimits.load(ordering: .relaxed) },
            crossZoneBytes: traffic { $0.crossZoneBytes.load(ordering: .relaxed) },
            shards: shardCounters(),
            grants: (grantCount, configuration.control.replication.grantsMax),
            holders: shards?.holders.statistics ?? HolderBook.Statistics(),
            refusalsByNodes: counters.refusalsByNodes.load(ordering: .relaxed),
            longestPauseNanoseconds: longestPauseNanoseconds,
            resyncWindowBytes: replication.windowBytes.load(ordering: .relaxed),
            resyncBackoffs: replication.backoffCount.load(ordering: .relaxed)
        )
    }

    /// Nil without a disk tier.
    package func diskFacts() -> DiskFacts? {
        guard let disk = shards?.disk, let io = diskIO else { return nil }
        var facts = DiskFacts(disk.configuration, disk.statistics(now: SystemClock.monotonic()))
        (facts.readBytes, facts.pendingReads) = (io.readBytes, io.pendingReads)
        for worker in workers {
            let buffers = worker.counters.loadBuffers()
            facts.readTimeouts += buffers.lookupTimeouts
            facts.readOverflows += buffers.lookupOverflows
        }
        return facts
    }

    /// By number: the tenants of this process's users and listeners.
    package var clientTenants: [UInt32: String] {
        configuration.dataPlane.listenerTenants.merging(users?.tenants ?? [:]) { own, _ in own }
    }

    private func tenants() -> [(name: String, commands: CommandCounters)] {
        clientTenants.sorted { $0.value < $1.value }.map { number, name in
            var commands = CommandCounters()
            for worker in workers { commands.add(worker.counters.load(tenant: number)) }
            return (name, commands)
        }
    }

    /// The requests that workers have sampled since the last call.
    package func takeSamples() -> [RequestSamples] { workers.flatMap { $0.counters.takeSamples() } }

    /// The statistics of the traffic with each of these members.
    package func statistics(of peers: [PeerNumber]) -> [PeerStatistics] {
        var sums = peers.map { _ in PeerStatistics() }
        shards?.withEach { for (place, peer) in peers.enumerated() { sums[place].add($0.statistics(of: peer)) } }
        return sums
    }

    /// What the shards have done since the start.
    package func shardCounters() -> ShardCounters {
        var counters = ShardCounters()
        shards?.withEach { counters.add($0.counters) }
        return counters
    }
}
