import CacheNode
import CacheStore
package import ClusterCore
import ClusterLog
import HashRing
package import Membership
package import PeerProtocol
import Raft
import SliceTable

// What an operator asks of a node: drain and its way back, a stop that hands over, a word about who is gone for good or
// may leave the ring, and what is going on.

/// Who was told that removals from the ring wait no longer.
package struct BrakeRelease: Hashable, Sendable {
    /// The names of members that were told, this node's own included, sorted.
    package var told: [String] = []
    /// The names of members that live and cannot be reached from here.
    package var unreachable: [String] = []

    package init(told: [String] = []) {
        self.told = told
    }
}

/// What `status` shows of one member.
package struct MemberView: Sendable {
    package var record: MemberRecord
    package var report: NodeReport
    package var number: PeerNumber
    package var isOwn: Bool
    package var wantedPrimaries: Int
    package var wantedCopies: Int
    /// It is down since it was stopped on purpose, and the fill delay is not over.
    package var isExpectedBack = false
    /// How often writes went on without its copy.
    package var lateCount: UInt64 = 0
}

extension MemberRecord {
    /// Whether that is its name, its id, or one of its addresses.
    package func isCalled(_ text: String) -> Bool {
        [name, id.description, client.description, cluster.description, admin.description].contains(text)
    }
}

/// What `status` shows of the cluster, as this node knows it.
package struct ClusterSnapshot: Sendable {
    package var ringHash: UInt64
    /// How many members the ring has.
    package var ringSize: Int
    package var settled: Int
    package var moving: Int
    package var short: Int
    package var unavailable: Int
    package var members: [MemberView]
    /// Of all nodes, the newest last; and the last one of this node.
    package var drains: [DrainTask]
    package var ownDrain: DrainTask?
    /// Nil until the node has had a log.
    package var clusterID: UInt64?
    package var upgrade: UpgradeView
    /// The cluster's settings, and the members whose own differ.
    package var replicas: Int
    package var partition: PartitionPolicy
    package var settingsDifferences: [(name: String, replicas: Int, partition: PartitionPolicy)]
    package var isSafe: Bool
    package var hasLease: Bool
    /// The names of the members that keep the cluster log; their ids where they have none.
    package var voters: [String]
    /// Who leads them, as far as this node knows.
    package var logLeader: String?
    /// So many entries of the log has this node applied.
    package var logIndex: UInt64
    package var phase: MembershipPhase
    package var lifecycle: Lifecycle
    package var isReady: Bool
    package var notReadyBecause: [String]
    /// Whether clients may be sent here: it is ready, or lacks only holders that every other node lacks too. A balancer that
    /// took all nodes out for that would turn the loss of some keys into the loss of all.
    package var takesClients: Bool
    package var outcomes: ControlPlane.Outcomes
    /// The brake on removals from the ring, while it is on.
    package var brake: RingBrake.Engagement?
    /// In how many milliseconds it ends by itself; nil where it is off, or stops nothing so far.
    package var brakeLeftMilliseconds: UInt64?
    package var membership: MembershipStatistics
    /// Addresses of others to which gossip goes over TCP, since UDP does not pass.
    package var streamedCount: Int
    package var journal: MembershipJournal
    /// Nil where the cluster has no key.
    package var keyRing: KeyRingView?
}

/// Where a key lives.
package struct KeyPlacement: Sendable {
    package var hash: UInt64
    package var slice: Int
    package var epoch: UInt32
    /// Names; the holder is nil while there is none.
    package var holder: String?
    package var successors: [String]
    /// Copies that have every acknowledged write, the holder's own included.
    package var inSync: Int
    /// Who is to have a copy by the ring, and has none that counts.
    package var learners: [String]
}

extension ControlPlane {
    /// Where a key lives, as far as this node knows. `key` is as nodes know it (`StoredKey`).
    package func placement(of key: [UInt8]) -> KeyPlacement {
        let hash = KeyHash.hash(key)
        let slice = Slice.index(of: hash)
        let row = log.table[slice]
        let holder = holders[slice]
        let others = row.copies.compactMap { numbers[log.table.life(in: $0)] }.filter { $0 != holder }
        return KeyPlacement(
            hash: hash,
            slice: slice,
            epoch: row.epoch,
            holder: holder == .none ? nil : peers[Int(holder.value)].name,
            successors: others.map { peers[Int($0.value)].name },
            inSync: row.copies.count,
            learners: ring.owners(of: slice).filter { $0 != .none && $0 != holder && !others.contains($0) }
                .map { peers[Int($0.value)].name }
        )
    }

