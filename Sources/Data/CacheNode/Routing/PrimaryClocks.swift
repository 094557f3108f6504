import ClusterCore

/// A lower bound for the steady time (`Context.steadyMilliseconds`) of each node that this worker forwards writes to.
///
/// A write's deadline is in its primary's steady time, because cluster times can differ by seconds during a correction. A bound
/// that is too low is safe: at worst the primary returns the write once, with its time.
struct PrimaryClocks {
    /// How often a node is asked for its time while writes go to it.
    static let refreshMilliseconds: UInt64 = 50
    /// Above any real time, and far enough below `RequestFrame.asksTimeBit`.
    private static let millisecondsMax: UInt64 = 1 << 60

    private struct Sample {
        var milliseconds: UInt64 = 0
        var receivedAt = Instant.distantFuture
        var askAt = Instant(nanoseconds: 0)
    }

    /// By peer number.
    private var samples: [Sample] = []

    /// Must precede all other calls about a peer. A new connection may lead to another process, with another clock.
    mutating func connect(_ peer: PeerNumber) {
        while samples.count <= Int(peer.value) { samples.append(Sample()) }
        samples[Int(peer.value)] = Sample()
    }

    /// 0 if the node has not sent its time yet.
    @inline(__always)
    func milliseconds(of peer: PeerNumber, now: Instant) -> UInt64 {
        let sample = samples[Int(peer.value)]
        return sample.milliseconds &+ ClockRates.atLeast(now.milliseconds(since: sample.receivedAt))
    }

    /// Returns whether the next write is to ask for the node's time, and assumes that it does.
    @inline(__always)
    mutating func takeRefresh(of peer: PeerNumber, now: Instant) -> Bool {
        guard samples[Int(peer.value)].askAt <= now else { return false }
        samples[Int(peer.value)].askAt = now.advanced(byMilliseconds: Self.refreshMilliseconds)
        return true
    }

    /// Takes a node's time, unless it was delayed so long that the present bound is better.
    ///
    /// - Parameter now: no earlier than its arrival.
    mutating func receive(_ time: UInt64, from peer: PeerNumber, now: Instant) {
        guard Int(peer.value) < samples.count, time < Self.millisecondsMax, time >= milliseconds(of: peer, now: now)
        else { return }
        samples[Int(peer.value)].milliseconds = time
        samples[Int(peer.value)].receivedAt = now
    }
}
