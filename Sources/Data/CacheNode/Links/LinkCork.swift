package import ClusterCore

/// Whether a worker's frames to other nodes leave with their turn, or wait for those of the next one.
///
/// A packet costs the two kernels as much as several requests cost the two nodes. So a worker under load first looks whether there
/// is more to do, and sends when there is not: it never sleeps on frames. One that has a single thing to do sends at once.
package struct LinkCork: Sendable {
    /// Frames leave with the first turn that ends so long after theirs began. More is fewer packets from a worker that is never
    /// idle, and as much more latency for each hop.
    package static let nanosecondsMax: UInt64 = 500_000
    /// From so many bytes on, for all members together, nothing is won by more.
    package static let bytesMax = 64 * 1024

    /// What becomes of the frames.
    package enum CorkDecision: Sendable {
        /// They wait, and the next turn follows at once.
        case wait
        /// They leave, for there is nothing else to do.
        case send
        /// They leave, for a limit is reached.
        case limit
    }

    private var since: Instant?

    package init() {}

    /// To be asked at the end of each turn.
    ///
    /// - Parameters:
    ///   - eventCount: how many connections had something for this turn.
    ///   - bytes: of the frames that are to leave.
    package mutating func endTurn(began: Instant, now: Instant, eventCount: Int, bytes: Int) -> CorkDecision {
        let earlier = since.take()
        guard bytes > 0, eventCount > (earlier == nil ? 1 : 0) else { return .send }
        guard bytes < Self.bytesMax, now.nanoseconds(since: earlier ?? began) < Self.nanosecondsMax else {
            return .limit
        }
        since = earlier ?? began
        return .wait
    }
}
