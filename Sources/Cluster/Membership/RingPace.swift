package import ClusterCore

/// Decides when the ring is rebuilt after changes of its members.
///
/// A single change applies at once. Several are coalesced until a quiet period has passed, which grows with their
/// number. A thousand members that start together appear a few at a time, and a rebuild for each would move the same
/// slices repeatedly.
package struct RingPace<View: Equatable & Sendable>: Sendable {
    /// The minimum time between two rings.
    static var intervalMilliseconds: UInt64 { 200 }
    /// The quiet period, per member by which the ring differs from the pending view.
    static var quietMilliseconds: UInt64 { 20 }
    /// The longest quiet period.
    static var quietMostMilliseconds: UInt64 { 2000 }
    /// The longest wait after the first difference, even if changes continue.
    static var patienceMilliseconds: UInt64 { 5000 }

    /// The view that has not been applied yet.
    private var waiting: View?
    private var changedAt: Instant
    private var waitsSince: Instant
    private var nextChange: Instant
    /// How many views were never shown, since others replaced them.
    package private(set) var coalesced: UInt64 = 0

    /// Whether no other view waits.
    package var isSettled: Bool { waiting == nil }

    package init(now: Instant) {
        changedAt = now
        waitsSince = now
        nextChange = now
    }

    /// Records that the ring is up to date.
    package mutating func settle() {
        if waiting != nil { coalesced += 1 }
        waiting = nil
    }

    /// Whether to apply `view` now; it differs from the ring by `differences` members. Poll while the result is false,
    /// since time alone can change it.
    package mutating func isDue(_ view: View, differences: Int, now: Instant) -> Bool {
        if let waiting {
            if waiting != view {
                coalesced += 1
                changedAt = now
            }
        } else {
            waitsSince = now
            changedAt = now
        }
        waiting = view
        guard now >= nextChange else { return false }
        if differences > 1 {
            let quiet = min(Self.quietMostMilliseconds, Self.quietMilliseconds * UInt64(differences))
            let isQuiet = now.milliseconds(since: changedAt) >= quiet
            guard isQuiet || now.milliseconds(since: waitsSince) >= Self.patienceMilliseconds else { return false }
        }
        waiting = nil
        nextChange = now.advanced(byMilliseconds: Self.intervalMilliseconds)
        return true
    }
}
