package import ClusterCore

// The pause of removals from the ring.
//
// A single member that goes down has probably died, so its slices are re-replicated. If many go down at once, the
// likelier cause is a switch, or this node's own link or CPU. Re-replication would then load the remaining nodes with
// work that is wasted when the others return, so the ring waits longer. Failover does not wait: in-sync replicas take
// over as usual.

/// Whether removals from the ring are paused, and until when. Removals that an operator causes (drain, forget, stop)
/// are exempt.
package struct RebalancePause: Sendable {
    /// A member of the ring that is suspect or down.
    package struct Trouble: Sendable {
        package let id: NodeID
        var name: String
        var liveness: Liveness
        var since: Instant
        /// The member no longer counts towards a pause, because rebalancing was resumed without it.
        var isReleased = false

        package init(_ record: MemberRecord, since: Instant) {
            id = record.id
            name = record.name
            liveness = record.liveness
            self.since = since
        }
    }

    /// The rebalance pause while it is on.
    package struct Engagement: Hashable, Sendable {
        package var since: Instant
        /// When the pause expires; nil until it delays a removal.
        package var until: Instant?
        /// The sorted names of the members that failed together; empty if the cause is poor local health.
        package var lost: [String]
        /// How many members the ring had.
        package var ringSize: Int
    }

    /// Why a pause ended.
    package enum End: Hashable, Sendable {
        /// Too few members are still missing to justify a pause, and local health is good.
        case recovered
        case elapsed
        /// An operator ended it.
        case released
    }

    /// The length of a pause, counted from the first removal that it delays.
    let milliseconds: UInt64
    /// Sorted by member id.
    private var troubles: [Trouble] = []
    /// After a pause has expired or was released, poor local health starts no other until it has been good again.
    private var isHealthReleased = false
    package private(set) var engagement: Engagement?

    /// Whether there is no pause, and no failure is being tracked.
    package var isIdle: Bool { engagement == nil && troubles.isEmpty && !isHealthReleased }

    package init(milliseconds: UInt64) {
        self.milliseconds = milliseconds
    }

    /// Starts or ends the pause according to the current failures.
    ///
    /// - Parameters:
    ///   - found: the ring's members that are suspect or down, by id; `since` counts for newcomers only.
    ///   - ringSize: how many members the ring has.
    ///   - isUnwell: this node trusts its own view too little to remove anybody.
    ///   - isRemovalDue: somebody would leave the ring now.
    ///   - windowMilliseconds: failures within this time count as simultaneous.
    package mutating func advance(
        found: [Trouble],
        ringSize: Int,
        isUnwell: Bool,
        isRemovalDue: Bool,
        windowMilliseconds: UInt64,
        now: Instant
    ) -> MembershipEvent? {
        note(found, now)
        if !isUnwell { isHealthReleased = false }
        let isUnwell = isUnwell && !isHealthReleased
        guard let current = engagement else {
            let together = troubles.filter {
                !$0.isReleased && now.milliseconds(since: $0.since) <= windowMilliseconds
            }
            let isMass = together.count >= 2 && 3 * together.count > ringSize
            guard milliseconds > 0, isMass || (isUnwell && isRemovalDue) else { return nil }
            let lost = isMass ? together.map(\.name).sorted() : []
            engagement = Engagement(
                since: now,
                until: isRemovalDue ? now.advanced(byMilliseconds: milliseconds) : nil,
                lost: lost,
                ringSize: ringSize
            )
            return .braked(lost: lost, ringSize: ringSize)
        }
        if let until = current.until {
            if until <= now { return end(.elapsed) }
        } else if isRemovalDue {
            engagement?.until = now.advanced(byMilliseconds: milliseconds)
        }
        // One real failure plus a quickly refuted suspicion must not keep the pause on.
        let left = troubles.count { !$0.isReleased }
        if !isUnwell, left < 2 || 3 * left <= current.ringSize {
            engagement = nil
            return .brakeEnded(.recovered)
        }
        return nil
    }

    /// Ends the pause for an operator. The members that are missing now cannot start another.
    package mutating func release() -> MembershipEvent? {
        engagement == nil ? nil : end(.released)
    }

    private mutating func end(_ end: End) -> MembershipEvent {
        engagement = nil
        isHealthReleased = true
        for index in troubles.indices { troubles[index].isReleased = true }
        return .brakeEnded(end)
    }

    private mutating func note(_ found: [Trouble], _ now: Instant) {
        var merged: [Trouble] = []
        var place = 0
        for var trouble in found {
            while place < troubles.count, troubles[place].id < trouble.id { place += 1 }
            if place < troubles.count, troubles[place].id == trouble.id {
                trouble.isReleased = troubles[place].isReleased
                if troubles[place].liveness == trouble.liveness { trouble.since = troubles[place].since }
            }
            merged.append(trouble)
        }
        troubles = merged
    }
}
