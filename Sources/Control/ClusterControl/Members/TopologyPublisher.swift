import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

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
    /// Whether anything else has changed.
    private var isOutdated = true
    /// See `PeerTable.revision`.
    private var peersRevision = 0
    /// The applied index of the `KeptRoutes` in use; nil once the primaries come from this process's log.
    private(set) var keptIndex: UInt64?
    private var publishAt = Instant(nanoseconds: 0)
    /// These three properties go into the next topology.
    private var lacksQuorum = false
    private var seesQuorum = true
    private var failoverMillisecondsMax: UInt64?
    /// The size of this node's disk tier, which is known only some time after the start.
    private var diskBytes = 0
    /// The memory and disk of all members, as of `peersRevision`.
    private var storageBytes: UInt64 = 0
    private var clusterID: UInt64?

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

    init(_ cluster: borrowing ClusterState) {
        self.init(
            own: PeerTable.ownNumber,
            version: cluster.clusterVersion,
            replicas: cluster.replicas,
            cacheAside: cluster.cacheAside,
            sessions: cluster.sessions
        )
    }

    /// Continues with the routes of the previous process, until the log has caught up with them.
    init(_ routes: KeptRoutes, _ profiles: ProfileTracker, _ peers: inout PeerTable) {
        self.init(
            own: PeerTable.ownNumber,
            version: profiles.version,
            replicas: Int(profiles.settings.replicas),
            cacheAside: routes.cacheAside,
            sessions: routes.sessions
        )
        let own = peers.own.nodeGeneration.node
        let numbers = routes.nodeGenerations.map { $0.node == own ? .none : peers.number(for: $0) }
        for (slice, route) in routes.routes.enumerated() {
            let primary = Int(route.primary) < numbers.count ? numbers[Int(route.primary)] : .none
            setPrimary(primary, epoch: route.epoch, of: slice)
        }
        keptIndex = routes.appliedIndex
    }

    var nextDeadline: Instant { isOutdated || !changedSlices.isEmpty ? publishAt : .distantFuture }

    func sliceCount(of primary: PeerNumber) -> Int {
        Int(primary.value) < sliceCounts.count ? sliceCounts[Int(primary.value)] : 0
    }

    /// How many slices have a primary whose index in the `PeerTable` satisfies the condition.
    func sliceCount(where condition: (Int) -> Bool) -> Int {
        sliceCounts.indices.reduce(0) { $0 + (sliceCounts[$1] > 0 && condition($1) ? sliceCounts[$1] : 0) }
    }

    /// Takes the primaries of these slices from the log's table. A primary that gossip has not shown yet gets a number.
    mutating func follow(_ table: SliceTable, slices: [Int], _ peers: inout PeerTable) {
        var slices = slices
        if let keptIndex {
            guard table.appliedIndex >= keptIndex || table.slot(of: peers.own.nodeGeneration) != nil else { return }
            self.keptIndex = nil
            invalidate()
            slices = Array(0..<Slice.count)
        }
        // The numbers are cached by slot, because the lookup is too slow to repeat for each slice.
        var numbers: [PeerNumber?] = []
        for slice in slices {
            let row = table[slice]
            var primary = PeerNumber.none
            if !row.inSync.isEmpty, let slot = row.primary.map(Int.init) {
                while numbers.count <= slot { numbers.append(nil) }
                primary = numbers[slot] ?? Self.number(in: row.primary, of: table, &peers)
                numbers[slot] = primary
            }
            setPrimary(primary, epoch: row.epoch, of: slice)
        }
    }

    /// The number of the present generation in a slot of the table. The log may name it before gossip does.
    private static func number(in slot: NodeSlot?, of table: SliceTable, _ peers: inout PeerTable) -> PeerNumber {
        guard let nodeGeneration = slot.map(table.nodeGeneration(in:)) else { return .none }
        // This node's next generation has the same number.
        return nodeGeneration.node == peers.own.nodeGeneration.node
            ? peers.number(of: nodeGeneration) ?? .none : peers.number(for: nodeGeneration)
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

    /// Publishes a topology if something has changed and the interval has passed.
    mutating func publishIfDue(_ cluster: borrowing ClusterState, isDeparting: Bool, _ call: inout ControlCall) {
        let hasQuorum = cluster.hasQuorum(now: call.now.instant)
        note(
            lacksQuorum: !hasQuorum,
            seesQuorum: hasQuorum || areMostVotersAlive(cluster),
            failoverMillisecondsMax: cluster.failoverMillisecondsMax
        )
        note(diskBytes: cluster.peers.diskTier?.sizeBytes ?? 0)
        guard nextDeadline <= call.now.instant else { return }
        clusterID = cluster.log.table.clusterID
        let before = (self.topology.cacheAside, self.topology.sessions)
        // After a hot restart, the inherited settings hold until the log has caught up.
        let (cacheAside, sessions) = keptIndex == nil ? (cluster.cacheAside, cluster.sessions) : before
        let topology = publish(
            peers: cluster.peers,
            ring: cluster.ring,
            clusterVersion: cluster.clusterVersion,
            replicas: cluster.replicas,
            cacheAside: cacheAside,
            sessions: sessions,
            isDeparting: isDeparting,
            now: call.now
        )
        // The shards start without settings, and may serve kept slices well before the first ring.
        let isFirst = topology.version == 1 && topology.cacheAside != CacheAsideSettings()
        if isFirst || (topology.cacheAside, topology.sessions) != before { call.send(.cacheAside(topology)) }
        call.effects.append(.publish(topology))
    }

    private func areMostVotersAlive(_ cluster: borrowing ClusterState) -> Bool {
        let voters = cluster.log.appliedVoters.current
        return 2 * voters.count { cluster.membership.record(of: $0)?.liveness == .alive } > voters.count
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
            let names = takers.compactMap { taker in taker.securedClient.map { ($0, taker.name) } }
            clients.names = Dictionary(names) { first, _ in first }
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
            clusterID: clusterID,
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

    // MARK: - Invariants

    /// Whether the last topology has the present primaries, ring, version and members, or the next one is scheduled.
    func isCurrent(_ cluster: borrowing ClusterState) -> Bool {
        guard nextDeadline == .distantFuture else { return true }
        let members = Self.members(of: cluster.peers)
        return topology.primaries == primaries && topology.epochs == epochs && topology.ringHash == cluster.ring.hash
            && topology.clusterVersion == cluster.clusterVersion && topology.replicas == cluster.replicas
            && topology.peers.elementsEqual(members) {
                $0.number == $1.number && $0.nodeGeneration == $1.nodeGeneration
            }
    }
}
