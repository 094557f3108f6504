import ClusterCore

extension Membership {
    /// Merges one gossip entry from a member.
    mutating func learn(
        _ entry: GossipEntry,
        from sender: NodeID,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        switch entry {
        case .record(let record, let ageSeconds):
            if record.id == own.id {
                hearOfOneself(record, ageSeconds: ageSeconds, now: now, effects: &effects)
            } else if stage == .joined {
                merge(record, ageSeconds: ageSeconds, from: sender, now: now, effects: &effects)
            }
        case .suspicion(let subject, let generation, let incarnation, let accuser):
            if subject == own.id {
                guard generation == own.generation else { return }
                var record = own
                record.incarnation = incarnation
                record.liveness = .suspect
                hearOfOneself(record, ageSeconds: 0, now: now, effects: &effects)
                return
            }
            guard stage == .joined, accuser != own.id, let index = table.index(of: subject) else { return }
            var record = table.peers[index].record
            guard record.generation == generation, record.incarnation == incarnation else { return }
            if record.liveness == .alive {
                record.liveness = .suspect
                apply(record, at: index, by: accuser, now: now, effects: &effects)
            }
            if table.edit(index, { $0.suspicion?.add(accuser) }) == true {
                forward(subject, accuser: accuser, now: now)
                if table.peers[index].suspicion?.isFull == true { statistics.suspicionsConfirmed &+= 1 }
                // Probe the suspect at once, to confirm or refute the suspicion. In a large cluster only a random
                // sample of the members does so, three times as many as are needed.
                let wanted = 3 * (configuration.suspicionConfirmations + 1)
                if Int.random(in: 0..<aliveCount, using: &random) < wanted {
                    startProbe(of: subject, now: now, effects: &effects)
                }
            }
        }
    }

    /// Merges a record of another member into the table.
    mutating func merge(
        _ record: MemberRecord,
        ageSeconds: UInt32 = 0,
        from sender: NodeID,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        precondition(record.id != own.id, "the own record is the owner's")
        let left = configuration.tombstoneMilliseconds / 1000
        guard let index = table.index(of: record.id) else {
            if record.isTombstone && UInt64(ageSeconds) >= left { return }
            guard table.peers.count + 1 < configuration.recordsMax else {
                statistics.recordsRefused &+= 1
                return
            }
            insert(record, ageSeconds: ageSeconds, now: now, effects: &effects)
            return
        }
        let known = table.peers[index].record
        var merged = known.merged(with: record, rules: configuration.rules)
        if merged == known { return }
        if !configuration.rules.storesEvidenceAboutDead, !known.isLiving, !merged.isLiving,
            merged.generation == known.generation
        {
            return
        }
        if merged.liveness == .down, known.liveness == .alive, merged.generation == known.generation,
            sender != record.id, !merged.isTombstone
        {
            // Others have marked down a member that this node does not suspect, as happens to a whole side after a
            // partition. It is probed with the report attached, and can refute it until the probe ends.
            if table.peers[index].pendingDown == nil {
                let deadline = now.advanced(byMilliseconds: configuration.probeEndMilliseconds)
                let pendingDown = PendingDown(record: merged, ageSeconds: ageSeconds, deadline: deadline)
                table.edit(index) { $0.pendingDown = pendingDown }
                probes.removeAll { $0.subject == record.id }
                startProbe(of: record.id, now: now, effects: &effects)
            }
            guard merged.incarnation == known.incarnation else { return }
            (merged.liveness, merged.isReplaced) = (.alive, false)
            if merged == known { return }
        }
        apply(merged, at: index, by: sender, now: now, ageSeconds: ageSeconds, effects: &effects)
        // A mere change to `suspect` already spreads as a suspicion entry.
        var told = known
        told.liveness = .suspect
        if merged != told { forward(record.id, now: now) }
        checkName(merged, now: now, effects: &effects)
    }

    private mutating func insert(
        _ record: MemberRecord,
        ageSeconds: UInt32,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        let index = table.insert(record)
        newMembers += 1
        if !record.isTombstone { joinSettle?.restart(now) }
        settle(index, ageSeconds: ageSeconds, now: now)
        hasChanged = true
        scheduleProbe(of: record.id)
        if !record.isTombstone { effects.append(.event(.joined(record))) }
        evictTombstones()
        forward(record.id, now: now)
        checkName(record, now: now, effects: &effects)
    }

    /// Replaces the known record with a merged one, and handles the transition.
    mutating func apply(
        _ record: MemberRecord,
        at index: Int,
        by sender: NodeID?,
        now: Instant,
        ageSeconds: UInt32 = 0,
        effects: inout [MembershipEffect]
    ) {
        let known = table.peers[index].record
        table.replaceRecord(at: index, with: record)
        hasChanged = true
        let isRestart = record.generation != known.generation
        if isRestart {
            newMembers += 1
            joinSettle?.restart(now)
            table.edit(index) {
                $0.outbox = nil
                $0.tried = nil
                $0.pulled = nil
                $0.isInside = false
            }
            probes.removeAll { $0.subject == record.id }
        }
        let isNewEvidence = isRestart || record.incarnation != known.incarnation
        if isNewEvidence { table.edit(index) { $0.lost = nil } }
        if isNewEvidence || record.liveness != known.liveness { table.edit(index) { $0.suspicion = nil } }
        if let pendingDown = table.peers[index].pendingDown,
            isRestart || record.incarnation > pendingDown.record.incarnation || !record.isLiving
        {
            table.edit(index) { $0.pendingDown = nil }
        }
        settle(index, ageSeconds: ageSeconds, now: now)
        if record.isTombstone {
            if !known.isTombstone || isRestart {
                effects.append(
                    .event(
                        record.lifecycle == .left
                            ? .left(record.id, name: record.name) : .forgotten(record.id, name: record.name)
                    )
                )
            }
            evictTombstones()
            return
        }
        if known.isTombstone || !known.isLiving { scheduleProbe(of: record.id) }
        if isRestart { effects.append(.event(known.isTombstone ? .joined(record) : .restarted(record))) }
        if record.liveness == .suspect, isNewEvidence || known.liveness != .suspect {
            effects.append(.event(.suspected(record.id, name: record.name, by: sender)))
        } else if record.liveness == .down, isNewEvidence || known.liveness != .down {
            effects.append(.event(.down(record.id, name: record.name)))
        } else if record.liveness == .alive, known.liveness != .alive, !isRestart {
            effects.append(.event(.refuted(record.id, name: record.name)))
            if known.liveness == .down { damping.othersReturnedAt = now }
        }
        if record.isDamped != known.isDamped, !isRestart {
            effects.append(
                .event(
                    record.isDamped
                        ? .damped(record.id, name: record.name) : .undamped(record.id, name: record.name)
                )
            )
        }
    }

