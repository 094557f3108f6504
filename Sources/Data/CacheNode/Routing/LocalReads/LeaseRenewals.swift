import ClusterCore
import PeerProtocol

/// Chooses the leases that a read of a held key renews.
///
/// A page reads keys of many nodes, and each lease that it lacks costs it a round trip. So one read also renews the leases of
/// other links. Each renewal is paid for with a local read, so a holder sends no more packets than without local reads.
struct LeaseRenewals {
    /// With up to this many links in use, a node renews them together.
    private static var nodeLinksMax: Int { 4 }
    private static var creditMax: Int { 256 }

    private let isGateway: Bool
    /// With how many milliseconds left a read renews its lease. A node sees only a part of a page's reads, so it renews earlier.
    let margin: UInt64
    /// The local reads less the renewals in packets of their own, from `-creditMax` to `creditMax`.
    private var credit = 0

    init(isGateway: Bool) { (self.isGateway, margin) = (isGateway, LocalLease.milliseconds / (isGateway ? 4 : 2)) }

    @inline(__always)
    mutating func noteLocalRead() { credit = min(credit &+ 1, Self.creditMax) }

    /// Renews the lease of a read's primary, which is due, and perhaps others.
    @inline(never)
    mutating func renew(
        at peer: PeerNumber,
        _ leases: inout [LinkLease],
        _ grants: inout GrantRenewals,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        guard routes.canAsk(peer) else { return }
        let now = turn.now.instant
        let isForwarded = leases[Int(peer.value)].hasEnded(now)
        // At a gateway, a read without a lease is the first of a page.
        let isShared =
            credit >= 0 && (isGateway ? isForwarded : leases.count(where: \.isInUse) <= Self.nodeLinksMax)
        for index in isShared ? leases.indices : Int(peer.value)..<Int(peer.value) + 1 {
            let node = PeerNumber(UInt32(index))
            guard leases[index].isInUse, leases[index].isDue(now, margin: LocalLease.milliseconds / 2),
                routes.canAsk(node)
            else { continue }
            leases[index].renew(at: node, &turn)
            grants.send(to: node, &turn)
            if node != peer || !isForwarded { credit = max(credit - 1, -Self.creditMax) }
        }
    }
}
