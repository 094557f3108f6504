import ClusterCore
import PeerProtocol

/// Tells a failover, for which requests wait, from an outage, in which they fail at once.
///
/// A primary is *suspect* when its link breaks, a request to it is refused or overdue, or this process loses the quorum. It
/// has *failed* when it has served nothing for `Topology.failoverMillisecondsMax` since. Any answer from its store ends both.
/// The worker sends probes to get one, so no client has to wait for the discovery of an outage or of its end.
///
/// This node itself serves if it has a lease. `PeerNumber.none` stands for the slices without a primary.
struct OutageWatch {
    private struct Suspect {
        let peer: PeerNumber
        /// How long the primary has been suspect, excluding pauses of this process.
        var milliseconds: UInt64 = 0
        var hasFailed = false
        /// When the next probe is due. A response brings it forward to `answeredProbeAt`.
        var probeAt = Instant(nanoseconds: 0)
        var answeredProbeAt = Instant(nanoseconds: 0)
    }

    /// No request has this id.
    static let probeID: UInt64 = 1
    /// Handoffs and most slow requests are over before the first probe.
    private static let graceMilliseconds: UInt64 = 500
    /// The time between two checks until a primary has failed, and the time for each member after that.
    private static let checkMilliseconds: UInt64 = 100
    private static let probeMillisecondsPerMember: UInt64 = 5
    /// After this time an unanswered probe is repeated.
    private static let probeTimeoutMilliseconds: UInt64 = 1000
    /// See `probeSpacingMilliseconds`.
    private static let spacingMillisecondsPerSuspect: UInt64 = 20

    private let isEnabled: Bool
    private var suspects: [Suspect] = []
    private var checkedAt = Instant(nanoseconds: 0)
    private var probeNumber: UInt64 = 0
    /// When `advance` has something to do.
    private(set) var nextDeadline = Instant.distantFuture

    init(rules: ReplicationRules) { isEnabled = rules.failsFastInOutages }

    @inline(__always)
    var hasSuspects: Bool { !suspects.isEmpty }

    var failed: [PeerNumber] { suspects.lazy.filter(\.hasFailed).map(\.peer) }

    mutating func suspect(_ peer: PeerNumber, _ routes: borrowing RouteTable, _ now: Instant) {
        guard isEnabled, routes.isPrimary(peer), !suspects.contains(where: { $0.peer == peer }) else { return }
        suspects.append(Suspect(peer: peer))
        if nextDeadline == .distantFuture { checkedAt = now }
        nextDeadline = min(nextDeadline, now.advanced(byMilliseconds: Self.checkMilliseconds))
    }

    /// Follows a new topology. When gossip shows a quorum again, a lease follows, and then failovers. Both are worth
    /// waiting for.
    mutating func adopt(_ routes: borrowing RouteTable, after old: Topology, _ now: Instant) {
        let (primaries, new) = (routes.primaries, routes.topology)
        let isQuorumBack = (old.lacksQuorum && !new.lacksQuorum) || (!old.seesQuorum && new.seesQuorum)
        suspects.removeAll { isQuorumBack || !primaries.contains($0.peer) }
        for peer in primaries where new.lacksQuorum || !(peer == routes.own || routes.isConnected(to: peer)) {
            suspect(peer, routes, now)
        }
    }

    mutating func connected(to peer: PeerNumber, _ routes: borrowing RouteTable, _ now: Instant) {
        guard let index = suspects.firstIndex(where: { $0.peer == peer }) else { return }
        if suspects[index].milliseconds < Self.graceMilliseconds, !routes.topology.lacksQuorum {
            suspects.remove(at: index)
        } else {
            (suspects[index].probeAt, nextDeadline) = (now, now)
        }
    }

    /// Takes the response to a probe or to any request.
    mutating func receive(_ reply: PeerReply, id: UInt64, from peer: PeerNumber, _ routes: borrowing RouteTable) {
        guard let index = suspects.firstIndex(where: { $0.peer == peer }) else { return }
        let isServed =
            switch reply {
            case .notPrimary, .unknown, .resend, .clockReading, .deferred, .changed: false
            // A gateway's key may not allow the probe. The response then shows only that the node is alive.
            case .denied: !routes.topology.lacksQuorum
            default: true
            }
        if isServed {
            suspects.remove(at: index)
        } else if id == Self.probeID {
            suspects[index].probeAt = suspects[index].answeredProbeAt
        }
    }

    mutating func advance(_ routes: borrowing RouteTable, _ turn: inout Turn) {
        let (now, own, topology) = (turn.now.instant, routes.own, routes.topology)
        let elapsed = min(now.milliseconds(since: exchange(&checkedAt, with: now)), 2 * Self.checkMilliseconds)
        if turn.mayServe { suspects.removeAll { $0.peer == own } }
        nextDeadline = .distantFuture
        let spacing = probeSpacingMilliseconds(routes)
        for index in suspects.indices {
            suspects[index].milliseconds += elapsed
            suspects[index].hasFailed = suspects[index].milliseconds >= topology.failoverMillisecondsMax
            let suspect = suspects[index]
            let isConnected = routes.isConnected(to: suspect.peer)
            if isConnected, suspect.milliseconds >= Self.graceMilliseconds, suspect.probeAt <= now {
                suspects[index].probeAt = now.advanced(byMilliseconds: Self.probeTimeoutMilliseconds)
                suspects[index].answeredProbeAt = now.advanced(byMilliseconds: spacing)
                // Probes must not pile up on the link to a silent node.
                if !suspect.hasFailed || turn.backlog.bytes(for: suspect.peer) == 0 {
                    probe(suspect.peer, routes, &turn)
                }
            }
            // Otherwise only a connection or a topology can end the outage.
            guard !suspect.hasFailed || isConnected || suspect.peer == own else { continue }
            let pause =
                suspect.hasFailed && isConnected
                ? Self.probeMillisecondsPerMember * UInt64(topology.peers.count) : Self.checkMilliseconds
            nextDeadline = min(nextDeadline, now.advanced(byMilliseconds: pause))
        }
    }

    /// The least time between two probes of one primary. Without a quorum every worker suspects every primary, and in an
    /// overloaded cluster their probes would keep the leases from returning.
    private func probeSpacingMilliseconds(_ routes: borrowing RouteTable) -> UInt64 {
        let count = suspects.count { routes.isConnected(to: $0.peer) }
        guard count > ClusterPace.smallMembersMax else { return 0 }
        return min(Self.spacingMillisecondsPerSuspect * UInt64(count), Self.probeTimeoutMilliseconds)
    }

    /// Inspects a key in one of the node's slices, each time in another.
    private mutating func probe(_ peer: PeerNumber, _ routes: borrowing RouteTable, _ turn: inout Turn) {
        var key = ByteBuffer(capacity: 32)
        repeat {
            probeNumber += 1
            key.removeAll()
            key.append("probe ")
            key.appendInteger(probeNumber)
        } while routes.primary(of: Slice.index(of: KeyHash.hash(key.bytes))) != peer
        turn.send(to: .peer(peer)) {
            var frame = RequestFrame(id: Self.probeID, epoch: 0, verb: .inspect, key: key.bytes)
            // The probe is marked as a retry, so that it does not count in the statistics of gateways.
            frame.ageMilliseconds = 1
            frame.append(to: &$0)
        }
    }
}