    private mutating func settle(_ index: Int, ageSeconds: UInt32, now: Instant) {
        let total = configuration.tombstoneMilliseconds
        table.edit(index) { $0.settle(ageSeconds: ageSeconds, tombstoneMilliseconds: total, now: now) }
    }

    private mutating func evictTombstones() {
        while table.tombstoneCount > configuration.tombstonesMax {
            var oldest: (index: Int, expires: Instant)?
            for (index, peer) in table.peers.enumerated() {
                if let expires = peer.expires, expires < oldest?.expires ?? .distantFuture { oldest = (index, expires) }
            }
            guard let oldest else { return }
            // Drop its queued gossip too: the queue must only name members that are in the table.
            let id = table.peers[oldest.index].record.id
            gossip.removeAll { $0.id == id }
            table.remove(at: oldest.index)
        }
    }

    // MARK: Gossip about this node

    /// Handles gossip about this node: refutes an accusation, or stops the node if the record is final.
    private mutating func hearOfOneself(
        _ record: MemberRecord,
        ageSeconds: UInt32,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        if record.sawThree && !own.sawThree {
            own.sawThree = true
            hasChanged = true
        }
        if record.generation > own.generation {
            stop(.superseded, effects: &effects)
            return
        }
        if record.generation < own.generation {
            hearOfEarlierGeneration(record, now: now, effects: &effects)
            return
        }
        guard stage == .joined || record.isTombstone else { return }
        if record.liveness == .forgotten || record.lifecycle == .left {
            stop(.forgotten, effects: &effects)
            return
        }
        guard configuration.rules.refutesSuspicion else { return }
        let isAccused = record.liveness != .alive && record.incarnation >= own.incarnation
        let isAhead =
            record.incarnation > own.incarnation
            || (record.incarnation == own.incarnation && record.sequence > own.sequence)
        guard isAccused || isAhead else { return }
        let word = OwnWord(record, ageSeconds: ageSeconds)
        if let due = answerDue(now) {
            damping.collect(word, due)
        } else {
            answer(word, now: now, effects: &effects)
        }
    }

    /// Raises this node's incarnation above the one that others reported for it.
    mutating func answer(_ word: OwnWord, now: Instant, effects: inout [MembershipEffect]) {
        guard word.incarnation < .max, word.sequence < .max, own.sequence < .max else {
            stop(.superseded, effects: &effects)
            return
        }
        own.incarnation = max(own.incarnation, word.incarnation) + 1
        own.sequence = max(own.sequence, word.sequence)
        if word.liveness == .down { dampIfAway(ageSeconds: word.ageSeconds, now: now, effects: &effects) }
        hasChanged = true
        if word.liveness != .alive {
            statistics.refutations &+= 1
            worsenHealth(by: 1)
            effects.append(.event(.refutedOwn(word.liveness)))
        }
        // The member that marked this node down may itself be marked down on this side of a partition.
        tell(own.id, includingDown: word.liveness == .down, now: now)
    }

    // MARK: Names

    /// Keeps names unique among live members. A settled member wins over a joining one, then the lower id.
    private mutating func checkName(
        _ record: MemberRecord,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        // A record with this node's address is a predecessor that lost its data directory, so it is no conflict.
        guard record.name == own.name, record.isLiving, record.cluster != own.cluster else { return }
        let otherIsSettled = record.lifecycle != .joining
        let ownIsSettled = own.lifecycle != .joining
        if otherIsSettled == ownIsSettled ? record.id < own.id : otherIsSettled {
            stop(.nameTaken(own.name, by: record.id, at: record.cluster), effects: &effects)
        }
    }

    /// Admits a new node's name, or returns the member that uses it. That member is forgotten instead if it is `down`,
    /// or if the new node sends from its address and so has replaced it without its data.
    mutating func admitName(
        of newcomer: MemberRecord,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) -> MemberRecord? {
        if newcomer.name == own.name { return own }
        let holders = table.indices {
            $0.record.name == newcomer.name && $0.record.id != newcomer.id && !$0.record.isTombstone
        }.map { table.peers[$0].record }
        if let living = holders.first(where: { $0.isLiving && $0.cluster != endpoint }) { return living }
        for holder in holders {
            if let index = table.index(of: holder.id) { markForgotten(index, now: now, effects: &effects) }
        }
        return nil
    }

    mutating func markForgotten(_ index: Int, now: Instant, effects: inout [MembershipEffect]) {
        var record = table.peers[index].record
        record.liveness = .forgotten
        apply(record, at: index, by: own.id, now: now, effects: &effects)
        tell(record.id, now: now)
    }
}
