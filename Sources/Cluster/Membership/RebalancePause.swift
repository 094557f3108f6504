package import ClusterCore

// The pause of removals from the ring.
//
// A single member that goes down has probably died, so its slices are re-replicated. If many go down at once, the
// likelier cause is a switch, or this node's own link or CPU. Re-replication would then load the remaining nodes with
// work that is wasted when the others return, so the ring waits longer. Failover does not wait: in-sync replicas take
// over as usual.

/// Whether removals from the ring wait, and until when. An operator's own word (drain, forget, a stop) is no removal
/// that waits.
package struct RebalancePause: Sendable {
    /// A member of the ring that is suspect or down.
    package struct Trouble: Sendable {
        package let id: NodeID
        var name: String
        var liveness: Liveness
        var since: Instant
        /// It holds nobody up any more: rebalancing was resumed without it.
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
        /// When it ends by itself; nil while there is no removal that it stops.
        package var until: Instant?
        /// The names of those who went together, sorted; none where this node doubts itself.
        package var lost: [String]
        /// How many members the ring had.
        package var ringSize: Int
    }

    /// Why it went off.
    package enum End: Hashable, Sendable {
        /// So few are gone now that nobody would pause for them, and this node is well.
        case recovered
        case elapsed
        /// At an operator's word.
        case released
    }

    /// How long it stops removals, from the first that it stops.
    let milliseconds: UInt64
    /// By id.
    private var troubles: [Trouble] = []
    /// An end of the rebalance pause over bad health holds until health is good.
    private var isHealthReleased = false
    package private(set) var engagement: Engagement?

    /// Whether it is off, and all that it knows is that all is well.
    package var isIdle: Bool { engagement == nil && troubles.isEmpty && !isHealthReleased }

    package init(milliseconds: UInt64) {
        self.milliseconds = milliseconds
    }

    /// What is seen now.
    ///
    /// - Parameters:
    ///   - found: the ring's members that are suspect or down, by id; `since` counts for newcomers only.
    ///   - ringSize: how many members the ring has.
    ///   - isUnwell: this node trusts its own view too little to remove anybody.
    ///   - isRemovalDue: somebody would leave the ring now.
    ///   - windowMilliseconds: who goes within so long goes together.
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
        // A suspicion that is refuted at once, beside one member that died, is no reason to keep that one.
        let left = troubles.count { !$0.isReleased }
        if !isUnwell, left < 2 || 3 * left <= current.ringSize {
            engagement = nil
            return .brakeEnded(.recovered)
        }
        return nil
    }

    /// The operator's word: who is gone now holds nobody up.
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
