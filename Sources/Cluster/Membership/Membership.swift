// Cluster membership and failure detection.
//
// Without a coordinator, all nodes must agree on the members and detect a failure within seconds, and a sick node must
// not cause false positives. All-to-all heartbeats have quadratic cost, and one observer's missed heartbeat would mark
// down a node that all others hear.
//
// The protocol is SWIM (Das, Gupta, Motivala, 2002): each node probes one other per interval, round-robin in its own
// order. A member that does not answer is probed through others. If that fails it is *suspected*, and may refute that
// with a higher incarnation before it is marked down. From Lifeguard (Dadgar, Phillips, Currey, 2017): a suspicion
// leads to `down` quickly only with independent confirmations, and a node with poor local health probes more slowly. A
// node also measures its own pauses, and ignores timeouts that expired during them.
//
// What is known of a member is a record, and records merge (`MemberRecord.merged(with:)`): the owner's statement and
// the liveness that others report apart, each by maximum. So the order in which news arrives does not matter, and nodes
// whose hashes over all records are equal know the same. Every ping and ack carries that hash; a difference leads to a pull
// at once, both ways. In a small cluster the origin of an update tells it to all directly, until acknowledged; in a
// large one it travels by gossip. Pulls repair whatever either way loses; in a large cluster they carry the hash by 128
// parts of the id space (`MemberTable.bucketSums`), and only the parts that differ come back.
//
// Calls scan all members only after large changes: the table keeps aggregates (`MemberTable.pending`, `firstExpiry`,
// `aliveCount`), and gossip targets are sampled at random. A datagram costs the same with 10 members as with 1,000.
//
// `Membership` routes each event to the parts that own the state, and carries out what they return:
//
//     MemberView       the records and their timers; the other parts only read it
//     Formation        seeds, hellos, the bootstrap and the first state
//     Admission        checks of the nodes that ask to join
//     FailureDetector  probes and local health
//     UDPChecks        on-demand checks of UDP
//     DirectUpdates    acknowledged updates to all members
//     GossipQueue      updates in a large cluster
//     AntiEntropy      hashes and pulls
//     FlapDamping      this node's wait before it reenters the ring
//     GossipTransport  encoding, and the choice of UDP or TCP
//
// This is a value: datagrams, connections and time come in by calls, and work for the shell goes out as effects. Call
// `advance` when `nextDeadline` has come, and read `nextDeadline` again after every call. After waking late, pass in
// the waiting datagrams before `advance`.

package import ClusterCore

