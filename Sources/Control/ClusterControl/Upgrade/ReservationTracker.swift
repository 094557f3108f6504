import CacheNode
import CacheStore
import ClusterCore
import Membership
import PeerProtocol

/// Decides which reservations this node's store follows: the cluster's, or none while a member has a disk tier.
///
/// A store with a disk cannot divide its memory. It would evict reserved items, and the other nodes would follow it.
struct ReservationTracker: Sendable {
    /// Nil until the first decision. A store that continues from an image keeps its own list until then.
    private var sent: (list: Reservations, sessions: SessionPrefixes)?
    private var isSuspended = false

    mutating func advance(
        _ settings: ClusterSettings,
        _ peers: PeerTable,
        _ rules: ClusterRules,
        _ call: inout ControlCall
    ) {
        let suspends = !settings.reservations.isEmpty && rules.disksSuspendReservations && Self.hasDiskTier(peers)
        if !exchange(&isSuspended, with: suspends), suspends { call.effects.append(.log(.reservationsSuspended)) }
        let list = suspends || !rules.reservesMemory ? Reservations() : settings.reservations
        guard sent?.list != list || sent?.sessions != settings.sessions else { return }
        sent = (list, settings.sessions)
        call.send(.reservations(ReservationMap(list, sessions: settings.sessions)))
    }

    /// A member that is down does not count, because a node that has started since knows nothing of its disk.
    private static func hasDiskTier(_ peers: PeerTable) -> Bool {
        peers.diskTier != nil
            || peers.others.contains {
                !peers[$0].isGone && peers[$0].record?.isLiving == true && peers[$0].report.diskTier != nil
            }
    }
}
