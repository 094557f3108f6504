package import ClusterCore

/// Decides whether a worker sends its frames to other nodes now, or corks them until the next event-loop iteration.
///
/// A packet costs the kernels as much as several requests cost the nodes. A busy worker therefore polls for more work
/// first, and sends once there is none: it never sleeps with corked frames. After a single event it sends at once.
package struct LinkCork: Sendable {
    /// The longest that frames for so many links stay corked, checked at the end of each iteration. A higher value saves
    /// packets on a worker that is never idle, and adds as much latency to each hop.
    ///
    /// Each link takes a packet. With a fixed limit, a worker with many links would spend most of its time on sending.
    package static func nanosecondsMax(linkCount: Int) -> UInt64 {
        min(max(UInt64(linkCount) * 50_000, 500_000), 2_000_000)
    }

    /// The limit on corked bytes, for all members together. Larger batches gain nothing.
    package static let bytesMax = 64 * 1024

    package enum CorkDecision: Sendable {
        /// Keep the frames, and start the next iteration immediately.
        case wait
        /// Send them, because there is no other work.
        case send
        /// Send them, because a limit is reached.
        case limit
    }

    private var since: Instant?

    package init() {}

    /// Call it at the end of each event-loop iteration.
    ///
    /// - Parameters:
    ///   - eventCount: how many connections had events in this iteration.
    ///   - bytes: the size of the unsent frames.
    ///   - linkCount: how many links have such frames.
    package mutating func endTurn(
        began: Instant,
        now: Instant,
        eventCount: Int,
        bytes: Int,
        linkCount: Int
    ) -> CorkDecision {
        let earlier = since.take()
        guard bytes > 0, eventCount > (earlier == nil ? 1 : 0) else { return .send }
        let waited = now.nanoseconds(since: earlier ?? began)
        guard bytes < Self.bytesMax, waited < Self.nanosecondsMax(linkCount: linkCount) else { return .limit }
        since = earlier ?? began
        return .wait
    }
}