    func isAway(_ index: Int) -> Bool {
        if index == Int(Self.own.value) { return false }
        return peers[index].isGone || peers[index].downSince != nil || peers[index].record == nil
    }

    // MARK: - Drain

    /// Carries out an operator's order for this node.
    package mutating func carryOut(
        _ order: NodeOrder,
        by caller: String = "",
        _ call: inout ControlCall
    ) -> OrderOutcome {
        hasten(call.now.instant)
        switch order {
        case .drain: return startDrain(isForced: false, by: caller, &call)
        case .drainByForce: return startDrain(isForced: true, by: caller, &call)
        case .undrain: return cancelDrain(&call)
        case .releaseBrake:
            if let event = ring.brake.release() { note(event, &call) }
            refreshRing(&call)
            return .accepted
        }
    }

    private mutating func startDrain(isForced: Bool, by caller: String, _ call: inout ControlCall) -> OrderOutcome {
        if drains.isRunning { return .accepted }
        let members = memberViews(call.now)
        guard !lifecycle.isStopping, let own = members.first(where: \.isOwn) else {
            return .refused(.drainWhileStopping)
        }
        if let refusal = DrainPlan.refusal(of: own, among: members, replicas: replicas, isForced: isForced) {
            return .refused(refusal)
        }
        let stamp = DrainStamp(
            number: UInt32(random.next() >> 32),
            unixMilliseconds: clock.wall.unixMilliseconds,
            by: caller
        )
        let slices = census().engaged
        let task = DrainTask(node: own.record.name, stamp: stamp, total: slices, left: slices)
        drains.begin(task, bytes: own.report.bytes, now: call.now.instant)
        withMembership(&call) { $0.setLifecycle(.draining, now: $1, effects: &$2) }
        announceDrain(.drainStarted(slices: slices), &call)
        return .accepted
    }

    private mutating func cancelDrain(_ call: inout ControlCall) -> OrderOutcome {
        guard drains.isRunning, !lifecycle.isStopping else { return .refused(.notDraining) }
        drains.end(.cancelled)
        withMembership(&call) { $0.setLifecycle(.up, now: $1, effects: &$2) }
        announceDrain(.drainCancelled, &call)
        return .accepted
    }

    /// This node's drain has begun or ended. Whoever ordered that hears of it before the reply, and so knows the task.
    private mutating func announceDrain(_ event: ControlEvent, _ call: inout ControlCall) {
        call.effects.append(.log(event))
        noteDrains(&call)
        tellNews(&call.turn)
    }

    /// Keeps events of the drains that have begun or ended.
    mutating func noteDrains(_ call: inout ControlCall) {
        for task in drains.takeNews() {
            let event: MembershipEvent =
                task.state == .running
                ? .drainBegan(name: task.node, task: task.id, by: task.stamp.by)
                : .drainEnded(name: task.node, task: task.id, result: "\(task.state)")
            note(event, &call)
        }
    }

    /// A member is down or gone; so ends its drain, if it had one.
    mutating func noteEndOfDrain(of index: Int, _ call: inout ControlCall) {
        guard let record = peers[index].record, peers[index].report.drain?.state == .running else { return }
        drains.lose(
            record.name,
            hasLeft: membership.tombstones.contains { $0.id == record.id && $0.lifecycle == .left }
        )
        noteDrains(&call)
    }

    mutating func advanceDrain(_ call: inout ControlCall) {
        let left = census().engaged
        let unreachable = peers.indices.filter {
            $0 > 1 && !peers[$0].isGone && peers[$0].record?.isTombstone == false && !isReachable($0)
        }
        let names = unreachable.map { peers[$0].name }
        if let reason = drains.note(left: left, unreachable: names, now: call.now.instant) {
            call.effects.append(.log(.drainBlocked(reason)))
        }
        let isDone = left == 0 && !log.hasVoteToPassOn
        guard isDone || !configuration.replication.rules.drainsCompletely else { return }
        drains.end(.done)
        announceDrain(.drained, &call)
        carryOut(lifecycle.drainFinished(now: call.now.instant), &call)
    }

