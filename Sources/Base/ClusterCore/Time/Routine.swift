/// The schedule of a periodic task.
///
/// Its owner wakes up when it is due. If the owner is awake anyway, the task may run up to a quarter of its interval
/// early, so that the tasks of an idle node share a few wake-ups.
public struct Routine: Sendable {
    public private(set) var due: Instant
    private var earliest: Instant

    public init(due: Instant) {
        self.due = due
        earliest = due
    }

    public func mayRun(at now: Instant) -> Bool { earliest <= now }

    /// Records a run, and schedules the next after the interval.
    public mutating func repeats(after milliseconds: UInt64, from now: Instant) {
        due = now.advanced(byMilliseconds: milliseconds)
        earliest = now.advanced(byMilliseconds: milliseconds - milliseconds / 4)
    }

    /// Makes the task due no later than `instant`.
    public mutating func bringForward(to instant: Instant) {
        due = min(due, instant)
        earliest = min(earliest, instant)
    }
}
