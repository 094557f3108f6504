import ClusterCore
import ClusterLog

/// Decides when the control plane ticks: often while something changes, and seldom while the cluster is quiet.
struct TickSchedule: Sendable {
    /// For how long ticks stay at the short interval after a change of the members.
    private static let quietAfterMilliseconds: UInt64 = 5000

    private var ticking: Routine
    /// True if the passage of time alone can change neither the ring nor the member list given to the log.
    private(set) var areMembersSettled = false
    private(set) var pauses: OwnPauses
    /// When clients were last active, or an event last brought a tick forward.
    private var activeAt: Instant
    /// When a tick last had an event or an operation to follow up, or found the node without a lease.
    private var changedAt: Instant
    /// The ticks that do their work while nothing changes.
    private var working: Routine

    init(now: Instant) {
        (ticking, working, pauses) = (Routine(due: now), Routine(due: now), OwnPauses(now: now))
        (activeAt, changedAt) = (now, now)
    }

    var due: Instant { ticking.due }

    func mayRun(at now: Instant) -> Bool { ticking.mayRun(at: now) }

    /// Notes that the control thread runs. If it is late for a tick, it was paused.
    mutating func noteCall(now: Instant) { pauses.noteCall(due: ticking.due, now: now) }

    /// Whether a tick that runs now has to do its work. While nothing changes, most ticks only show that the thread runs.
    mutating func takeWork(_ cluster: borrowing ClusterState, now: Instant) -> Bool {
        if !areMembersSettled || cluster.leaseUntil <= now { changedAt = now }
        guard now.milliseconds(since: changedAt) < Self.quietAfterMilliseconds || working.mayRun(at: now) else {
            return false
        }
        working.repeats(after: cluster.configuration.reportMilliseconds, from: now)
        return true
    }

    /// Has the next tick do its work.
    mutating func requestWork() { working.bringForward(to: Instant(nanoseconds: 0)) }

    /// A tick has refreshed the ring and the log's members. Later ticks skip that if all members are well.
    mutating func noteRefresh(_ cluster: borrowing ClusterState, isStopping: Bool) {
        areMembersSettled = !isStopping && cluster.areAllWell
    }

    /// Schedules the next tick after one has run.
    ///
    /// - Parameter isBusy: whether an operation is in progress that needs frequent ticks.
    mutating func scheduleNext(_ cluster: borrowing ClusterState, isStopping: Bool, isBusy: Bool, now: Instant) {
        if !isStopping, !isBusy, now.milliseconds(since: cluster.peers.changedAt) >= Self.quietAfterMilliseconds {
            // A pause of a single node without clients concerns nobody, so it need not tick to notice one.
            let isUnused = cluster.log.isAlone && now.milliseconds(since: activeAt) >= Self.quietAfterMilliseconds
            let interval =
                isUnused ? cluster.configuration.reportMilliseconds : cluster.configuration.quietTickMilliseconds
            ticking.repeats(after: interval, from: now)
        } else {
            changedAt = now
            ticking = Routine(due: Self.soon(cluster, isStopping: isStopping, now: now))
        }
    }

    mutating func bringForward(_ cluster: borrowing ClusterState, isStopping: Bool, concernsMembers: Bool, now: Instant)
    {
        if concernsMembers { areMembersSettled = false }
        (activeAt, changedAt) = (now, now)
        ticking.bringForward(to: Self.soon(cluster, isStopping: isStopping, now: now))
    }

    /// Clients are active, or the settings have changed.
    mutating func noteActivity(_ cluster: borrowing ClusterState, now: Instant) {
        activeAt = now
        guard cluster.log.isAlone else { return }
        ticking.bringForward(to: now.advanced(byMilliseconds: cluster.configuration.quietTickMilliseconds))
    }

    /// Clients may wait for each step of a stop, and few nodes stop at a time, so a stop has the pace of a small cluster.
    private static func soon(_ cluster: borrowing ClusterState, isStopping: Bool, now: Instant) -> Instant {
        now.advanced(byMilliseconds: (isStopping ? ClusterPace() : cluster.log.pace).tickMilliseconds)
    }
}
