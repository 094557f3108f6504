import ClusterCore

/// The lists of voters whose probes decide which members are sick.
///
/// A new voter needs seconds of probes for a finding. If only the present list counted, a sick member would look healthy
/// whenever the voters grow, as they do when a quarantine is lifted.
struct RecentVoters: Sendable {
    /// With the time at which each was last the present one, the oldest first.
    private var lists: [(voters: [NodeID], until: Instant)] = []

    mutating func note(_ voters: [NodeID], now: Instant) {
        lists.removeAll { $0.voters == voters || Self.isOutdated($0.until, now) }
        lists.append((voters, now))
    }

    /// The board's verdict by the present voters, or else by the probes of a recent list.
    func evidence(against node: NodeID, on board: HealthBoard, voters: [NodeID], now: Instant) -> SickEvidence? {
        if let evidence = board.evidence(against: node, voters: voters) { return evidence }
        for list in lists where list.voters != voters && !Self.isOutdated(list.until, now) {
            let evidence = board.evidence(against: node, voters: list.voters)
            // Disks are judged without probes.
            if let evidence, ![.failingDisk, .slowDisk].contains(evidence.cause) { return evidence }
        }
        return nil
    }

    private static func isOutdated(_ until: Instant, _ now: Instant) -> Bool {
        now.milliseconds(since: until) >= ProbeHistory.windowMilliseconds
    }
}
