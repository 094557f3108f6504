package import ClusterCore

// How nodes enter the member list: this node as `Formation` decides, and other nodes by a hello to this member.

extension Membership {
    // MARK: This node

    /// Takes the addresses of a seed; none if the lookup failed.
    package mutating func resolved(
        _ seed: HostAndPort,
        to addresses: [Endpoint],
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard view.isActive else { return }
        noteLateness(now)
        var output = MembershipOutput()
        formation.resolved(seed, to: addresses, view: view, now: now, output: &output)
        if view.stage == .seeking { seek(now: now, output: &output) }
        finish(&output, now: now, effects: &effects)
    }

    /// Force bootstrap: forms a cluster with the nodes that answer, however few. Returns false if this node is
    /// already part of a cluster or has found one.
    package mutating func formWithoutMajority(now: Instant, effects: inout [MembershipEffect]) -> Bool {
        guard let others = formation.forcedFounders(view: view, now: now) else { return false }
        var output = MembershipOutput()
        bootstrap(with: others, now: now, output: &output)
        finish(&output, now: now, effects: &effects)
        return true
    }

    /// Takes a call over TCP from a member of a cluster that this node does not know; nil if it gave no address.
    package mutating func noteMemberCall(from endpoint: Endpoint?, now: Instant, effects: inout [MembershipEffect]) {
        var output = MembershipOutput()
        formation.noteMemberCall(from: endpoint, view: view, now: now, output: &output)
        transmit(output, effects: &effects)
    }

    /// Handles a TCP connection that was meant for the previous node at this address. A hello identifies both sides.
    package mutating func noteMisdirectedCall(
        by caller: NodeID,
        from endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard view.stage == .joined, configuration.clusterRules.mergesNeedSeeds, !view.knows(caller) else { return }
        var output = MembershipOutput()
        formation.recheck(endpoint, view: view, now: now, output: &output)
        transmit(output, effects: &effects)
    }

    mutating func seek(now: Instant, output: inout MembershipOutput) {
        let action = formation.seek(view: view, now: now, using: &numbers, output: &output)
        perform(action, now: now, output: &output)
    }

    mutating func perform(_ action: Formation.Action?, now: Instant, output: inout MembershipOutput) {
        switch action {
        case .bootstrap(let others): bootstrap(with: others, now: now, output: &output)
        case .join(let entries, let sender): join(with: entries, from: sender, now: now, output: &output)
        case .stop(let reason): stop(reason, output: &output)
        case nil: break
        }
    }

    /// Forms a cluster, and asks the other founders to do likewise.
    private mutating func bootstrap(with others: [MemberRecord], now: Instant, output: inout MembershipOutput) {
        becomeMember(isFounder: true, now: now)
        view.restate { $0.lifecycle = .up }
        output.append(.formed)
        for record in others { merge(record, from: record.id, now: now, output: &output) }
        for record in others { output.send(.form(generation: record.generation), to: record, entries: [view.ownEntry]) }
        announce(view.own.id, now: now)
        formation.inviteWaiting(view: view, output: &output)
    }

    /// Joins the cluster with the first complete state, and announces this node to all members.
    mutating func join(with entries: [GossipEntry], from sender: NodeID, now: Instant, output: inout MembershipOutput) {
        becomeMember(isFounder: false, now: now)
        antiEntropy.awaitConvergence(now: now)
        for entry in entries where view.stage == .joined { learn(entry, from: sender, now: now, output: &output) }
        // The others know the settled members already.
        gossip.drop { [view] in view[$0]?.lifecycle == .up }
        announce(view.own.id, now: now)
        formation.inviteWaiting(view: view, output: &output)
    }

    // MARK: Other nodes

    mutating func receive(_ received: ReceivedHello, from sender: NodeID, now: Instant, output: inout MembershipOutput)
    {
        guard received.hello.record.id == sender,
            received.hello.clusterName == configuration.clusterName || !configuration.rules.checksClusterName
        else {
            counts.malformed &+= 1
            return
        }
        guard formation.screen(received, view: view, now: now, output: &output) else { return }
        if view.stage == .joined { return admit(received, now: now, output: &output) }
        let action = formation.receiveWhileSeeking(received, view: view, now: now, using: &numbers, output: &output)
        perform(action, now: now, output: &output)
    }

    /// Adds the sender of a hello to this member's list, unless its program, id, name or address prevents that.
    private mutating func admit(_ received: ReceivedHello, now: Instant, output: inout MembershipOutput) {
        let (hello, record, endpoint) = (received.hello, received.hello.record, received.endpoint)
        let admission = Admission(received: received, rules: configuration.clusterRules)
        if received.isReply, hello.joined { formation.noteMemberReply(hello) }
        if formation.isReplyToOwnHello(received) {
            // A new node has answered at these members' address. One that has only moved returns in a higher generation.
            for id in admission.replacedMembers(view: view) { markForgotten(id, now: now, output: &output) }
        }
        if received.isReply, !hello.joined { return formation.invite(endpoint, view: view, output: &output) }
        guard formation.admitsProgram(received, view: view, now: now, output: &output),
            admission.checkGeneration(view: view, output: &output)
        else { return }
        if let rival = admission.rival(view: view) {
            // The record shows the sender at which address its id is running.
            probe(record.id, now: now, output: &output)
            let entries = [view.entry(for: rival, now: now)]
            return output.send(.update(sequence: 0), to: endpoint, target: record.id, entries: entries)
        }
        if !hello.joined {
            guard let namesakes = admission.checkName(view: view, output: &output) else { return }
            for id in namesakes { markForgotten(id, now: now, output: &output) }
        }
        guard admission.replacedMembers(view: view).isEmpty else {
            // The hello may be a delayed one from an earlier user of the address. A reply shows who is there now.
            return formation.call(endpoint, view: view, now: now, output: &output)
        }
        merge(record, from: record.id, now: now, output: &output)
        guard view.stage == .joined else { return }
        if !received.isReply, hello.nonce != 0 {
            formation.reply(to: received, seesReceiver: true, view: view, output: &output)
        }
        compare(hello.hash, with: record.id, at: endpoint, now: now, output: &output)
    }
}
