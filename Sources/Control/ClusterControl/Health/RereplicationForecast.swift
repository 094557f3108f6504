import ClusterCore
import HashRing
import Membership
import PeerProtocol

/// Estimates what the other nodes must evict when they copy the slices of the ring's absent members.
///
/// It assumes that all slices are equally large, and that the members' weights match their room.
struct RereplicationForecast: Sendable {
    /// A smaller share is within the error of the estimate.
    private static let percentMin = 3

    /// The ring's members that are down. Without any, the suspects, which leave the ring at once if the delay is 0.
    private let absent: [(id: NodeID, name: String)]
    private let sliceBytes: Double
    /// The report of a member whose items are like those that move.
    private let typical: NodeReport
    private let replicas: Int

    /// Nil while all members of the ring are alive.
    init?(_ ring: DesiredRing, _ peers: PeerTable, replicas: Int) {
        let missing = ring.numbers.filter { peers[$0].record?.liveness != .alive }.map { peers[$0] }
        if missing.isEmpty { return nil }
        let down = missing.filter { $0.downSince != nil }
        absent = (down.isEmpty ? missing : down).map { ($0.nodeGeneration.node, $0.name) }
        // A joining member counts slices whose items it has not received yet.
        let reports = ring.numbers.map { peers[$0] }.filter { $0.downSince == nil && $0.record?.lifecycle == .up }
            .map(\.report)
        let slices = reports.reduce(0) { $0 + Double($1.storedSlices) }
        sliceBytes = reports.reduce(0) { $0 + Double($1.storedBytes) } / max(1, slices)
        typical = reports.first ?? NodeReport()
        self.replicas = replicas
    }

    /// The share of the items that does not fit on the ring's other members; nil if it is negligible.
    private func evictedPercent(_ ring: DesiredRing, _ peers: PeerTable) -> Int? {
        let rooms = ring.numbers.map { peers[$0] }.filter { peer in
            !absent.contains { $0.id == peer.nodeGeneration.node }
        }
        .map(roomBytes)
        return Self.evictedPercent(sliceBytes: sliceBytes, rooms: rooms, replicas: replicas)
    }

    static func evictedPercent(sliceBytes: Double, rooms: [Double], replicas: Int) -> Int? {
        // If every remaining member has every slice, the smallest one decides what all keep.
        let room = rooms.count <= replicas + 1 ? rooms.min() ?? 0 : rooms.reduce(0, +) / Double(replicas + 1)
        let needed = sliceBytes * Double(Slice.count)
        guard !rooms.isEmpty, needed > room else { return nil }
        let percent = Int((100 - 100 * room / needed).rounded())
        return percent >= percentMin ? percent : nil
    }

    private func roomBytes(of peer: PeerTable.Peer) -> Double {
        guard let record = peer.record else { return 0 }
        return RoomEstimate.totalRoom(record, peer.report, for: typical)
    }

    /// The warning of `status` while members wait in the ring; nil if their items fit, or none is down yet.
    func warning(_ cluster: borrowing ClusterState, now: Instant) -> String? {
        let down = absent.filter { cluster.membership.downSince($0.id) != nil && cluster.ring.contains($0.id) }
        let times = down.map { cluster.membership.downMilliseconds(of: $0.id, now: now) }
        guard let (first, waited) = zip(down, times).max(by: { $0.1 < $1.1 }) else { return nil }
        let outlook = RereplicationOutlook(
            names: down.map(\.name),
            waitedMilliseconds: waited,
            delayMilliseconds: cluster.configuration.changeable.rereplicationDelayMilliseconds,
            evictionDelayMilliseconds: RereplicationJudge.evictionDelay(of: first.id, cluster),
            releasedParts: cluster.membership.record(of: first.id)?.releasedParts ?? 0,
            evictedPercent: evictedPercent(cluster.ring, cluster.peers),
            isPaused: cluster.ring.rebalancePause.engagement != nil
        )
        return outlook.warning
    }

    /// The event for a forecast that was made just before; nil unless its members have left the ring since.
    func event(_ ring: DesiredRing, _ peers: PeerTable) -> MembershipEvent? {
        let removed = absent.filter { !ring.contains($0.id) }
        guard !removed.isEmpty, let percent = evictedPercent(ring, peers) else { return nil }
        return .evicting(absent: ClusterCondition.list(names: removed.map(\.name)), percent: percent)
    }
}
