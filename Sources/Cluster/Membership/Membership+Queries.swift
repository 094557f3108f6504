package import ClusterCore

extension Membership {
    // MARK: Members

    /// All members by id, including this node and `down` members, but no tombstones.
    package var members: [MemberRecord] {
        var result = view.table.peers.compactMap { $0.record.isTombstone ? nil : $0.record }
        let own = view.own
        if !own.isTombstone { result.insert(own, at: result.firstIndex { $0.id > own.id } ?? result.endIndex) }
        return result
    }

    /// The records of members that left or were forgotten, as far as they are kept, by id.
    package var tombstones: [MemberRecord] { view.table.peers.map(\.record).filter(\.isTombstone) }

    /// The record of one member, this node and tombstones included.
    package func record(of id: NodeID) -> MemberRecord? { id == view.own.id ? view.own : view[id] }

    package var ownRecord: MemberRecord { view.own }

    /// The sum of the hashes of all members' records. It is equal on nodes that have the same records. Tombstones are not
    /// in it, since nodes drop them at slightly different times.
    package var hash: UInt64 { view.hash }

    /// The number of members that are up and not marked down, this node included.
    package var upCount: Int { view.table.upCount + (view.own.lifecycle == .up && view.own.isLiving ? 1 : 0) }

    /// The members that the ring is made of, by id: those that are up or joining, and are not damped, replaced, released,
    /// or down for longer than `waitForAbsent` allows. A joining member is left out as soon as it is down.
    ///
    /// Damping counts only while most are not damped: a cluster that was down as a whole comes back at once.
    ///
    /// - Parameter isKept: whether a settled member stays although it is down or damped.
    package func ringMembers(now: Instant, isKept: (NodeID) -> Bool = { _ in false }) -> [MemberRecord] {
        view.ringMembers(now: now, isKept: isKept)
    }

    /// When a member went down, by this node's clock; nil if it is not down.
    package func downSince(_ id: NodeID) -> Instant? { view.table[id]?.lost }

    /// For how long a member has been down, also before this node heard of it; 0 if it is not down.
    package func downMilliseconds(of id: NodeID, now: Instant) -> UInt64 {
        view.table[id]?.downMilliseconds(now: now) ?? 0
    }

    // MARK: Formation

    package var phase: MembershipPhase {
        switch view.stage {
        case .seeking: .seeking(formation.status(view: view))
        case .joined: .joined
        case .leaving, .stopped: .ended
        }
    }

    /// This is cheaper than `phase`, which describes every seed of a seeking node.
    package var isJoined: Bool { view.stage == .joined }

    /// The seeds' addresses, each with its last answer.
    package var seedContacts: [MembershipSeeking.Contact] { formation.seedContacts(view: view) }

    /// The name of the group that is this node's seed; nil with other seeds.
    package var groupName: String? { formation.groupName }

    /// Whether that name no longer lists the machine with this cluster address; see `GroupHistory`.
    package func groupOmits(_ endpoint: Endpoint, now: Instant) -> Bool {
        guard configuration.hasGroupSeed else { return false }
        let living = members.filter { $0.liveness == .alive }.map(\.cluster)
        return formation.groupHistory.omits(endpoint, living: living, now: now)
    }

    /// Whether this node may create a new cluster log: not if it was a member, or has heard from a former member.
    package var mayFound: Bool { formation.mayFound }

    /// Whether `formWithoutMajority` would succeed.
    package func mayFormWithoutMajority(now: Instant) -> Bool { formation.forcedFounders(view: view, now: now) != nil }

    /// The nodes of other clusters that were heard in the last minute, by address.
    package func strangers(now: Instant) -> [Stranger] { formation.strangers(view: view, now: now) }

    /// Whether a node that leaves or stops has finished notifying the others.
    package var hasSaidFarewell: Bool { view.stage == .stopped || (view.stage == .leaving && directUpdates.isEmpty) }

    // MARK: Failure detection

    /// Local health: 0 is healthy, and higher values lengthen probes.
    package var health: Int { detector.health }

    /// Whether so many probes went unanswered that this node is more probably the cause.
    package var isUnwell: Bool { detector.isUnwell }

    /// The least time from suspicion to `down`, in milliseconds.
    package var suspicionMilliseconds: UInt64 { view.suspicionMilliseconds }

    /// Nil unless the id is that of another living member.
    package func roundTrips(to id: NodeID) -> RoundTrips? {
        view.table[id].flatMap { $0.record.isLiving ? $0.roundTrips : nil }
    }

    /// The result so far of a check by `tryDatagrams`; empty if the check is not running.
    package func udpCheckResult(with id: NodeID, number: UInt64) -> UDPCheckResult {
        udpChecks.result(with: id, number: number)
    }

    /// The number of addresses to which gossip uses TCP, because UDP does not reach them.
    package var streamedCount: Int { transport.streamedCount }

    /// Counts since the start.
    package var statistics: MembershipStatistics {
        var statistics = counts
        formation.report(to: &statistics)
        detector.report(to: &statistics)
        directUpdates.report(to: &statistics)
        gossip.report(to: &statistics)
        antiEntropy.report(to: &statistics)
        transport.report(to: &statistics)
        return statistics
    }
}
