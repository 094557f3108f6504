import ClusterCore

/// Times the writes of the cluster log for `status`. All instants are `OwnPauses.runningTime`.
///
/// Raft times them too, but with the pauses of the process, because those delay an election just as a slow disk does.
struct SyncMeter: Sendable {
    /// On a busy host, the thread that writes may wait for a core while the control thread runs. So a disk is slow only
    /// if this many writes in a row were, or if one has been in flight for this long.
    private static let samplesMax = 3
    private static let stallMilliseconds: UInt64 = 1000

    private var writingSince: Instant?
    /// In milliseconds, the newest last.
    private var samples: [UInt64] = []

    mutating func beginWrite(at time: Instant) { writingSince = time }

    mutating func finishWrite(at time: Instant) {
        guard let since = writingSince.take() else { return }
        samples = samples.suffix(Self.samplesMax - 1) + [time.milliseconds(since: since)]
    }

    /// The time of a failure does not count as that of a sync.
    mutating func failWrite() { writingSince = nil }

    /// The shortest of the last writes, or the age of a write that has stalled.
    func milliseconds(at time: Instant) -> UInt64 {
        let age = time.milliseconds(since: writingSince ?? time)
        return max(samples.min() ?? 0, age >= Self.stallMilliseconds ? age : 0)
    }
}
