import Accounts
import CacheNode
package import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import SliceTable

// Connects `ApplicationTracker` and `ConfirmationRound` with the log, the members and the shell.

/// The applications as this node knows them.
package struct ApplicationView: Sendable {
    package var list: ApplicationList
    /// The names whose last change is not complete.
    package var pending: [String]
    /// The changes of credentials at this node that are not complete.
    package var unconfirmed: ApplicationList
    /// The cluster's `store.reserve`.
    package var reserved: Reservations
}

extension ClusterState {
    /// The cluster's `sessions.prefixes`, and the sessions of its applications.
    var sessions: SessionPrefixes { profiles.settings.sessions.adding(applications.sessions) }

    /// The cluster's cache-aside settings, and the prefixes of its applications.
    var cacheAside: CacheAsideSettings {
        profiles.settings.cacheAside.adding(applications.cacheAside, own: configuration.changeable.cacheAside)
    }

    /// Whether the node must not accept clients yet, because it may have missed a removal. The log records a new generation after
    /// all removals that have not waited for it.
    var awaitsApplications: Bool {
        let hasAny = !applications.list.isEmpty || configuration.changeable.access.isFromInit
        return hasAny && log.table.slot(of: peers.own.nodeGeneration) == nil
    }

    package var applicationView: ApplicationView {
        let (list, unrecorded) = (applications.list, applications.unrecorded)
        let pending = list.records.filter { $0.needsFlush || unrecorded[$0.name] != nil || !applications.isApplied }
        return ApplicationView(
            list: list,
            pending: pending.map(\.name),
            unconfirmed: applications.unconfirmed,
            reserved: profiles.settings.reservations
        )
    }

    /// Returns the record after the change. Unless it is a dry run, the change goes to the log with the next tick.
    mutating func change(
        _ change: ApplicationChange,
        isDryRun: Bool,
        now: Now
    ) throws(AdminRefusal) -> ApplicationRecord {
        try requireQuorum(now)
        if change.cacheAside?.isEmpty == false, log.table.version < .seventh {
            throw .application("--cache-aside needs cluster version 7: run 'henge upgrade finalize' first")
        }
        let (list, reserved) = (applications.list, profiles.settings.reservations)
        let record = try change.record(
            in: list,
            reservations: reserved,
            unixMilliseconds: list.stamp(now.unixMilliseconds)
        )
        if !isDryRun { applications.merge(ApplicationList([record])) }
        return record
    }

    /// Returns the records that make the change.
    mutating func change(_ change: CredentialChange, now: Now) throws(AdminRefusal) -> ApplicationList {
        try requireQuorum(now)
        let (list, local) = (applications.list, configuration.changeable.access)
        guard list.hasBegun || (log.table.version >= .seventh && !local.isFromInit) else {
            throw .application(
                """
                the cluster keeps credentials once all members are up and 'henge upgrade finalize' has run; until then, \
                revoke by editing the file of each node and gateway, with --tokens-file, --users-file or --gateways-file
                """
            )
        }
        let records = try change.records(in: list, beside: local, unixMilliseconds: now.unixMilliseconds)
        if !list.hasBegun { applications.merge(ApplicationList(began: list.stamp(now.unixMilliseconds))) }
        applications.merge(records)
        applications.unconfirmed.merge(records)
        return records
    }

    private func requireQuorum(_ now: Now) throws(AdminRefusal) {
        guard leaseUntil <= now.instant else { return }
        throw .application("this node has no quorum, so nothing was changed: run 'henge status'")
    }

    /// Returns whether the list has changed. Call it before a lease is published.
    mutating func followApplications(_ call: inout ControlCall) -> Bool {
        let (logged, local) = (log.table.applications, configuration.changeable.access)
        return applications.follow(logged: logged, local: local, &call)
    }

    /// What finalization would revoke, because only some members admit it; nil while a member's offer is missing.
    var droppedCredentials: [String]? {
        guard applications.offers.own != nil else { return [] }
        return applications.offers.all(self).map { applications.list.importing($0, unixMilliseconds: 0).dropped }
    }

    /// Begins the list of a new cluster with its bundle's, and that of an upgraded one with what all members admit.
    ///
    /// A node with a lease has the list of the log and those of the members that it reaches, so it knows whether one has begun.
    mutating func beginApplications(_ call: inout ControlCall) {
        if configuration.newestVersion >= .seventh { applications.offers.send(to: peers, &call.turn) }
        let (list, now) = (applications.list, call.now)
        guard !list.hasBegun, leaseUntil > now.instant, log.table.version >= .seventh else { return }
        if var first = configuration.changeable.access.bundle {
            first.merge(ApplicationList(began: first.stamp(now.unixMilliseconds)))
            applications.merge(first)
        } else if let offers = applications.offers.all(self) {
            applications.merge(list.importing(offers, unixMilliseconds: now.unixMilliseconds).list)
        }
    }