package struct Membership: Sendable {
    let configuration: MembershipConfiguration
    var view: MemberView
    var numbers: NumberSource
    var formation: Formation
    var detector: FailureDetector
    var directUpdates: DirectUpdates
    var gossip: GossipQueue
    var antiEntropy: AntiEntropy
    var damping: FlapDamping
    private(set) var udpChecks = UDPChecks()
    private(set) var transport: GossipTransport
    /// The counters that belong to no part.
    var counts = MembershipStatistics()
    /// The longest that a deadline had to wait since the last `advance`.
    private(set) var lateMilliseconds: UInt64 = 0

    /// - Parameters:
    ///   - own: the node's record, `joining` and `alive`; its generation must be on disk.
    ///   - seeds: where to look for the cluster. With none, and nothing remembered, the node forms one of its own.
    ///   - remembered: cluster endpoints of the members that an earlier start knew.
    package init(
        configuration: MembershipConfiguration,
        own: MemberRecord,
        seeds: [HostAndPort],
        remembered: [Endpoint] = [],
        now: Instant,
        randomSeed: UInt64
    ) {
        precondition(own.lifecycle == .joining && own.liveness == .alive, "a node starts joining and alive")
        precondition(!own.cluster.address.isUnspecified, "a node advertises an address at which others reach it")
        self.configuration = configuration
        view = MemberView(configuration, own: own)
        numbers = NumberSource(seed: randomSeed)
        let contacts = SeedContacts(
            seeds: seeds,
            remembered: remembered,
            own: own.cluster,
            limit: configuration.hasGroupSeed ? SeedContacts.groupMachinesMax : configuration.contactsMax,
            isGroup: configuration.hasGroupSeed,
            firstNonce: numbers.firstNonce,
            now: now
        )
        formation = Formation(configuration, contacts: contacts, now: now)
        detector = FailureDetector(configuration, now: now)
        directUpdates = DirectUpdates(configuration)
        gossip = GossipQueue(configuration, now: now)
        antiEntropy = AntiEntropy(configuration, now: now)
        damping = FlapDamping(configuration)
        transport = GossipTransport(configuration)
    }

    /// When `advance` has something to do.
    package var nextDeadline: Instant {
        switch view.stage {
        case .stopped: .distantFuture
        case .leaving: directUpdates.nextDeadline
        case .seeking: formation.nextDeadline(isSeeking: true)
        case .joined:
            min(
                min(view.nextDeadline, formation.nextDeadline(isSeeking: false), detector.nextDeadline),
                min(directUpdates.nextDeadline, gossip.nextDeadline, antiEntropy.nextDeadline),
                damping.nextDeadline
            )
        }
    }

    // MARK: Datagrams

    /// Takes a datagram. One that does not decode, or is for another cluster or node, is counted and dropped.
    ///
    /// - Parameters:
    ///   - isStreamed: it came over TCP.
    ///   - ageNanoseconds: how long it waited in the socket; 0 if that is unknown. It shows whether a reply arrived in
    ///     time, and whether this node is slow.
    package mutating func receive(
        _ bytes: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        isStreamed: Bool = false,
        ageNanoseconds: UInt64 = 0,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard view.stage != .stopped else { return }
        noteLateness(now)
        counts.datagramsReceived &+= 1
        guard let datagram = decode(bytes) else { return }
        let time = Instant(nanoseconds: now.nanoseconds - min(ageNanoseconds, now.nanoseconds))
        let arrival = Arrival(endpoint: endpoint, isStreamed: isStreamed, time: time)
        var output = MembershipOutput()
        if datagram.clusterTag != transport.clusterTag, configuration.rules.checksClusterName {
            counts.foreignCluster &+= 1
            formation.receiveForeign(datagram, from: endpoint, view: view, output: &output)
        } else if let target = datagram.target, target != view.own.id {
            counts.wrongTarget &+= 1
            // A member probes the node that had this address before.
            if formation.listensForMembers, case .ping = datagram.message, datagram.message.isOfMember {
                formation.noteMemberCall(from: endpoint, view: view, now: now, output: &output)
            }
        } else {
            detector.noteInboxAge(ageNanoseconds, view: view, now: now)
            noteTransport(of: datagram, arrival, now: now, output: &output)
            receive(datagram, arrival, now: now, output: &output)
            commit(now: now, output: &output)
        }
        transmit(output, cause: arrival, effects: &effects)
    }

    /// Skips the records that the table already has, and counts malformed input.
    mutating func decode(_ bytes: UnsafeRawBufferPointer) -> GossipDatagram? {
        let datagram = try? GossipDatagram(decoding: bytes, leavingOut: { view.table.holds($0, hash: $1) })
        if datagram == nil { counts.malformed &+= 1 }
        return datagram
    }

    /// Updates whether UDP is blocked for an address, from the transport that delivered a datagram.
    private mutating func noteTransport(
        of datagram: GossipDatagram,
        _ arrival: Arrival,
        now: Instant,
        output: inout MembershipOutput
    ) {
        let (sender, endpoint) = (datagram.sender, arrival.endpoint)
        if arrival.isStreamed {
            let isTimelyReply =
                switch datagram.message {
                case .ack(let probe): detector.awaitsAck(probe.sequence, from: sender)
                case .helloReply: true
                default: false
                }
            guard transport.noteStream(from: endpoint, isTimelyReply: isTimelyReply, now: now) else { return }
            output.log(.datagramsBlocked(name: view[sender]?.name, at: endpoint))
        } else {
            udpChecks.noteDatagram(datagram.message, from: sender, now: now)
            guard transport.noteDatagram(datagram.message, from: endpoint) else { return }
            output.log(.datagramsPass(name: view[sender]?.name, at: endpoint))
        }
    }

    private mutating func receive(
        _ datagram: GossipDatagram,
        _ arrival: Arrival,
        now: Instant,
        output: inout MembershipOutput
    ) {
        let sender = datagram.sender
        if sender == view.own.id {
            let action = formation.receiveFromOwnID(
                datagram,
                from: arrival.endpoint,
                view: view,
                now: now,
                output: &output
            )
            return perform(action, now: now, output: &output)
        }
        if view.stage == .leaving {
            if case .updated(let sequence, _) = datagram.message {
                directUpdates.receiveAcknowledgement(sequence, from: sender)
            }
            return
        }
        if datagram.message.isOfMember { antiEntropy.noteStateHolder(sender, view: view) }
        if let notice = view.takeNotice(for: sender, generation: datagram.senderGeneration, now: now) {
            output.send(.update(sequence: 0), to: arrival.endpoint, target: sender, entries: [notice])
        }
        for entry in datagram.entries where view.isActive { learn(entry, from: sender, now: now, output: &output) }
        if view.isActive { dispatch(datagram, arrival, now: now, output: &output) }
    }

    /// Passes a message to the part that handles it. Its entries are already merged.
    private mutating func dispatch(
        _ datagram: GossipDatagram,
        _ arrival: Arrival,
        now: Instant,
        output: inout MembershipOutput
    ) {
        let (sender, endpoint) = (datagram.sender, arrival.endpoint)
        switch datagram.message {
        case .ping(let probe):
            output.send(
                .ack(GossipProbe(sequence: probe.sequence, hash: view.gossipedHash)),
                to: endpoint,
                target: sender
            )
            compare(probe.hash, with: sender, at: endpoint, now: now, output: &output)
        case .ack(let probe):
            if let nanoseconds = detector.receiveAck(probe.sequence, from: sender, arrival: arrival, output: &output) {
                view.noteRoundTrip(to: sender, nanoseconds: nanoseconds)
            }
            compare(probe.hash, with: sender, at: endpoint, now: now, output: &output)
        case .pingRequest(let sequence, let subject):
            detector.relay(
                sequence,
                to: subject,
                for: sender,
                at: endpoint,
                view: view,
                now: now,
                using: &numbers,
                output: &output
            )
        case .indirectAck(let sequence): detector.receiveIndirectAck(sequence, from: sender, arrival: arrival)
        case .nack(let sequence): detector.receiveNack(sequence, from: sender)
        case .update(let sequence):
            guard view.stage == .joined, sequence != 0 else { return }
            output.send(.updated(sequence: sequence, hash: view.hash), to: endpoint, target: sender)
        case .updated(let sequence, let hash):
            directUpdates.receiveAcknowledgement(sequence, from: sender)
            compare(hash, with: sender, at: endpoint, now: now, output: &output)
        case .pull(let nonce, let hash, let sums):
            guard view.stage == .joined else { return }
            let isAnswered = antiEntropy.answerPull(
                nonce: nonce,
                theirs: (hash, sums),
                from: sender,
                at: endpoint,
                view: view,
                now: now,
                using: &numbers,
                output: &output
            )
            if isAnswered { compare(hash, with: sender, at: endpoint, now: now, output: &output) }
        case .state(_, _, let parts, _):
            if view.stage == .seeking {
                let action = formation.receiveState(
                    datagram,
                    from: endpoint,
                    now: now,
                    using: &numbers,
                    output: &output
                )
                perform(action, now: now, output: &output)
            } else if parts == 0, let record = view[sender] {
                // The state is too large for datagrams.
                output.append(.pull(from: record.cluster))
            }
        case .hello(let hello), .helloReply(let hello):
            let isReply = datagram.message.isAnswer
            let received = ReceivedHello(
                hello: hello,
                isReply: isReply,
                endpoint: endpoint,
                isStreamed: arrival.isStreamed
            )
            receive(received, from: sender, now: now, output: &output)
        case .form(let generation):
            let action = formation.receiveForm(generation: generation, from: sender, view: view, now: now)
            perform(action, now: now, output: &output)
        case .refuse(let refusal):
            perform(formation.receiveRefusal(refusal, from: endpoint, view: view), now: now, output: &output)
        case .exchangeRequest, .exchangeReply: counts.malformed &+= 1
        }
    }

    mutating func compare(
        _ hash: UInt64,
        with id: NodeID,
        at endpoint: Endpoint,
        now: Instant,
        output: inout MembershipOutput
    ) {
        guard antiEntropy.compare(hash, with: id, at: endpoint, view: view, now: now, output: &output) else { return }
        gossip.noteAgreement(now: now)
    }

    // MARK: Time

    /// Does the work that is due. If it is late by over a quarter of the probe interval, it first discounts the
    /// timeouts that expired during the pause.
    package mutating func advance(to now: Instant, effects: inout [MembershipEffect]) {
        guard view.stage != .stopped else { return }
        noteLateness(now)
        var output = MembershipOutput()
        if view.stage == .joined {
            if lateMilliseconds > configuration.probeIntervalMilliseconds / 4 {
                recoverFromPause(now: now, output: &output)
            }
            for id in detector.expire(view: view, now: now, output: &output) { suspect(id, now: now, output: &output) }
            if let down = detector.startDueProbes(view: view, now: now, using: &numbers, output: &output) {
                view.noteTried(down, now: now)
            }
            expireTimers(now: now, output: &output)
            formation.callLostSeeds(view: view, now: now, using: &numbers, output: &output)
            advanceDamping(to: now, output: &output)
            gossip.advance(to: now, view: view, using: &numbers, output: &output)
            if let id = antiEntropy.advance(to: now, view: view, using: &numbers, output: &output) {
                probe(id, now: now, output: &output)
            }
        } else if view.stage == .seeking {
            seek(now: now, output: &output)
        }
        lateMilliseconds = 0
        finish(&output, now: now, effects: &effects)
        precondition(nextDeadline > now, "advance leaves no work behind")
    }

    mutating func noteLateness(_ now: Instant) {
        guard configuration.rules.noticesOwnPauses else { return }
        lateMilliseconds = max(lateMilliseconds, now.nanoseconds(since: nextDeadline) / 1_000_000)
    }

    /// Handles a pause of this process. Timeouts that expired during it are no evidence against other members.
    private mutating func recoverFromPause(now: Instant, output: inout MembershipOutput) {
        counts.stalls &+= 1
        output.log(.stalled(milliseconds: lateMilliseconds))
        detector.notePause(now: now)
        view.restartTimers(now: now)
        guard lateMilliseconds >= view.suspicionMilliseconds else { return }
        damping.notePause(milliseconds: lateMilliseconds, now: now)
        // The others may have marked this node down, so it asks two of them before anything else.
        for index in view.livingOthers.shuffled(using: &numbers).prefix(2) {
            antiEntropy.pull(from: view[index].id, at: view[index].cluster, view: view, output: &output)
        }
    }

    /// Moves the node into a cluster, and starts the timers of a member.
    mutating func becomeMember(isFounder: Bool, now: Instant) {
        view.join()
        detector.start(now: now, using: &numbers)
        antiEntropy.start(now: now, using: &numbers)
        formation.start(isFounder: isFounder, now: now, using: &numbers)
        lateMilliseconds = 0
    }

    mutating func stop(_ reason: MembershipStopReason, output: inout MembershipOutput) {
        guard view.stage != .stopped else { return }
        view.stop()
        output.append(.stop(reason))
    }

    // MARK: Probes on request

    mutating func probe(_ id: NodeID, isUrgent: Bool = false, now: Instant, output: inout MembershipOutput) {
        detector.probe(id, isUrgent: isUrgent, view: view, now: now, using: &numbers, output: &output)
    }

    /// Reports a broken or refused link to a member, which is then probed at once, also indirectly. This alone marks no
    /// member down.
    package mutating func reportUnreachable(_ id: NodeID, now: Instant, effects: inout [MembershipEffect]) {
        guard view.stage == .joined, view[id]?.isLiving == true else { return }
        var output = MembershipOutput()
        probe(id, isUrgent: true, now: now, output: &output)
        finish(&output, now: now, effects: &effects)
    }

    /// Reports that a member answered over a link. An open probe of it succeeds, and if it is marked down, it is
    /// notified at once.
    ///
    /// After a partition, links reconnect within a third of a second. The next regular probe may be seconds away.
    package mutating func reportReachable(_ id: NodeID, now: Instant, effects: inout [MembershipEffect]) {
        guard view.stage == .joined else { return }
        detector.cancelProbes(of: id)
        guard view[id]?.liveness == .down else { return }
        var output = MembershipOutput()
        probe(id, now: now, output: &output)
        finish(&output, now: now, effects: &effects)
    }

    /// Sends the member a ping by UDP and starts to listen; see `UDPChecks`. `number` identifies the check: another call
    /// with the same number continues it. An unknown member is ignored.
    package mutating func tryDatagrams(to id: NodeID, number: UInt64, now: Instant, effects: inout [MembershipEffect]) {
        guard view.stage == .joined, let record = view[id], !record.isTombstone,
            let sequence = udpChecks.nextPing(to: id, number: number, now: now, using: &numbers)
        else { return }
        var output = MembershipOutput()
        output.send(.ping(GossipProbe(sequence: sequence, hash: view.gossipedHash)), to: record, route: .onlyUDP)
        finish(&output, now: now, effects: &effects)
    }

    // MARK: The end of a call

    /// Ends a call that may have changed records or timers.
    mutating func finish(_ output: inout MembershipOutput, now: Instant, effects: inout [MembershipEffect]) {
        commit(now: now, output: &output)
        transmit(output, effects: &effects)
    }

    /// Sends the queued updates, and reports a changed member list.
    private mutating func commit(now: Instant, output: inout MembershipOutput) {
        if view.stage == .joined || view.stage == .leaving {
            directUpdates.flush(view: view, now: now, using: &numbers, output: &output)
        }
        gossip.noteOwnHash(view.hash, now: now)
        if view.commit(), view.stage != .seeking { output.append(.changed) }
    }

    mutating func transmit(_ output: MembershipOutput, cause: Arrival? = nil, effects: inout [MembershipEffect]) {
        transport.transmit(output, from: view.own, cause: cause, effects: &effects)
    }
}
