import ClusterCore

/// Members that owe this worker the response to a read, and have sent nothing for a while.
struct SilentPeers {
    /// Longer than a busy worker's iteration. A false alarm costs a second read.
    static let silenceMilliseconds: UInt64 = 25
    private static let reportMilliseconds: UInt64 = 100

    /// By peer number.
    private var heardAt: [Instant] = []
    private var silent: [PeerNumber] = []
    /// By peer number, so that a member which is always late does not use up the reports of others.
    private var nextReports: [Instant] = []

    @inline(__always)
    func contains(_ peer: PeerNumber) -> Bool { !silent.isEmpty && silent.contains(peer) }

    /// Bytes have come from a member.
    mutating func hear(_ peer: PeerNumber, now: Instant) {
        while heardAt.count <= Int(peer.value) { heardAt.append(Instant(nanoseconds: 0)) }
        heardAt[Int(peer.value)] = now
        if !silent.isEmpty { forget(peer) }
    }

    /// Its connection has closed, so no responses are outstanding any more.
    mutating func forget(_ peer: PeerNumber) { silent.removeAll { $0 == peer } }

    /// Returns whether a member that has owed a response since `sentAt` is silent, and remembers that.
    mutating func check(_ peer: PeerNumber, sentAt: Instant, now: Instant) -> Bool {
        if contains(peer) { return true }
        guard isSilent(peer, sentAt: sentAt, now: now) else { return false }
        silent.append(peer)
        return true
    }

    /// Returns whether such a member is silent and should be reported to the control plane now.
    mutating func takeReport(of peer: PeerNumber, sentAt: Instant, now: Instant) -> Bool {
        guard isSilent(peer, sentAt: sentAt, now: now) else { return false }
        while nextReports.count <= Int(peer.value) { nextReports.append(Instant(nanoseconds: 0)) }
        guard nextReports[Int(peer.value)] <= now else { return false }
        nextReports[Int(peer.value)] = now.advanced(byMilliseconds: Self.reportMilliseconds)
        return true
    }

    private func isSilent(_ peer: PeerNumber, sentAt: Instant, now: Instant) -> Bool {
        let heard = Int(peer.value) < heardAt.count ? heardAt[Int(peer.value)] : sentAt
        return now.milliseconds(since: max(heard, sentAt)) >= Self.silenceMilliseconds
    }
}