    /// Sends a member the whole list, so that it is current even while the member cannot follow the log.
    mutating func sendApplications(to peer: PeerNumber, _ turn: inout Turn) {
        applications.offers.told.remove(peer)
        guard !applications.list.isEmpty else { return }
        turn.send(.applications(applications.list, wantsConfirmation: false), to: peer)
    }

    /// A member that wants a confirmation repeats its message until it has one.
    mutating func receive(_ list: ApplicationList, wantsConfirmation: Bool, from peer: PeerNumber, _ turn: inout Turn) {
        applications.merge(list)
        if wantsConfirmation, applications.isApplied, applications.list.hasBegun || list.credentials.isEmpty {
            turn.send(.applicationsConfirmed(digest: list.digest), to: peer)
        }
    }

    /// Advances the changes that are not complete, and returns the entry to propose now.
    mutating func advanceApplications(_ call: inout ControlCall) -> TableEntry? {
        let now = call.now.instant
        guard leaseUntil > now else { return nil }
        let due = applications.list.records.first { $0.needsFlush && log.table.applications[$0.name] == $0 }
        let own = due.flatMap { flushingNode == log.id ? $0 : nil }
        var round = flusher
        let isConfirmed = advance(&round, due: ApplicationList(own.map { [$0] } ?? []), &call)
        flusher = round
        if isConfirmed, let own {
            if configuration.rules.flushesApplications {
                call.effects.append(.flushApplication(own))
            } else {
                noteFlush(of: own, isDone: true, now: now)
            }
        }
        round = applications.confirmations
        let isRecorded = applications.unrecorded.credentials.isEmpty && log.table.applications.hasBegun
        if isRecorded, advance(&round, due: applications.unconfirmed, &call) {
            applications.unconfirmed = ApplicationList()
        }
        applications.confirmations = round
        return applications.takeProposal(now: now).map(TableEntry.applications)
    }

    /// Returns whether all members have confirmed the change.
    private func advance(_ round: inout ConfirmationRound, due: ApplicationList, _ call: inout ControlCall) -> Bool {
        let mayHoldLeases = due.isEmpty ? [] : log.table.activeGenerations + log.table.unfinishedEnds
        let awaited = mayHoldLeases.filter { $0.node != log.id && configuration.rules.removalsAwaitLeaseHolders }
        let action = round.advance(due: due, awaited: awaited, isApplied: applications.isApplied, now: call.now.instant)
        guard action == .ask else { return action == .complete }
        for index in peers.others
        where !peers[index].isGone && peers[index].isControlConnected
            && !round.confirmed.contains(peers[index].nodeGeneration)
        {
            call.turn.send(.applications(due, wantsConfirmation: true), to: PeerNumber(UInt32(index)))
        }
        return false
    }

    /// The lowest of the nodes that the log and gossip take for healthy. Nodes may disagree for a moment, which repeats a flush.
    private var flushingNode: NodeID? {
        log.table.activeGenerations.map(\.node).filter { node in
            membership.record(of: node).map { $0.isLiving && !$0.isWitness } == true && !quarantinedNodes.contains(node)
        }.min()
    }

    mutating func noteFlush(of record: ApplicationRecord, isDone: Bool, now: Instant) {
        guard isDone else { return flusher.noteFailedFlush(of: record, now: now) }
        var flushed = record
        flushed.noteFlushed()
        applications.merge(ApplicationList([flushed]))
    }
}

extension ControlPlane {
    /// Begins an operator's change. It is complete when `applicationView` no longer has the name as pending.
    package mutating func change(
        _ change: ApplicationChange,
        isDryRun: Bool = false,
        now: Now
    ) throws(AdminRefusal) -> ApplicationRecord {
        tickSoon(now.instant, concernsMembers: false)
        return try cluster.change(change, isDryRun: isDryRun, now: now)
    }

    /// The change is complete when `applicationView` no longer has its records as unconfirmed.
    package mutating func change(_ change: CredentialChange, now: Now) throws(AdminRefusal) -> ApplicationList {
        tickSoon(now.instant, concernsMembers: false)
        return try cluster.change(change, now: now)
    }

    /// Answers `ControlEffect.useApplications`.
    package mutating func applicationsApplied(number: UInt64) { cluster.applications.noteApplied(number: number) }

    /// Answers `ControlEffect.flushApplication`.
    package mutating func applicationFlushed(_ record: ApplicationRecord, isDone: Bool, now: Instant) {
        cluster.noteFlush(of: record, isDone: isDone, now: now)
        tickSoon(now, concernsMembers: false)
    }

    mutating func followApplications(_ call: inout ControlCall) {
        guard cluster.followApplications(&call) else { return }
        publisher.invalidate()
        tickSoon(call.now.instant, concernsMembers: false)
    }
}
