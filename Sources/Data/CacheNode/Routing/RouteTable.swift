import CacheStore
import ClusterCore
import PeerProtocol

/// Where each slice is served, and which members a worker is connected to: the topology, laid out for a look-up per request.
struct RouteTable: ~Copyable {
    /// This node's role in a slice.
    enum SliceRole: UInt8 {
        /// Every request is forwarded.
        case none
        /// Plain reads are answered here if the primary permits it.
        case replica
        case primary
    }

    private struct Route {
        var primary: PeerNumber
        var epoch: UInt32
        /// A replica in this node's zone, if plain reads would otherwise leave the zone.
        var zoneReplica = PeerNumber.none
    }

    private let inPlace = InPlace()
    private(set) var topology: Topology
    private(set) var own: PeerNumber
    /// A copy of `Topology.isCutOff`.
    private var isCutOff = false
    /// See `OutageWatch`.
    var failed: [PeerNumber] = []
    /// Of how many slices each peer is the primary, by its number.
    private var sliceCounts = [Slice.count]
    /// Where reads are served. Nil on a node without a store, which has no role in any slice. A gateway owns none.
    private let reads: ReadPlace?
    private let roles: UnsafeMutablePointer<SliceRole>
    /// For each slice, where requests are forwarded.
    private let routes: UnsafeMutablePointer<Route>
    /// Members to which this worker has a connection that works.
    private var connected = PeerSet()
    /// Whether it is connected to every member of the topology, so that any replica can reply on a primary's behalf.
    private(set) var areAllConnected = false

    /// The `Requester.tag` of each member, by its number.
    private var tags: [UInt32?] = []
    /// Members whose addresses are on loopback.
    private var onLoopback = PeerSet()

    /// Whether any topology so far has named this node as a primary.
    private(set) var hasBeenPrimary = false
    /// How many routes it has derived so far.
    private(set) var visitedSlices: UInt64 = 0

    /// Whether a replica may respond to a write in the primary's place.
    var mayReplicasRespond: Bool { areAllConnected && !topology.needsPrimaryResponses }

    /// See `RequestFrame.replicaTag`: the slice's other owner, if there is one and it is connected.
    func replicaTag(of slice: Int, beside primary: PeerNumber) -> UInt32? {
        guard topology.ownerCount == 2, !topology.needsPrimaryResponses else { return nil }
        let first = topology.desired[2 * slice]
        let replica = first == primary ? topology.desired[2 * slice + 1] : first
        return canAsk(replica) && Int(replica.value) < tags.count ? tags[Int(replica.value)] : nil
    }

    /// Whether there are replicas that can answer for a silent primary.
    var hasFailoverReads: Bool { topology.ownerCount > 1 }

    init(_ topology: Topology, reads: ReadPlace?) {
        self.topology = topology
        self.reads = reads
        own = topology.own
        roles = .allocate(capacity: Slice.count)
        routes = .allocate(capacity: Slice.count)
        routes.initialize(repeating: Route(primary: .none, epoch: 0), count: Slice.count)
        refresh(0..<Slice.count)
        refreshPeers()
    }

    deinit {
        routes.deallocate()
        roles.deallocate()
    }

    @inline(__always)
    func role(in slice: Int) -> SliceRole { roles[slice] }

    /// `PeerNumber.none` where it is unknown.
    @inline(__always)
    func primary(of slice: Int) -> PeerNumber { routes[slice].primary }

    /// Where a plain read goes that this node cannot answer: to a replica in its zone, or else to the primary.
    @inline(__always)
    func nearestNode(for slice: Int) -> PeerNumber {
        let replica = routes[slice].zoneReplica
        return replica != .none && connected.contains(replica) ? replica : routes[slice].primary
    }

    @inline(__always)
    func epoch(of slice: Int) -> UInt32 { routes[slice].epoch }

    @inline(__always)
    func prefetch(_ slice: Int) { Prefetch.read(routes + slice) }

    @inline(__always)
    func isConnected(to peer: PeerNumber) -> Bool { connected.contains(peer) }

    func isOnLoopback(_ peer: PeerNumber) -> Bool { onLoopback.contains(peer) }

    /// With `PeerNumber.none` if a slice has no primary.
    var primaries: [PeerNumber] { sliceCounts.enumerated().compactMap { $1 > 0 ? PeerNumber(UInt32($0)) : nil } }

