import ClusterCore

/// Keeps a primary from removing a late replica until the control plane has confirmed that the replica is at fault.
///
/// To a primary that loses packets, every replica looks late. It would make itself the only copy of its slices, and its
/// failure would then lose them.
struct RemovalGate: Sendable {
    /// A wait is reported after this long, so that the confirmation can arrive by the write deadline.
    static let reportMilliseconds: UInt64 = 30

    /// False in a cluster that has no third node to ask.
    var needsConfirmation = false
    private var confirmedUntil: [PeerNumber: Instant] = [:]
    /// The start of the longest wait for each member, among those noted since `takeWaits`.
    private var waits: [PeerNumber: Instant] = [:]

    mutating func noteWait(for peer: PeerNumber, since: Instant) {
        if needsConfirmation, peer != .none { waits[peer] = min(since, waits[peer] ?? since) }
    }

    mutating func takeWaits() -> [PeerNumber: Instant] { exchange(&waits, with: [:]) }

    mutating func confirm(_ peer: PeerNumber, until end: Instant) { confirmedUntil[peer] = end }

    mutating func forget(_ peer: PeerNumber) { confirmedUntil[peer] = nil }

    /// A confirmation covers the waits that begin before its end, however late this thread gets to them.
    ///
    /// Nobody can be asked about a generation that this node does not know, and no stream to it can have failed.
    func allowsRemoval(of peer: PeerNumber, awaitedSince since: Instant) -> Bool {
        !needsConfirmation || peer == .none || confirmedUntil[peer].map { since < $0 } ?? false
    }
}
