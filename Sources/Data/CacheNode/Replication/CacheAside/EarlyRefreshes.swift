import ClusterCore
import PeerProtocol

/// Recognizes a client that extends an old value, runs its query, and then stores the result, as Rails does with
/// `race_condition_ttl`. The first `set` starts a hold-off, which would shorten the result.
///
/// The sign is two sets of a key on one connection, without a miss and with different lifetimes. A session's sets have the
/// same lifetime. A key has one place in a fixed table, so under load only a sample is found.
struct EarlyRefreshes {
    private struct Update {
        let hash: UInt64
        let at: Instant
        let exptime: Int64
        let connection: UInt32
    }

    private static let placeCount = 256

    private var updates = [Update?](repeating: nil, count: EarlyRefreshes.placeCount)

    /// Records a `set` without a miss, and returns whether it completes a refresh.
    mutating func noteSet(_ frame: RequestFrame, hash: UInt64, windowMilliseconds: UInt64, now: Instant) -> Bool {
        let place = Int(truncatingIfNeeded: hash) & (Self.placeCount - 1)
        if let first = updates[place], first.hash == hash, first.connection == frame.writer,
            first.exptime != frame.exptime, now < first.at.advanced(byMilliseconds: windowMilliseconds)
        {
            updates[place] = nil
            return true
        }
        updates[place] = Update(hash: hash, at: now, exptime: frame.exptime, connection: frame.writer)
        return false
    }
}