    /// Asks another node, or this one, for something. The answer comes by `takeOrderResults`, under the returned number.
    package mutating func order(
        _ order: NodeOrder,
        node name: String,
        by caller: String = "",
        _ call: inout ControlCall
    ) -> UInt64? {
        guard let index = member(called: name) else { return nil }
        let id = orders.number()
        if index == Int(Self.own.value) {
            orders.settle(id, carryOut(order, by: caller, &call))
        } else if peers[index].isControlConnected {
            orders.send(id, to: PeerNumber(UInt32(index)), now: call.now.instant)
            call.turn.send(.order(id: id, order, by: caller), to: PeerNumber(UInt32(index)))
        } else if peers[index].record?.liveness == .down {
            orders.settle(id, .refused(.memberDown(name: peers[index].name)))
        } else {
            orders.settle(id, .refused(.memberUnreachable(name: peers[index].name)))
        }
        return id
    }

    /// Asks another member's admin port for something. The answer comes by `takeAnswers`, under the returned number; nil there:
    /// the member does not answer.
    package mutating func ask(node name: String, _ target: String, _ call: inout ControlCall) -> UInt64? {
        guard let index = member(called: name) else { return nil }
        let isAskable =
            peers[index].isControlConnected
            && peers[index].record.map { $0.protocolVersion >= ControlMessage.questionsVersion } ?? false
        let peer = isAskable ? PeerNumber(UInt32(index)) : nil
        let id = questions.ask(peer, now: call.now.instant)
        if let peer { call.turn.send(.question(id: id, target: target), to: peer) }
        return id
    }

    /// Says what another member wanted to know.
    package func answer(_ id: UInt64, _ answer: PeerAnswer, to peer: PeerNumber, _ call: inout ControlCall) {
        guard Int(peer.value) < peers.count, peers[Int(peer.value)].isControlConnected else { return }
        call.turn.send(.answer(id: id, answer), to: peer)
    }

    /// What others answered since the last call.
    package mutating func takeAnswers() -> [(id: UInt64, answer: PeerAnswer?)] { questions.takeResults() }

    /// What came of orders since the last call.
    package mutating func takeOrderResults() -> [(id: UInt64, outcome: OrderOutcome)] { orders.takeResults() }

    /// The present life of the member with that name, id or address; tombstones are no members.
    private func member(called name: String) -> Int? {
        peers.indices.first { index in
            guard !peers[index].isGone, let record = peers[index].record else { return false }
            return !record.isTombstone && record.isCalled(name)
        }
    }

    /// The present lives of all members, by their numbers.
    var presentMembers: [(index: Int, record: MemberRecord)] {
        peers.indices.compactMap { index in
            guard !peers[index].isGone, let record = peers[index].record, !record.isTombstone else { return nil }
            return (index, index == Int(Self.own.value) ? membership.ownRecord : record)
        }
    }

    // MARK: - Who is gone for good

    /// The operator's word that a member which is down will not return: it is no member any more, counts towards no
    /// majority, and what only it had is lost. All members hear of it. A process that still runs in that life stops
    /// when it hears of it; a new life joins like a newcomer.
    package mutating func forget(node name: String, _ call: inout ControlCall) -> OrderOutcome {
        let outcome = outcomeOfForgetting(name, now: call.now)
        guard outcome == .accepted, let id = member(called: name).map({ peers[$0].life.node }) else { return outcome }
        return withMembership(&call) { $0.forget(id, now: $1, effects: &$2) } == .forgotten ? .accepted : .unknownNode
    }

    /// What `forget` would answer.
    package func outcomeOfForgetting(_ name: String, now: Now) -> OrderOutcome {
        guard case .joined = membership.phase else {
            return .refused(.notInCluster)
        }
        guard let index = member(called: name), let record = peers[index].record else { return .unknownNode }
        if index == Int(Self.own.value) {
            return .refused(.forgetSelf(name: record.name))
        }
        guard leaseUntil > now.instant else {
            return .refused(.forgetWithoutQuorum(ownName: membership.ownRecord.name))
        }
        return record.isLiving ? .refused(.forgetLiving(name: record.name, record.liveness)) : .accepted
    }

