import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol
import Raft
import SliceTable

// The cluster log at this node: what it hears of the members, what it wants done, and what follows for the slices.

extension ControlPlane {
    /// Begins with a log. The shell has checked with `ClusterLog.checkFormat` that a stored one is readable.
    static func log(
        _ life: Life,
        _ stored: StoredLog,
        _ arrival: Arrival?,
        _ configuration: ClusterLogConfiguration,
        _ now: Instant,
        _ randomSeed: UInt64
    ) -> ClusterLog {
        do throws(MalformedBytes) {
            return try ClusterLog(
                life: life,
                stored: stored,
                arrival: arrival,
                configuration: configuration,
                now: now,
                randomSeed: randomSeed
            )
        } catch {
            preconditionFailure("the snapshot at entry \(stored.snapshot.index) of the cluster log is unreadable")
        }
    }

    /// Calls the log, and does what it wants done.
    mutating func withLog(
        _ call: inout ControlCall,
        _ body: (inout ClusterLog, Instant, inout [ClusterLogEffect]) -> Void
    ) {
        guard nextLog == nil else { return }
        var effects: [ClusterLogEffect] = []
        let wasReadable = log.unreadable == nil
        body(&log, call.now.instant, &effects)
        if wasReadable, let text = log.unreadable { call.effects.append(.log(.logUnreadable(text))) }
        followProfile(log.newestProfile, &call)
        refreshLease(&call)
        for effect in effects where nextLog == nil { carryOut(effect, &call) }
    }

    private mutating func carryOut(_ effect: ClusterLogEffect, _ call: inout ControlCall) {
        switch effect {
        case .send(let message, let node):
            guard let index = peers.lastIndex(where: { $0.life.node == node && !$0.isGone && $0.isControlConnected })
            else { return }
            var buffer = ByteBuffer()
            message.encode(into: &buffer)
            var stamp = message.stamp
            stamp?.time = clock.stamp
            call.turn.send(.log(buffer.array(), stamp: stamp?.encoded ?? []), to: PeerNumber(UInt32(index)))
        case .store(let write): call.effects.append(.storeLog(write, number: logNumber))
        case .news(let news): follow(news, &call)
        case .ended: endLife(&call)
        case .separate: separate(&call)
        case .leave(let departure): leave(departure, &call)
        case .recover: recover(&call)
        case .weigh(let other, let shared):
            sampleWrites()
            let written = writes.slices(writtenAfter: shared).reduce(0) { $0 + $1.count }
            withLog(&call) { $0.weigh(against: other, after: shared, written: written, now: $1, effects: &$2) }
        }
    }

    /// Goes on without the voters, with the slices that have a copy here or with those who come along.
    mutating func separate(_ call: inout ControlCall) {
        outcome.separations += 1
        call.effects.append(.log(.separated))
        replaceLog(log.separated(emptied: doubtfulSlices(call.now.instant), now: call.now.instant), nil, &call)
    }

    mutating func receiveLog(_ bytes: [UInt8], stamp: [UInt8], from index: Int, _ call: inout ControlCall) {
        guard var message = try? bytes.withUnsafeBytes({ try ClusterLogMessage(decoding: $0) }) else { return }
        message.stamp = stamp.withUnsafeBytes { try? LogStamp(decoding: $0) }
        let life = peers[index].life
        if let stamp = message.stamp {
            hearTime(stamp.time, from: life.node, isVoter: log.appliedVoters.contains(life.node), &call)
        }
        withLog(&call) { log, now, effects in log.receive(message, from: life, now: now, effects: &effects) }
    }

    mutating func advanceLog(_ call: inout ControlCall) {
        if log.mayAdvance(to: call.now.instant) {
            withLog(&call) { log, now, effects in log.advance(to: now, effects: &effects) }
        }
        guard nextLog == nil, proposals.nextDeadline <= call.now.instant else { return }
        let entries = proposals.due(peers[Int(Self.own.value)].life, log.table, now: call.now.instant)
        if entries.isEmpty { return }
        withLog(&call) { log, now, effects in log.propose(entries, now: now, effects: &effects) }
    }

    // MARK: - The disk

    /// A write of the log is on disk; `number` is the one that came with it.
    package mutating func logStored(number: Int, _ call: inout ControlCall) {
        guard number == logNumber else { return }
        withLog(&call) { log, now, effects in log.stored(now: now, effects: &effects) }
    }

    /// A write of the log failed: this node votes no more until it starts anew.
    package mutating func logFailed(_ call: inout ControlCall) {
        call.effects.append(.log(.logFailed))
        withLog(&call) { log, now, effects in log.storageFailed(now: now, effects: &effects) }
    }

    mutating func replaceLog(_ stored: StoredLog, _ arrival: Arrival?, _ call: inout ControlCall) {
        nextLog = (stored, arrival)
        logNumber += 1
        refreshLease(&call)
        call.effects.append(.replaceLog(stored))
    }

    /// What was to take the log's place is on disk.
    package mutating func logReplaced(_ call: inout ControlCall) {
        guard let (stored, arrival) = nextLog else { return }
        nextLog = nil
        let life = peers[Int(Self.own.value)].life
        log = Self.log(life, stored, arrival, configuration.log, call.now.instant, random.next())
        proposals = ProposalBook(configuration.log)
        log.mayBranch = !isSafe
        followProfile(log.newestProfile, &call)
        refreshLogMembers(&call)
        followAll(&call)
    }

    // MARK: - Lives

    /// The others gave this node up. It begins again, and what it has is a base for learning.
    private mutating func endLife(_ call: inout ControlCall) {
        guard !lifecycle.isStopping else { return }
        outcome.livesEnded += 1
        call.effects.append(.log(.lifeEnded))
        call.effects.append(.beginLife)
    }

