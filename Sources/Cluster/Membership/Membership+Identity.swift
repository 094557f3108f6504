import ClusterCore

// One process per node id, and one node id per address.
//
// A copy of a data directory starts with the original's id and a higher generation, as an honest restart at a new
// address does. Members admit neither while the known record is living. They probe that record and send it to the
// starter, which calls the address in it. If the original answers, the copy stops. If not, the record goes down and the
// starter is admitted.

extension Membership {
    /// Whether a hello must wait because a live member at another address has its id. If so, its sender gets that
    /// address.
    mutating func holdsBack(
        _ record: MemberRecord,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) -> Bool {
        guard configuration.clusterRules.runningNodeWins, let known = table[record.id], known.record.isLiving,
            known.record.generation < record.generation, known.record.cluster != record.cluster
        else { return false }
        startProbe(of: record.id, now: now, effects: &effects)
        let entries = [entry(for: known, now: now)]
        send(.update(sequence: 0), to: endpoint, target: record.id, entries: entries, effects: &effects)
        return true
    }

    /// Takes a record of this node's id with a lower generation, and calls its address if it may still be running.
    mutating func hearOfEarlierGeneration(_ record: MemberRecord, now: Instant, effects: inout [MembershipEffect]) {
        guard configuration.clusterRules.runningNodeWins, record.isLiving, record.cluster != own.cluster else { return }
        if stage == .seeking {
            bootstrap.noteIDInUse(at: record.cluster, now: now)
            // Members do not answer the hello until the record is down, so backing off would delay the join.
            contacts.retry(by: now.advanced(byMilliseconds: configuration.seedRetryMilliseconds))
        }
        call(record.cluster, now: now, effects: &effects)
    }

    /// Takes a datagram under this node's id: an echo, or one from another process.
    mutating func receiveFromOwnID(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .seeking || stage == .joined else { return }
        if case .hello(let hello) = datagram.message, hello.record.cluster == own.cluster {
            guard datagram.senderGeneration == own.generation else { return }
            contacts.markSelf(nonce: hello.nonce)
            evaluateFormation(now, effects: &effects)
        } else if configuration.clusterRules.runningNodeWins {
            settleClaim(datagram, from: endpoint, now: now, effects: &effects)
        } else if datagram.senderGeneration > own.generation {
            stop(.superseded, effects: &effects)
        } else if datagram.senderGeneration < own.generation {
            let entries = [GossipEntry.record(own, ageSeconds: 0)]
            send(.update(sequence: 0), to: endpoint, target: own.id, entries: entries, effects: &effects)
        }
    }

    /// Decides which of two processes keeps the id. Only hellos and pings count.
    private mutating func settleClaim(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        var other = IdentityClaim(
            isMember: datagram.message.isOfMember,
            generation: datagram.senderGeneration,
            address: endpoint
        )
        var nonce: UInt32 = 0
        // A delayed hello from this node's own previous run looks like a rival's, so the loser asks back first.
        var isConfirmed = true
        switch datagram.message {
        case .hello(let hello):
            other.address = hello.record.cluster
            nonce = hello.nonce
            isConfirmed = false
        case .helloReply(let hello):
            other.address = hello.record.cluster
            isConfirmed = contacts.isOwn(nonce: hello.nonce)
        case .ping where other.generation != own.generation: break
        default: return
        }
        guard other.address != own.cluster else { return }
        let claim = IdentityClaim(isMember: stage == .joined, generation: own.generation, address: own.cluster)
        if claim.wins(against: other) {
            let reply = makeHello(nonce: nonce, seesReceiver: false, to: endpoint, now: now)
            send(.helloReply(reply), to: endpoint, target: own.id, effects: &effects)
        } else if isConfirmed {
            stop(.clone(of: other.address), effects: &effects)
        } else {
            call(endpoint, now: now, effects: &effects)
        }
    }

    /// The members that had the address from which a new node speaks.
    func members(replacedBy newcomer: MemberRecord, at endpoint: Endpoint) -> [NodeID] {
        guard configuration.clusterRules.allowsAddressReuse else { return [] }
        if let known = table[newcomer.id]?.record, !known.isTombstone || known.generation >= newcomer.generation {
            return []
        }
        return table.indices { $0.record.cluster == endpoint && !$0.record.isTombstone }
            .map { table.peers[$0].record.id }
    }

    /// Forgets the members at whose address a new node has answered. One that has only moved returns in a higher
    /// generation.
    mutating func retireMembers(
        replacedBy newcomer: MemberRecord,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        for id in members(replacedBy: newcomer, at: endpoint) {
            if let index = table.index(of: id) { markForgotten(index, now: now, effects: &effects) }
        }
    }
}