    /// The operator's word that the seeds which are silent will not return: this node forms a cluster with those that
    /// answer, if any. A second one, where a cluster lives that this node does not reach.
    package mutating func form(_ call: inout ControlCall) -> OrderOutcome {
        let outcome = outcomeOfForming(now: call.now)
        guard outcome == .accepted else { return outcome }
        if case .joined = membership.phase {
            forceBootstrap(&call)
        } else {
            bootstrapForcedAt = call.now.instant
            withMembership(&call) { $0.formWithoutMajority(now: $1, effects: &$2) }
        }
        return .accepted
    }

    /// What `form` would answer.
    package func outcomeOfForming(now: Now) -> OrderOutcome {
        switch membership.phase {
        case .joined:
            if let text = log.unreadable { return .refused(.logUnreadable(text)) }
            if let member = log.membersWithQuorum(now: now.instant).first {
                return .refused(.clusterReachable(member: name(of: member), ownName: membership.ownRecord.name))
            }
            let isStarting = log.appliedIndex == 0 && !log.isSurveying(now.instant)
            guard leaseUntil <= now.instant, !isStarting, nextLog == nil else {
                return .refused(.alreadyInCluster(ownName: membership.ownRecord.name))
            }
            return .accepted
        case .ended: return .refused(.bootstrapWhileStopping)
        case .seeking: break
        }
        guard membership.mayFormWithoutMajority(now: now.instant) else {
            return .refused(.clusterReachable(member: nil, ownName: membership.ownRecord.name))
        }
        return .accepted
    }

    /// The operator's word that who is gone may leave the ring: brakes are each node's own, so all are told.
    package mutating func releaseBrake(_ call: inout ControlCall) -> BrakeRelease {
        var release = BrakeRelease(told: [membership.ownRecord.name])
        _ = carryOut(.releaseBrake, &call)
        for index in peers.indices where index > 1 && !peers[index].isGone {
            guard let record = peers[index].record, record.isLiving else { continue }
            if peers[index].isControlConnected {
                call.turn.send(.order(id: orders.number(), .releaseBrake), to: PeerNumber(UInt32(index)))
                release.told.append(record.name)
            } else {
                release.unreachable.append(record.name)
            }
        }
        release.told.sort()
        release.unreachable.sort()
        return release
    }

    // MARK: - Status

    func census() -> ShardPlane.Census {
        var census = ShardPlane.Census()
        shards.withEach { $0.count(topology: topology, copiesWanted: topology.copies, into: &census) }
        return census
    }

    /// Tells the others of this node, where there is anything new.
    mutating func tellNews(_ turn: inout Turn) {
        refreshReport()
        let report = peers[Int(Self.own.value)].report
        guard report != toldReport else { return }
        toldReport = report
        for index in peers.indices where index > 1 { tellReport(to: index, &turn) }
    }

    func tellReport(to index: Int, _ turn: inout Turn) {
        guard peers[index].isControlConnected, !peers[index].isGone else { return }
        turn.send(.report(peers[Int(Self.own.value)].report), to: PeerNumber(UInt32(index)))
    }

    /// Renews what this node tells the others about itself.
    mutating func refreshReport() {
        let census = census()
        let statistics = shards.storeStatistics()
        var report = NodeReport()
        report.primaries = UInt32(census.held)
        report.copies = UInt32(census.copies)
        report.settled = UInt32(census.settled)
        report.moving = UInt32(census.moving)
        report.short = UInt32(census.short)
        report.items = UInt64(statistics.items)
        report.bytes = UInt64(statistics.bytes)
        report.hasDiskFailed = log.hasStorageFailed
        if configuration.newestVersion > .first {
            report.settings = ownSettings
            report.hold = memory.hold
            report.syncMilliseconds = UInt16(clamping: log.syncMilliseconds)
        }
        report.readsCopies = configuration.replication.reads == .nearest
        if let drain = drains.own {
            report.drainTotal = UInt32(drain.total)
            report.drainLeft = UInt32(drain.left)
            report.sentBytes = drain.movedBytes
            report.drain = drain.stamp
            report.blocked = drain.blocked
        }
        peers[Int(Self.own.value)].report = report
    }

