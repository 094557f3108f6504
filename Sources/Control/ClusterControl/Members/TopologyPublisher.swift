import CacheNode
import ClusterCore
import Membership
import PeerProtocol

/// Collects changes of primaries, members and settings, and publishes them to the workers as one `Topology` at a time.
struct TopologyPublisher: Sendable {
    /// Changes come in bursts while slices move; workers lose at most a hop by being a little behind.
    static let intervalMilliseconds: UInt64 = 2

    /// The last one that was published.
    private(set) var topology: Topology
    /// The primary of each slice and its epoch, according to the log.
    private(set) var primaries: [PeerNumber] = Array(repeating: .none, count: Slice.count)
    private var epochs: [UInt32] = Array(repeating: 0, count: Slice.count)
    /// The number of slices of which each peer is the primary, indexed by peer number.
    private var sliceCounts = [Slice.count]
    /// Slices whose primary or epoch has changed since the last topology.
    private var changedSlices: [Int] = []
    /// Whether anything else has.
    private var isOutdated = true
    /// See `PeerTable.revision`.
    private var peersRevision = 0
    /// The applied index of the `KeptRoutes` in use; nil once the primaries come from this process's log.
    var keptIndex: UInt64?
    private var publishAt = Instant(nanoseconds: 0)
    /// These three properties go into the next topology.
    private var lacksQuorum = false
    private var seesQuorum = true
    private var failoverMillisecondsMax: UInt64?
    /// The size of this node's disk tier, which is known only some time after the start.
    private var diskBytes = 0
    /// The memory and disk of all members, as of `peersRevision`.
    private var storageBytes: UInt64 = 0

    init(
        own: PeerNumber,
        version: ClusterVersion,
        replicas: Int,
        cacheAside: CacheAsideSettings = .init(),
        sessions: SessionPrefixes = .empty
    ) {
        topology = Topology(
            version: 0,
            own: own,
            ringHash: 0,
            peers: [],
            primaries: primaries,
            epochs: epochs,
            ownerCount: 1,
            desired: Array(repeating: .none, count: Slice.count),
            clusterVersion: version,
            replicas: replicas,
            cacheAside: cacheAside,
            sessions: sessions
        )
    }

    var nextDeadline: Instant { isOutdated || !changedSlices.isEmpty ? publishAt : .distantFuture }

    func sliceCount(of primary: PeerNumber) -> Int {
        Int(primary.value) < sliceCounts.count ? sliceCounts[Int(primary.value)] : 0
    }

    /// How many slices have a primary whose index in the `PeerTable` satisfies the condition.
    func sliceCount(where condition: (Int) -> Bool) -> Int {
        sliceCounts.indices.reduce(0) { $0 + (sliceCounts[$1] > 0 && condition($1) ? sliceCounts[$1] : 0) }
    }

    mutating func setPrimary(_ primary: PeerNumber, epoch: UInt32, of slice: Int) {
        guard primary != primaries[slice] || epoch != epochs[slice] else { return }
        while sliceCounts.count <= Int(primary.value) { sliceCounts.append(0) }
        sliceCounts[Int(primaries[slice].value)] -= 1
        sliceCounts[Int(primary.value)] += 1
        changedSlices.append(slice)
        epochs[slice] = epoch
        primaries[slice] = primary
    }

    mutating func note(lacksQuorum: Bool, seesQuorum: Bool, failoverMillisecondsMax: UInt64?) {
        let facts = (lacksQuorum, seesQuorum, failoverMillisecondsMax)
        guard facts != (self.lacksQuorum, self.seesQuorum, self.failoverMillisecondsMax) else { return }
        (self.lacksQuorum, self.seesQuorum, self.failoverMillisecondsMax) = facts
        isOutdated = true
    }

    mutating func note(diskBytes: Int) {
        if exchange(&self.diskBytes, with: diskBytes) != diskBytes { isOutdated = true }
    }

    /// Something has changed that may wait for the end of the interval.
    mutating func invalidate() { isOutdated = true }

    /// Something has changed that workers must get at once.
    mutating func invalidate(dueAt now: Instant) {
        isOutdated = true
        publishAt = now
    }

    /// Makes the next topology. Call it when `nextDeadline` has come.
    mutating func publish(
        peers: PeerTable,
        ring: DesiredRing,
        clusterVersion: ClusterVersion,
        replicas: Int,
        cacheAside: CacheAsideSettings = .init(),
        sessions: SessionPrefixes = .empty,
        isDeparting: Bool = false,
        now: Now
    ) -> Topology {
        var (shown, clients) = (topology.peers, topology.clients)
        if exchange(&peersRevision, with: peers.revision) != peers.revision || isOutdated {
            shown = Self.members(of: peers)
            let takers = peers.filter { !$0.isGone }.compactMap(\.record)
                .filter { $0.lifecycle == .up && $0.isLiving && !$0.isWitness }
            storageBytes = storageBytes(of: peers)
            let endpoints = takers.map(\.client).filter { $0.port != 0 }.sorted()
            clients.update(endpoints: endpoints, secured: takers.compactMap(\.securedClient).sorted(), now: now)
        }
        topology = Topology(
            version: topology.version + 1,
            own: topology.own,
            ringHash: ring.hash,
            peers: shown,
            primaries: primaries,
            epochs: epochs,
            changedSlices: exchange(&changedSlices, with: []),
            ownerCount: ring.ownerCount,
            desired: ring.owners,
            clients: clients,
            clusterVersion: clusterVersion,
            replicas: replicas,
            needsPrimaryResponses: isDeparting || peers.own.record?.lifecycle == .joining
                || shown.contains { peers[Int($0.number.value)].isStopping },
            lacksQuorum: lacksQuorum,
            seesQuorum: seesQuorum,
            failoverMillisecondsMax: failoverMillisecondsMax,
            capacityBytes: storageBytes / UInt64(max(1, ring.ownerCount)),
            cacheAside: cacheAside,
            sessions: sessions
        )
        isOutdated = false
        publishAt = now.instant.advanced(byMilliseconds: Self.intervalMilliseconds)
        return topology
    }

    private func storageBytes(of peers: PeerTable) -> UInt64 {
        var sum: UInt64 = 0
        for index in peers.indices where index > 0 && !peers[index].isGone {
            guard let record = peers[index].record, record.isLiving, !record.isWitness else { continue }
            let disk = index == PeerTable.ownIndex ? diskBytes : peers[index].report.diskTier?.sizeBytes ?? 0
            sum &+= record.memoryBytes &+ UInt64(clamping: disk)
        }
        return sum
    }

    private static func members(of peers: PeerTable) -> [Topology.Peer] {
        var shown: [Topology.Peer] = []
        for index in peers.indices where index > 0 && !peers[index].isGone {
            guard let record = peers[index].record, !record.isTombstone else { continue }
            shown.append(
                Topology.Peer(
                    number: PeerNumber(UInt32(index)),
                    nodeGeneration: peers[index].nodeGeneration,
                    name: record.name,
                    cluster: record.cluster,
                    zone: record.zone,
                    readsReplicas: peers[index].report.readsReplicas && !peers[index].isStopping
                        && !peers.isQuarantined(index)
                )
            )
        }
        return shown
    }
}
