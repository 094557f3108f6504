// The cluster time, which expiry, versions and delayed flushes use.
//
// Problem: wall clocks are set, and some nodes start with a wrong one. All nodes must still agree on when an item expires.
//
// Approach: a node's *own time* is its wall clock at the start plus its monotonic clock, as in memcached. The cluster time
// starts as the own time and is corrected by two rules:
//
// 1. A node takes the latest cluster time among the voters that have served. A starting node thus agrees with the cluster
//    before its first lease, also in a pair.
// 2. The result is limited to the median of the voters' own times: it moves if a majority of all voters is on one side.
//    Own times are not steered, so network delay and drift cannot accumulate. A wrong cluster time ends when a
//    quorum has restarted with correct clocks. Where there is one voter, all nodes take its cluster time.
//
// A stamp is old when it arrives, so it is a lower bound. Corrections forwards apply at once. Corrections backwards must be
// confirmed for a while, and make the time pause instead of running backwards, unless they are large. The same holds across
// a restart that keeps the items.

package import ClusterCore

/// A node's view of the cluster time, and its detection of pauses.
package struct ClusterClock: Sendable {
    /// What the owner has to do after a call.
    package enum Action: Hashable, Sendable {
        case none
        /// Pass `setting` to the workers.
        case publish
        /// The monotonic clock may have paused: void the lease and all read permits, and publish.
        case voidLease
        /// The time was set back by so many milliseconds: expiry times are meaningless now. Publish too.
        case steppedBack(milliseconds: UInt64)
    }

    /// The voters of the cluster, as far as this node knows.
    package struct Voters: Sendable {
        package var count: Int
        package var includesSelf: Bool

        package init(count: Int, includesSelf: Bool) {
            self.count = count
            self.includesSelf = includesSelf
        }
    }

    /// A voter's last stamp, as origins on this node's monotonic clock.
    private struct Sample: Sendable {
        var node: NodeID
        var heardAt: Instant
        var own: Int64
        var cluster: Int64?
        /// The latest cluster time in its stamps. A stamp shows a correction backwards at once, but the voter's time pauses.
        var reachedMilliseconds: UInt64
    }

    /// The wall clock is read with the resolution of a kernel tick, which is at most this.
    private static let tickMilliseconds: Int64 = 10
    /// Smaller differences from the voters' time are not corrected.
    package static let toleranceMilliseconds: Int64 = 25
    /// A node that finds itself further behind the voters has been paused.
    private static let lagMilliseconds: Int64 = 250
    /// An own time that is this close to the cluster time is taken to be correct.
    private static let agreementMilliseconds: Int64 = 1000
    /// A larger difference between the cluster time and a wall clock is reported.
    private static let wallToleranceMilliseconds: Int64 = 2000
    private static let sampleMilliseconds: UInt64 = 1000
    /// How long every stamp must show that this node is ahead.
    package static let confirmationMilliseconds: UInt64 = 2000
    /// The time pauses for at most this long. A larger correction sets it back.
    package static let holdMillisecondsMax: Int64 = 30_000
    /// Versions have 47 bits for the time.
    private static let timeMax: UInt64 = 1 << 46

    package private(set) var setting = ClockSetting(origin: 0)
    /// The last reading with the real wall clock: for events and for comparing the members' clocks.
    package private(set) var wall = Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 0)
    /// Whether this node's time is well ahead of most other voters', as after a correction that it has missed. An expiry time
    /// from here then lasts longer at the replicas.
    package private(set) var isAhead = false
    /// What the wall clock or the host's had gained when `voidLease` was last returned. A correction by the voters does not count.
    package private(set) var lastPauseMilliseconds: UInt64 = 0
    private var rules: ClusterRules = .all
    /// The origin of the wall clock when it last changed; nil before the first reading.
    private var wallOrigin: Int64?
    private var ownOrigin: Int64 = 0
    private var hasServed = false
    private var samples: [Sample] = []
    /// The time since which this node has been ahead of the voters, and its smallest lead since then.
    private var lead: (since: Instant, milliseconds: Int64)?
    /// After a step back: when all nodes have followed, and the time before the step.
    private var lastStep: (settlesAt: Instant, fromSeconds: UInt32)?
    /// The cluster time at the previous process's checkpoint; 0 without one. It matters until this node has served.
    private var checkpointMilliseconds: UInt64 = 0

    package init() {}

    /// Continues from the cluster time of a checkpoint. Call it before the first reading.
    package mutating func resume(fromMilliseconds milliseconds: UInt64) { checkpointMilliseconds = milliseconds }

    /// The cluster time at the last reading.
    package var now: Now { setting.now(at: wall.instant) }

    /// By how much the cluster time is ahead of the wall clock; 0 if the difference is small, or the node has not served.
    var wallLeadMilliseconds: Int64 {
        let lead = setting.origin - wall.origin
        return hasServed && abs(lead) > Self.wallToleranceMilliseconds ? lead : 0
    }

    /// What this node sends with pings and pongs.
    package var stamp: ClockStamp {
        ClockStamp(
            clusterMilliseconds: hasServed ? time(from: setting.origin) : 0,
            ownMilliseconds: time(from: ownOrigin)
        )
    }

    private func time(from origin: Int64) -> UInt64 {
        ClockSetting(origin: origin).now(at: wall.instant).unixMilliseconds
    }

    /// Takes a reading of the monotonic clock and the wall clock.
    ///
    /// - Parameter leaseUntil: the end of the node's latest lease; zero if it never had one.
    package mutating func read(_ reading: Now, leaseUntil: Instant, rules: ClusterRules = .all) -> Action {
        wall = reading
        self.rules = rules
        if leaseUntil.nanoseconds > 0 { hasServed = true }
        if isAhead, samples.allSatisfy({ reading.instant.milliseconds(since: $0.heardAt) > Self.sampleMilliseconds }) {
            isAhead = false
        }
        let origin = reading.origin
        guard let previous = wallOrigin else {
            ownOrigin = origin
            setting.origin = origin
            acceptWallClock()
            holdAtCheckpoint()
            return .publish
        }
        // The own time is wrong after a wrong start or a pause. A wall clock that is closer to the cluster time replaces it,
        // unless that one too would cause a step back.
        let (wallError, ownError) = (abs(origin - setting.origin), abs(ownOrigin - setting.origin))
        if wallError <= Self.holdMillisecondsMax, ownError > max(wallError, Self.agreementMilliseconds) {
            ownOrigin = origin
        }
        guard abs(origin - previous) > Self.tickMilliseconds else { return .none }
        acceptWallClock()
        setting.pausedMilliseconds += UInt64(clamping: origin - previous)
        return origin - previous > ClockSetting.pauseMilliseconds ? notePause(origin - previous, leaseUntil) : .publish
    }

    /// Takes the host's reading that followed the last one of the machine's own clocks.
    package mutating func read(_ host: HostReading, leaseUntil: Instant) -> Action {
        guard rules.detectsPauses, rules.followsHostClock else { return .none }
        guard let previous = setting.host else {
            setting.host = host
            return .publish
        }
        guard host.differs(from: previous, by: Self.tickMilliseconds) else { return .none }
        setting.host = host
        let gain = host.hasFailed || previous.hasFailed ? 0 : max(0, host.leadMilliseconds - previous.leadMilliseconds)
        setting.pausedMilliseconds += UInt64(gain)
        return host.differs(from: previous, by: ClockSetting.pauseMilliseconds) ? notePause(gain, leaseUntil) : .publish
    }

    private mutating func acceptWallClock() {
        wallOrigin = wall.origin
        if rules.detectsPauses { setting.wallOriginMax = wall.origin + ClockSetting.pauseMilliseconds }
    }

    /// Pauses the time while it is a little before the checkpoint. If it is far before, `KeptStore` discards items instead.
    private mutating func holdAtCheckpoint() {
        let back = Int64(clamping: checkpointMilliseconds) - Int64(time(from: setting.origin))
        setting.floorMilliseconds = (1...Self.holdMillisecondsMax).contains(back) ? checkpointMilliseconds : 0
    }

    private mutating func notePause(_ milliseconds: Int64, _ leaseUntil: Instant) -> Action {
        guard rules.detectsPauses else { return .publish }
        lastPauseMilliseconds = UInt64(milliseconds)
        setting.voidLeaseUntil = max(setting.voidLeaseUntil, leaseUntil)
        // These origins refer to the monotonic clock before it paused.
        samples.removeAll()
        lead = nil
        return .voidLease
    }

    /// Takes the stamp of another voter, which arrived at the last reading.
    package mutating func hear(_ stamp: ClockStamp, from node: NodeID, voters: Voters, leaseUntil: Instant) -> Action {
        guard (1..<Self.timeMax).contains(stamp.ownMilliseconds), stamp.clusterMilliseconds < Self.timeMax
        else { return .none }
        if leaseUntil.nanoseconds > 0 { hasServed = true }
        let instant = wall.instant
        let origin = { Now(instant: instant, unixMilliseconds: $0).origin }
        samples.removeAll { instant.milliseconds(since: $0.heardAt) > Self.sampleMilliseconds }
        let reached = timeReached(by: node, stamp)
        samples.removeAll { $0.node == node }
        if samples.isEmpty, let lead, instant.milliseconds(since: lead.since) > 2 * Self.confirmationMilliseconds {
            self.lead = nil
        }
        let cluster = stamp.clusterMilliseconds == 0 ? nil : origin(stamp.clusterMilliseconds)
        // A single voter hears no stamps and never moves to its own time, so the other nodes must not move there either.
        let own = (voters.count == 1 ? cluster : nil) ?? origin(stamp.ownMilliseconds)
        samples.append(Sample(node: node, heardAt: instant, own: own, cluster: cluster, reachedMilliseconds: reached))
        isAhead = hasServed && isAheadOfMost(isAhead ? now.unixMilliseconds : time(from: setting.origin))

        let correction = target(voters) - setting.origin
        if hasServed, correction < -Self.toleranceMilliseconds, leaseUntil > instant {
            return confirm(lead: -correction)
        }
        lead = nil
        guard correction > Self.toleranceMilliseconds || (!hasServed && correction < -Self.toleranceMilliseconds) else {
            return .none
        }
        setting.origin += correction
        if !hasServed { holdAtCheckpoint() }
        setting.pausedMilliseconds += UInt64(clamping: correction)
        return correction > Self.lagMilliseconds && leaseUntil > instant ? notePause(0, leaseUntil) : .publish
    }

    /// After a restart or a step back, a voter's earlier stamps no longer count.
    private func timeReached(by node: NodeID, _ stamp: ClockStamp) -> UInt64 {
        let before = samples.first { $0.node == node }?.reachedMilliseconds ?? 0
        let isPaused = (1...Self.holdMillisecondsMax).contains(Int64(before) - Int64(stamp.clusterMilliseconds))
        return isPaused ? before : stamp.clusterMilliseconds
    }

    private func isAheadOfMost(_ milliseconds: UInt64) -> Bool {
        let behind = samples.count { sample in
            guard let origin = sample.cluster else { return false }
            return milliseconds > max(time(from: origin), sample.reachedMilliseconds) + UInt64(Self.lagMilliseconds)
        }
        return 2 * behind > samples.count
    }

    /// The origin that the two rules give. There is at least one sample.
    private func target(_ voters: Voters) -> Int64 {
        let own = (samples.map(\.own) + (voters.includesSelf ? [ownOrigin] : [])).sorted()
        let served = samples.compactMap(\.cluster) + (hasServed ? [setting.origin] : [])
        // New nodes take the earliest plausible time. The voters that they have not heard yet may lower the median, and a
        // correction forwards is the cheaper one.
        let median = own[(own.count - 1) / 2]
        let latest = served.max() ?? own.first { median - $0 <= Self.holdMillisecondsMax } ?? median
        let majority = max(voters.count, own.count) / 2 + 1
        guard own.count >= majority else { return latest }
        return min(max(latest, own[own.count - majority]), own[majority - 1])
    }

    private mutating func confirm(lead milliseconds: Int64) -> Action {
        let (since, least) = (lead?.since ?? wall.instant, min(lead?.milliseconds ?? .max, milliseconds))
        guard wall.instant.milliseconds(since: since) >= Self.confirmationMilliseconds else {
            lead = (since, least)
            return .none
        }
        lead = nil
        let before = now
        setting.origin -= least
        guard least > Self.holdMillisecondsMax else {
            setting.floorMilliseconds = before.unixMilliseconds
            return .publish
        }
        setting.floorMilliseconds = 0
        lastStep = (wall.instant.advanced(byMilliseconds: 2 * Self.confirmationMilliseconds), before.unixSeconds)
        return .steppedBack(milliseconds: before.unixMilliseconds - now.unixMilliseconds)
    }

    /// Returns once, when the other nodes have had time to follow a step back, the time before that step. Until then they
    /// may have sent items that expire by the old time.
    package mutating func takeSettledStep() -> UInt32? {
        guard let step = lastStep, step.settlesAt <= wall.instant else { return nil }
        lastStep = nil
        return step.fromSeconds
    }
}