    /// By name.
    package mutating func memberViews(_ now: Now) -> [MemberView] {
        refreshReport()
        let members = presentMembers.map { index, record in
            let number = PeerNumber(UInt32(index))
            let share = ring.share(of: number)
            return MemberView(
                record: record,
                report: peers[index].report,
                number: number,
                isOwn: number == Self.own,
                wantedPrimaries: share.primaries,
                wantedCopies: share.copies,
                isExpectedBack: !record.isLiving && expectedMilliseconds(index, now.instant) != nil,
                lateCount: peers[index].lateCount
            )
        }
        return members.sorted { $0.record.name < $1.record.name }
    }

    /// The cluster as this node knows it.
    package mutating func snapshot(now: Now) -> ClusterSnapshot {
        let members = memberViews(now)
        var totals = (settled: 0, moving: 0, short: 0)
        for member in members where member.isOwn || member.record.isLiving {
            totals.settled += Int(member.report.settled)
            totals.moving += Int(member.report.moving)
            totals.short += Int(member.report.short)
        }
        let away = peers.indices.map { isAway($0) }
        let unavailable = holders.count { away[Int($0.value)] }
        var reasons: [String] = []
        let unheld = "\(unavailable) slices have no primary"
        if case .seeking(let seeking) = membership.phase {
            reasons.append(Self.text(of: seeking))
        } else {
            switch membership.ownRecord.lifecycle {
            case .joining: reasons.append("joining: resyncing slices")
            case .draining: reasons.append("draining")
            case .left: reasons.append("left")
            case .up: break
            }
            if !hasQuorum(now: now.instant) { reasons.append("no serving lease: no quorum") }
            if unavailable > 0 { reasons.append(unheld) }
            if reasons.isEmpty, !hadCopies { reasons.append("replicas are resyncing") }
        }
        if lifecycle.isStopping { reasons.append("stopping") }
        var outcomes = outcome
        outcomes.ringChanges = ring.changes
        outcomes.ringChangesCoalesced = ring.coalesced
        return ClusterSnapshot(
            ringHash: ring.hash,
            ringSize: ring.members.count,
            settled: totals.settled,
            moving: totals.moving,
            short: totals.short,
            unavailable: unavailable,
            members: members,
            drains: drains.all,
            ownDrain: drains.own,
            clusterID: clusterID,
            upgrade: upgradeView(now: now.instant),
            replicas: replicas,
            partition: partition,
            settingsDifferences: settingsDifferences,
            isSafe: isSafe,
            hasLease: leaseUntil > now.instant,
            voters: log.appliedVoters.all.map { name(of: $0) }.sorted(),
            logLeader: log.leader.map { name(of: $0) },
            logIndex: log.appliedIndex,
            phase: membership.phase,
            lifecycle: membership.ownRecord.lifecycle,
            isReady: reasons.isEmpty,
            notReadyBecause: reasons,
            takesClients: reasons.isEmpty || (hadCopies && reasons == [unheld]),
            outcomes: outcomes,
            brake: ring.brake.engagement,
            brakeLeftMilliseconds: ring.brake.engagement?.until?.milliseconds(since: now.instant),
            membership: membership.statistics,
            streamedCount: membership.streamedCount,
            journal: journal,
            keyRing: keyRingView()
        )
    }

    func name(of id: NodeID) -> String { membership.record(of: id)?.name ?? id.description }

    /// Which seeds a node waits for, in words.
    static func text(of seeking: MembershipSeeking) -> String {
        if let delay = seeking.delay { return delay.description }
        var unresolved: [String] = []
        var silent: [String] = []
        var foreign: [String] = []
        for contact in seeking.contacts {
            switch contact.answer {
            case .unresolved: unresolved.append(contact.label)
            case .silent: silent.append(contact.label)
            case .foreign(let name): foreign.append("\(contact.label) belongs to cluster \(name)")
            case .itself, .seeking, .joined: break
            }
        }
        // Who is not in the list can only join.
        var text =
            seeking.majority > 0
            ? "waiting for seeds: \(seeking.agreeing) of the \(seeking.majority) needed to bootstrap agree"
            : "waiting for seeds: none is part of this cluster"
        for line in foreign { text += "; " + line }
        if !unresolved.isEmpty { text += "; cannot resolve " + unresolved.joined(separator: ", ") }
        if !silent.isEmpty { text += "; no answer from " + silent.joined(separator: ", ") }
        return text
    }
}