    func isPrimary(_ peer: PeerNumber) -> Bool {
        Int(peer.value) < sliceCounts.count && sliceCounts[Int(peer.value)] > 0
    }

    /// Whether the requests for any slice fail at once.
    @inline(__always)
    var hasOutage: Bool { isCutOff || !failed.isEmpty }

    @inline(__always)
    func hasFailed(_ peer: PeerNumber) -> Bool { hasOutage && (isCutOff || failed.contains(peer)) }

    func isInOutage(_ slice: Int) -> Bool { hasFailed(primary(of: slice)) }

    /// Whether it is another node to which requests are sent.
    @inline(__always)
    func canAsk(_ peer: PeerNumber) -> Bool { peer != own && isConnected(to: peer) && !hasFailed(peer) }

    /// Whether a node that should have the slice may be able to answer a read.
    func canAskReplica(of slice: Int) -> Bool {
        for owner in topology.desiredOwners(of: slice) where owner == own ? !topology.lacksQuorum : canAsk(owner) {
            return true
        }
        return false
    }

    mutating func adopt(_ topology: Topology) {
        let old = exchange(&self.topology, with: topology)
        (own, isCutOff) = (topology.own, topology.isCutOff)
        if let changed = topology.changedSlices(since: old), reads != .nearest || topology.hasPlacement(of: old) {
            refresh(changed)
        } else {
            refresh(0..<Slice.count)
        }
        let hasNewPeers = topology.peers != old.peers
        if hasNewPeers { refreshPeers() }
        if hasNewPeers || own != old.own || !areAllConnected { refreshConnected() }
    }

    mutating func connect(_ peer: PeerNumber) {
        connected.insert(peer)
        refreshConnected()
    }

    mutating func disconnect(_ peer: PeerNumber) {
        connected.remove(peer)
        refreshConnected()
    }

    private mutating func refresh(_ slices: some Collection<Int>) {
        visitedSlices += UInt64(slices.count)
        let ownRole: SliceRole = reads == nil ? .none : .primary
        // Local copies, because the compiler reloads properties after every store through a pointer.
        let (primaries, epochs, own, roles, routes) = (topology.primaries, topology.epochs, own, roles, routes)
        for slice in slices {
            if routes[slice].primary != primaries[slice] {
                moveSlice(from: routes[slice].primary, to: primaries[slice])
            }
            roles[slice] = primaries[slice] == own ? ownRole : .none
            routes[slice] = Route(primary: primaries[slice], epoch: epochs[slice])
        }
        hasBeenPrimary = hasBeenPrimary || isPrimary(own)
        guard reads == .nearest else { return }
        for slice in slices where roles[slice] == .none && topology.desiredOwners(of: slice).contains(own) {
            roles[slice] = .replica
        }
        refreshZoneReplicas(slices)
    }

    private mutating func moveSlice(from old: PeerNumber, to new: PeerNumber) {
        while sliceCounts.count <= Int(new.value) { sliceCounts.append(0) }
        sliceCounts[Int(old.value)] -= 1
        sliceCounts[Int(new.value)] += 1
    }

    /// Goes by the desired placement. A replica that is not in sync yet redirects its reads to the primary.
    private func refreshZoneReplicas(_ slices: some Collection<Int>) {
        guard let zone = topology.peer(own)?.zone, !zone.isEmpty else { return }
        var inZone = PeerSet()
        var readers = PeerSet()
        for peer in topology.peers where peer.zone == zone {
            inZone.insert(peer.number)
            if peer.readsReplicas { readers.insert(peer.number) }
        }
        for slice in slices where roles[slice] == .none && !inZone.contains(routes[slice].primary) {
            for owner in topology.desiredOwners(of: slice) where readers.contains(owner) {
                routes[slice].zoneReplica = owner
            }
        }
    }

    private mutating func refreshPeers() {
        tags = Array(repeating: nil, count: Int(topology.peers.last?.number.value ?? 0) + 1)
        for peer in topology.peers { tags[Int(peer.number.value)] = Requester.tag(of: peer.nodeGeneration) }
        onLoopback = PeerSet()
        for peer in topology.peers where peer.cluster.address.isLoopback { onLoopback.insert(peer.number) }
    }

    private mutating func refreshConnected() {
        areAllConnected = topology.peers.allSatisfy { $0.number == own || connected.contains($0.number) }
    }
}
