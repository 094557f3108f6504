import ClusterCore

/// A shard's requests to have its log confirmed by a quorum of voters, each shared by all reads that came before it.
///
/// Rounds are counted and not timed, because a worker's clock reading may be older than the read.
struct ConfirmationRounds {
    /// An unanswered request is repeated after this long.
    private static let retryMilliseconds: UInt64 = 20

    private var requested: UInt64 = 0
    private var requestedAt = Instant(nanoseconds: 0)
    private var confirmed: UInt64 = 0

    /// The round for a read that arrives now. The one in progress may have begun before the read.
    var next: UInt64 { requested + 1 }

    func isConfirmed(_ round: UInt64) -> Bool { round <= confirmed }

    /// Begins the next round unless one is in progress, and returns its number.
    mutating func begin(now: Instant) -> UInt64? {
        guard confirmed == requested || now.milliseconds(since: requestedAt) >= Self.retryMilliseconds else {
            return nil
        }
        (requested, requestedAt) = (next, now)
        return requested
    }

    mutating func confirm(_ round: UInt64) { confirmed = max(confirmed, round) }
}
