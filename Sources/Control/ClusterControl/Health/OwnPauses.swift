import ClusterCore

/// Notices when this process did not run, so that `status` does not blame a disk or another member for that time.
///
/// The control thread has a deadline at least every 60 ms, unless the node is alone and idle. If it is late for one, it was paused since its last call.
struct OwnPauses: Sendable {
    /// A timer may be this late on an idle machine.
    private static let latenessMillisecondsMax: UInt64 = 20
    private static let windowMilliseconds: UInt64 = 10_000
    /// So many pauses of this length within the window count as starvation.
    private static let starvation: (count: Int, milliseconds: UInt64) = (3, 150)

    /// A clock that stops during pauses.
    private(set) var runningTime = Instant(nanoseconds: 0)
    private var ranAt: Instant
    /// The long pauses of the window, oldest first.
    private var recent: [(endedAt: Instant, milliseconds: UInt64)] = []

    init(now: Instant) { ranAt = now }

    /// - Parameter due: when the thread should have run at the latest.
    mutating func noteCall(due: Instant, now: Instant) {
        defer { ranAt = now }
        guard now.milliseconds(since: due) >= Self.latenessMillisecondsMax else {
            runningTime = runningTime.advanced(byNanoseconds: now.nanoseconds(since: ranAt))
            return
        }
        let milliseconds = now.milliseconds(since: max(due, ranAt))
        guard milliseconds >= Self.starvation.milliseconds else { return }
        recent = pauses(now) + [(now, milliseconds)]
    }

    private func pauses(_ now: Instant) -> [(endedAt: Instant, milliseconds: UInt64)] {
        recent.filter { now.milliseconds(since: $0.endedAt) < Self.windowMilliseconds }
    }

    /// Describes the recent pauses; nil unless there were several.
    func starvation(now: Instant) -> String? {
        let pauses = pauses(now)
        guard pauses.count >= Self.starvation.count, let longest = pauses.map(\.milliseconds).max() else { return nil }
        return """
            this node was paused \(pauses.count) times in the last \(Self.windowMilliseconds / 1000) s, for up to \
            \(Readable.count(Int(clamping: longest))) ms
            """
    }
}