    /// This node serves nothing any more, by its own word: nobody has to wait for its lease.
    mutating func endOwnLife(_ call: inout ControlCall) {
        let life = peers[Int(Self.own.value)].life
        withLog(&call) { log, now, effects in
            log.propose([.end(life, isOver: true, heirs: [])], now: now, effects: &effects)
            log.handOverLead(now: now, effects: &effects)
        }
    }

    /// This node has another generation from now on, which is on disk.
    package mutating func begin(generation: UInt64, _ call: inout ControlCall) {
        let old = peers[Int(Self.own.value)].life
        let life = Life(node: old.node, generation: generation)
        numbers[old] = nil
        numbers[life] = Self.own
        peers[Int(Self.own.value)].life = life
        shards.withEach { $0.begin(life) }
        isWishOutdated = true
        withLog(&call) { log, now, _ in log.beginNextLife(generation: generation, now: now) }
        // Others may have heard of the life before, and given it slices.
        followAll(&call)
        withMembership(&call) { $0.beginNextLife(generation: generation, now: $1, effects: &$2) }
        refreshMembers(&call)
    }

    // MARK: - What follows

    mutating func refreshLease(_ call: inout ControlCall) {
        let wasValid = leaseUntil > call.now.instant
        let isServing = lifecycle.mayServe
        var until = isServing && nextLog == nil ? log.leaseUntil : Instant(nanoseconds: 0)
        if !configuration.replication.rules.needsLease, wasValid || until > call.now.instant {
            until = .distantFuture
        }
        // Whoever asks whether an answer was given under a lease must see that there was one.
        if until <= call.now.instant { until = min(leaseUntil, call.now.instant) }
        guard until != leaseUntil else { return }
        // A lease that ended and comes back is told apart from one that was prolonged.
        let isValid = until > call.now.instant
        leaseUntil = until
        call.effects.append(.lease(until: until))
        if isValid, !wasValid { call.effects.append(.log(.leaseGained)) }
        if !isValid, wasValid, isServing {
            outcome.leasesLost += 1
            call.effects.append(.log(.leaseLost))
        }
    }

    private mutating func followAll(_ call: inout ControlCall) {
        var news = TableNews()
        news.concernsAll = true
        follow(news, &call)
    }

    /// Rows of the table are others now: the shards follow.
    private mutating func follow(_ news: TableNews, _ call: inout ControlCall) {
        hasten(call.now.instant)
        sampleWrites()
        writes.advance(to: log.appliedIndex)
        // An entry that gives slices to a life has it take part.
        for index in peers.indices where index > 1 { tellShards(of: index, &call) }
        call.turn.context.leaseUntil = leaseUntil
        let slices = news.concernsAll ? Array(0..<Slice.count) : Set(news.slices).sorted()
        /// Holders of slices of which this node had a copy.
        var left: Set<NodeSlot> = []
        var place = 0
        while place < slices.count {
            let index = shards.index(of: slices[place])
            let shard = shards.lock(index)
            shard.pointee.noteApplied(log.appliedIndex)
            while place < slices.count, shards.index(of: slices[place]) == index {
                let slice = slices[place]
                let view = log.view(of: slice)
                if shard.pointee.isLeaving(slice, view), let holder = view.row.holder { left.insert(holder) }
                shard.pointee.apply(view, to: slice, &call.turn)
                proposals.note(shard.pointee.proposal(of: slice), of: slice, now: call.now.instant)
                epochs[slice] = view.row.epoch
                holders[slice] = view.row.copies.isEmpty ? .none : number(in: view.row.holder)
                place += 1
            }
            shards.unlock(index)
        }
        // They need not wait until this node's leave to answer reads has run out.
        for holder in left.sorted() { tellApplied(to: holder, &call.turn) }
        isTopologyDirty = true
    }

    /// The number of the present life in a slot of the table. The log may tell of it before gossip does.
    private mutating func number(in slot: NodeSlot?) -> PeerNumber {
        guard let life = slot.map(log.table.life(in:)) else { return .none }
        // This node's next life has the same number.
        return life.node == peers[Int(Self.own.value)].life.node ? numbers[life] ?? .none : number(for: life)
    }

    /// Slices of which this node's copy may lack writes that clients have seen.
    private func doubtfulSlices(_ now: Instant) -> [Range<Int>] {
        var result: [Range<Int>] = []
        shards.withEach { shard in shard.doubtful(now) { result.add($0) } }
        return result
    }

    // MARK: - Members

    /// Whether all vote who should.
    package var hasAllVoters: Bool { log.hasItsVoters }

    /// Tells the log who the members are, and who should have each slice. It may take the lease back at once.
    mutating func refreshLogMembers(_ call: inout ControlCall) {
        guard case .joined = membership.phase else { return }
        let now = call.now.instant
        let members = membership.members.map { record in
            let number = numbers[Life(node: record.id, generation: record.generation)]
            let downSince = number.flatMap { peers[Int($0.value)].downSince }
            let isStopping =
                number.map { $0 == Self.own ? lifecycle.isStopping : peers[Int($0.value)].isStopping } ?? false
            return LogMember(
                life: Life(node: record.id, generation: record.generation),
                zone: record.zone,
                isSettled: record.lifecycle == .up,
                isDown: record.liveness == .down,
                isGone: isStopping || record.lifecycle == .draining
                    || downSince.map { now.milliseconds(since: $0) >= configuration.changeable.fillDelayMilliseconds }
                        ?? false
            )
        }
        log.mayBranch = !isSafe
        if isWishOutdated {
            isWishOutdated = false
            wish = ring.wish { peers[Int($0.value)].life }
        }
        guard members != log.members || wish != log.wish else { return }
        log.update(members: members, wish: wish, now: now)
        refreshLease(&call)
    }
}
