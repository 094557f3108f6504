package import ClusterCore

// How nodes that were started with one list become one cluster, with no node in charge.
//
// A node says hello to every seed and every peer that it remembers. If one that answers is part of a cluster, the node
// pulls its state and is part of it too. If none is, and all nodes of the list answer each other with the same list and
// the same settings, the node declares itself `up` and tells the others to do likewise. A silent seed may be a member of a
// cluster that is out of reach, so a blank node waits for it, for ever if need be: two clusters under one name are worse
// than none. A node that is not in the list only joins.
//
// A blank node also listens for an existing cluster before it forms one (`BootstrapGuard`). A former member does not
// need the seeds: it resumes as soon as another node answers, because the cluster log decides whether it may serve.

extension Membership {
    /// When a node that has enough answers stops waiting for silent contacts.
    var formationDeadline: Instant {
        // A node that remembers peers more likely belongs to a running cluster than to a new one.
        let factor: UInt64 = contacts.hasRemembered && !mayResume ? 3 : 1
        return started.advanced(byMilliseconds: configuration.formationPatienceMilliseconds * factor)
    }

    /// Whether this node may form its cluster again without a majority of the seeds.
    private var mayResume: Bool { configuration.wasMember && configuration.clusterRules.restartsWithoutSeeds }

    /// Whether the settings of two nodes allow one cluster. From cluster version 2 on, the log holds the settings.
    private func isCompatible(_ record: MemberRecord) -> Bool {
        if record.configurationHash == own.configurationHash { return true }
        return max(clusterVersion, ClusterVersion(peerProtocol: record.protocolVersion)) >= .second
    }

    /// Takes the addresses of a seed, none where the look-up failed.
    package mutating func resolved(
        _ seed: HostAndPort,
        to addresses: [Endpoint],
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .seeking || stage == .joined else { return }
        noteLateness(now)
        contacts.resolved(seed, to: addresses, now: now)
        reconsiderIntroductions(now: now, effects: &effects)
        if stage == .seeking { advanceSeeking(to: now, effects: &effects) }
        finish(now, effects: &effects)
    }

    /// Force bootstrap: forms a cluster with the nodes that answer, however few. Returns false if this node is
    /// already part of a cluster or has found one.
    package mutating func formWithoutMajority(now: Instant, effects: inout [MembershipEffect]) -> Bool {
        guard mayFormWithoutMajority(now: now) else { return false }
        found(with: agreeing(now).map(\.record), now: now, effects: &effects)
        finish(now, effects: &effects)
        return true
    }

    /// Whether `formWithoutMajority` would succeed.
    package func mayFormWithoutMajority(now: Instant) -> Bool {
        // A member that has since gone silent does not block it, because it may be permanently lost.
        stage == .seeking && joinPull == nil && !bootstrap.isIDInUse(at: now)
            && !contacts.contacts.contains { $0.answer?.joined == true && isFresh($0.answer, now: now) }
    }

    /// Takes a call over TCP from a member of a cluster that this node does not know; nil if it gave no address.
    package mutating func noteMemberCall(from endpoint: Endpoint?, now: Instant, effects: inout [MembershipEffect]) {
        guard stage == .seeking, configuration.clusterRules.listensBeforeBootstrap else { return }
        if let endpoint, introductions[endpoint]?.isStranger == true {
            return recheck(endpoint, now: now, effects: &effects)
        }
        bootstrap.noteMember(at: endpoint, now: now)
        if let endpoint, joinPull == nil { call(endpoint, now: now, effects: &effects) }
    }

    // MARK: Seeking

    mutating func advanceSeeking(to now: Instant, effects: inout [MembershipEffect]) {
        for index in contacts.seeds.indices where contacts.seeds[index].nextResolve <= now {
            resolveSeed(index, now: now, effects: &effects)
        }
        if let pull = joinPull, pull.deadline <= now {
            if pull.tries < 4 {
                joinPull?.tries += 1
                joinPull?.received = 0
                joinPull?.entries = []
                joinPull?.deadline = now.advanced(byMilliseconds: configuration.seedRetryMilliseconds)
                send(
                    .pull(nonce: pull.nonce, hash: 0, sums: []),
                    to: pull.endpoint,
                    target: pull.peer,
                    effects: &effects
                )
            } else {
                joinPull = nil
            }
        }
        for index in contacts.contacts.indices where contacts.contacts[index].nextTry <= now {
            callContact(index, now: now, effects: &effects)
        }
        evaluateFormation(now, effects: &effects)
    }

    private mutating func resolveSeed(_ index: Int, now: Instant, effects: inout [MembershipEffect]) {
        let isResolved = contacts.seeds[index].addresses?.isEmpty == false
        let wait = isResolved ? configuration.seedRetryMostMilliseconds : configuration.seedRetryMilliseconds * 4
        contacts.scheduleResolve(index, at: now.advanced(byMilliseconds: max(1, jittered(wait))))
        effects.append(.resolve(contacts.beginLookup(index, now: now)))
    }

    private mutating func callContact(_ index: Int, now: Instant, effects: inout [MembershipEffect]) {
        let contact = contacts.contacts[index]
        if contact.isSelf {
            contacts.contacts[index].nextTry = .distantFuture
            return
        }
        let backoff: UInt64
        if isFresh(contact.answer, now: now) {
            // A contact that answers is polled at a fixed interval, because its view changes while it seeks.
            backoff = configuration.seedRetryMilliseconds * (contact.answer?.joined == true ? 1 : 4)
        } else if contact.backoffMilliseconds == 0 {
            backoff = configuration.seedRetryMilliseconds
        } else {
            backoff = min(contact.backoffMilliseconds * 2, configuration.seedRetryMostMilliseconds)
        }
        contacts.contacts[index].backoffMilliseconds = backoff
        contacts.contacts[index].nextTry = now.advanced(byMilliseconds: max(1, jittered(backoff)))
        sendHello(
            to: contact.endpoint,
            nonce: contact.nonce,
            seesReceiver: contact.answer != nil,
            now: now,
            effects: &effects
        )
        // A seed that has been silent for a while may be behind a firewall that drops UDP. One that answers by UDP and
        // is waiting for the other seeds has a long backoff too, but needs no TCP connection.
        let answersByUDP = isFresh(contact.answer, now: now) && contact.answer?.isStreamed == false
        if backoff > configuration.seedRetryMilliseconds * 2, !answersByUDP {
            let hello = makeHello(
                nonce: contact.nonce,
                seesReceiver: contact.answer != nil,
                to: contact.endpoint,
                now: now
            )
            stream(.hello(hello), to: contact.endpoint, target: nil, effects: &effects)
        }
    }

    private func isFresh(_ answer: SeedAnswer?, now: Instant) -> Bool {
        guard let answer else { return false }
        return now.milliseconds(since: answer.at) < configuration.seedRetryMostMilliseconds
    }

    func makeHello(nonce: UInt32, seesReceiver: Bool, to endpoint: Endpoint, now: Instant) -> GossipHello {
        GossipHello(
            nonce: nonce,
            joined: stage == .joined,
            seesReceiver: seesReceiver,
            wasMember: configuration.wasMember,
            supportedVersion: configuration.supportedVersion,
            hash: gossipedHash,
            seedListHash: contacts.listHash,
            clusterName: configuration.clusterName,
            settings: configuration.settings,
            record: own,
            affiliation: affiliation(for: endpoint, now: now)
        )
    }

    private mutating func sendHello(
        to endpoint: Endpoint,
        nonce: UInt32,
        seesReceiver: Bool,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        send(
            .hello(makeHello(nonce: nonce, seesReceiver: seesReceiver, to: endpoint, now: now)),
            to: endpoint,
            target: nil,
            effects: &effects
        )
    }

    /// Sends a rate-limited hello to an address that need not be a contact.
    mutating func call(_ endpoint: Endpoint, now: Instant, effects: inout [MembershipEffect]) {
        guard callThrottle.take(endpoint, now: now) else { return }
        sendHello(to: endpoint, nonce: contacts.invitationNonce, seesReceiver: false, now: now, effects: &effects)
        // The message that prompted this call came over TCP from another node, so UDP may be blocked.
        if let answering, answering.isStreamed, answering.endpoint != endpoint {
            let hello = makeHello(nonce: contacts.invitationNonce, seesReceiver: false, to: endpoint, now: now)
            stream(.hello(hello), to: endpoint, target: nil, effects: &effects)
        }
    }

    // MARK: Hellos

    mutating func receiveHello(
        _ hello: GossipHello,
        from sender: NodeID,
        at endpoint: Endpoint,
        isReply: Bool,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard hello.record.id == sender,
            hello.clusterName == configuration.clusterName || !configuration.rules.checksClusterName
        else {
            statistics.malformed &+= 1
            return
        }
        if !hello.wasMember { bootstrap.noteBlankNode(at: hello.record.cluster) }
        guard accepts(hello, at: endpoint, isReply: isReply, now: now, effects: &effects) else { return }
        if stage == .joined {
            receiveHelloAsMember(hello, at: endpoint, isReply: isReply, now: now, effects: &effects)
            return
        }
        guard !hello.record.isTombstone else { return }
        if hello.record.name == own.name, !hello.joined, own.id > sender {
            // Of two seeking nodes with one name, the lower id keeps it. A running cluster sends its own refusal.
            stop(.nameTaken(own.name, by: sender, at: endpoint), effects: &effects)
            return
        }
        if isCompatible(hello.record) {
            if hello.wasMember { bootstrap.noteFormerMember(at: hello.record.cluster, now: now) }
            if hello.joined { bootstrap.noteMember(at: hello.record.cluster, now: now) }
        }
        guard hello.supportedVersion >= .oldestMember else {
            avoidOldProgram(hello, at: endpoint, isReply: isReply, now: now, effects: &effects)
            return
        }
        if isReply {
            note(answer: hello, at: endpoint, now: now, effects: &effects)
        } else {
            noteCall(hello, at: endpoint, now: now)
            let isSeen = contacts.contacts.contains { $0.answer?.record.id == sender }
            if hello.nonce != 0 {
                send(
                    .helloReply(makeHello(nonce: hello.nonce, seesReceiver: isSeen, to: endpoint, now: now)),
                    to: endpoint,
                    target: sender,
                    effects: &effects
                )
            }
        }
        if hello.joined, isCompatible(hello.record) {
            // Only a reply admits this node. A member's own hello is just an invitation to ask for admission.
            if isReply {
                beginJoining(sender, at: endpoint, effects: &effects, now: now)
            } else if joinPull == nil {
                sendHello(
                    to: endpoint,
                    nonce: contacts.invitationNonce,
                    seesReceiver: true,
                    now: now,
                    effects: &effects
                )
            }
        }
        for index in contacts.contacts.indices where contacts.contacts[index].nextTry <= now {
            callContact(index, now: now, effects: &effects)
        }
        evaluateFormation(now, effects: &effects)
    }

    /// A seeking node forms no cluster with a program that is too old, and ends if it finds one among the members.
    /// It refuses none, or one node that was upgraded too early would keep its whole cluster from starting.
    private mutating func avoidOldProgram(
        _ hello: GossipHello,
        at endpoint: Endpoint,
        isReply: Bool,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        if !hello.joined {
            logOldProgram(hello, at: endpoint, now: now, effects: &effects)
        } else if isReply, contacts.isOwn(nonce: hello.nonce) {
            stop(.memberTooOld(name: hello.record.name, at: endpoint), effects: &effects)
        } else {
            call(endpoint, now: now, effects: &effects)
        }
    }

    private mutating func note(
        answer hello: GossipHello,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard let index = contacts.contacts.firstIndex(where: { $0.nonce == hello.nonce }) else { return }
        let known = contacts.contacts[index].answer
        let isNews = known?.record.id != hello.record.id || known?.record.generation != hello.record.generation
        contacts.contacts[index].foreignCluster = nil
        contacts.contacts[index].answer = SeedAnswer(
            record: hello.record,
            at: now,
            joined: hello.joined,
            seesMe: hello.seesReceiver,
            seedListHash: hello.seedListHash,
            supportedVersion: hello.supportedVersion,
            isStreamed: answering?.isStreamed == true
        )
        guard isNews else { return }
        // The sender must learn at once that its hello arrived, and the others that the resolved seed list has changed.
        for other in contacts.contacts.indices where contacts.contacts[other].answer != nil {
            contacts.contacts[other].nextTry = min(
                contacts.contacts[other].nextTry,
                now.advanced(byMilliseconds: 10)
            )
        }
        if !isCompatible(hello.record) {
            let difference = MembershipConfiguration.difference(own: configuration.settings, other: hello.settings)
            effects.append(
                .event(.configurationDiffers(name: hello.record.name, at: endpoint, difference: difference))
            )
        }
    }

    /// Records an incoming hello, which shows the sender's view. Only a reply proves that this node reaches it.
    private mutating func noteCall(_ hello: GossipHello, at endpoint: Endpoint, now: Instant) {
        var isContact = false
        for index in contacts.contacts.indices {
            let contact = contacts.contacts[index]
            if let answer = contact.answer, answer.record.id == hello.record.id {
                isContact = true
                contacts.contacts[index].answer?.joined = hello.joined
                contacts.contacts[index].answer?.seesMe = hello.seesReceiver
                contacts.contacts[index].answer?.seedListHash = hello.seedListHash
                if answer.record.generation != hello.record.generation {
                    contacts.contacts[index].answer = nil
                    contacts.contacts[index].nextTry = now
                }
            } else if contact.endpoint == endpoint || contact.endpoint == hello.record.cluster {
                isContact = true
                contacts.contacts[index].nextTry = now
                contacts.contacts[index].backoffMilliseconds = 0
            }
        }
        if !isContact { contacts.wait(endpoint) }
    }

    // MARK: Forming

    /// The seeds, or the remembered peers where there are no others, that would form a cluster with this node.
    private func agreeing(_ now: Instant) -> [SeedAnswer] {
        let byMemory = contacts.isAloneInList
        let listHash = contacts.listHash
        var result: [SeedAnswer] = []
        for contact in contacts.contacts where byMemory || contact.isSeed {
            guard !contact.isSelf, let answer = contact.answer, isFresh(answer, now: now), answer.seesMe,
                !answer.joined, isCompatible(answer.record), answer.supportedVersion >= clusterVersion,
                byMemory || answer.seedListHash == listHash,
                !result.contains(where: { $0.record.id == answer.record.id })
            else { continue }
            result.append(answer)
        }
        return result
    }

    /// Former members need only a majority, because they found no new cluster log.
    private func seedsNeeded(of total: Int) -> Int {
        configuration.wasMember || !configuration.clusterRules.bootstrapNeedsAllSeeds ? total / 2 + 1 : total
    }

    mutating func evaluateFormation(_ now: Instant, effects: inout [MembershipEffect]) {
        guard stage == .seeking else { return }
        contacts.evaluated = now
        guard joinPull == nil, bootstrap.delay(at: now) == nil,
            !contacts.contacts.contains(where: { $0.answer?.joined == true && isFresh($0.answer, now: now) })
        else { return }
        let size = contacts.listSize
        let others = agreeing(now)
        if size.hasSelf, others.count + 1 >= seedsNeeded(of: size.total) || !configuration.rules.bootstrapNeedsQuorum,
            isWaitOver(now, for: { $0.seesMe })
        {
            found(with: others.map(\.record), now: now, effects: &effects)
        } else if isReadyToResume(now) {
            found(with: [], now: now, effects: &effects)
        }
    }

    /// Whether every contact has given such an answer, or silent contacts have had their time.
    private func isWaitOver(_ now: Instant, for condition: (SeedAnswer) -> Bool) -> Bool {
        if now >= formationDeadline { return true }
        return contacts.unresolvedCount == 0
            && contacts.contacts.allSatisfy {
                $0.isSelf || (isFresh($0.answer, now: now) && $0.answer.map(condition) == true)
            }
    }

    /// Whether this former member enters the joined stage alone, and invites the nodes that answered.
    private func isReadyToResume(_ now: Instant) -> Bool {
        guard mayResume else { return false }
        // A node with the same seeds is about to see this one, and then the majority of the seeds forms together.
        let listHash = contacts.listHash
        guard isWaitOver(now, for: { $0.seesMe || $0.seedListHash != listHash }) else { return false }
        return configuration.hasQuorumAlone
            || contacts.contacts.contains { contact in
                guard !contact.isSelf, let answer = contact.answer, isFresh(answer, now: now) else { return false }
                return isCompatible(answer.record)
            }
    }

    private mutating func found(with others: [MemberRecord], now: Instant, effects: inout [MembershipEffect]) {
        stage = .joined
        hasResumed = mayResume
        own.lifecycle = .up
        own.sequence += 1
        startTimers(now)
        hasChanged = true
        effects.append(.formed)
        for record in others { merge(record, from: record.id, now: now, effects: &effects) }
        for record in others {
            send(
                .form(generation: record.generation),
                to: record.cluster,
                target: record.id,
                entries: [.record(own, ageSeconds: 0)],
                effects: &effects
            )
        }
        tell(own.id, now: now)
        inviteWaiting(now: now, effects: &effects)
    }

    /// A node that sees enough seeds, this one among them, has formed the cluster.
    mutating func receiveForm(
        generation: UInt64,
        from sender: NodeID,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .seeking, generation == own.generation, joinPull == nil, !bootstrap.isIDInUse(at: now),
            let founder = contacts.contacts.first(where: { $0.answer?.record.id == sender })?.answer?.record,
            isCompatible(founder)
        else { return }
        var others = agreeing(now).map(\.record)
        if !others.contains(where: { $0.id == sender }) { others.append(founder) }
        found(with: others, now: now, effects: &effects)
    }

    private mutating func inviteWaiting(now: Instant, effects: inout [MembershipEffect]) {
        for endpoint in contacts.takeWaiting() {
            sendHello(to: endpoint, nonce: 0, seesReceiver: false, now: now, effects: &effects)
        }
        for contact in contacts.contacts where !contact.isSelf {
            // Invite the seeds that are still seeking, so that they need not wait for their next retry.
            if let record = contact.answer?.record, table[record.id] == nil {
                sendHello(to: contact.endpoint, nonce: 0, seesReceiver: true, now: now, effects: &effects)
            }
        }
    }

    private mutating func startTimers(_ now: Instant) {
        // Spread over the interval: nodes that form together do not probe together.
        nextProbe = now.advanced(
            byMilliseconds: UInt64.random(in: 1...configuration.probeIntervalMilliseconds, using: &random)
        )
        nextDownProbe = now.advanced(byMilliseconds: jittered(configuration.downProbeIntervalMilliseconds))
        nextFullExchange = now.advanced(byMilliseconds: jittered(configuration.fullExchangeIntervalMilliseconds))
        contacts.nextLostRetry = now.advanced(byMilliseconds: jittered(lostSeedIntervalMilliseconds))
        contacts.nextLostResolve = now.advanced(byMilliseconds: configuration.lostSeedRetryMilliseconds / 2)
        latenessNanoseconds = 0
    }

    // MARK: Joining

    private mutating func beginJoining(
        _ peer: NodeID,
        at endpoint: Endpoint,
        effects: inout [MembershipEffect],
        now: Instant
    ) {
        guard joinPull == nil else { return }
        let nonce = makeSequence()
        let wait = configuration.wasMember ? configuration.rejoinRetryMilliseconds : configuration.seedRetryMilliseconds
        joinPull = StatePull(peer: peer, endpoint: endpoint, nonce: nonce, deadline: now.advanced(byMilliseconds: wait))
        send(.pull(nonce: nonce, hash: 0, sums: []), to: endpoint, target: peer, effects: &effects)
    }

    mutating func receiveState(
        nonce: UInt32,
        part: UInt8,
        parts: UInt8,
        entries: [GossipEntry],
        from sender: NodeID,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        // A member has merged the entries before; a seeking node keeps them until its first state is whole.
        guard stage == .seeking, let pull = joinPull, pull.peer == sender, pull.nonce == nonce else {
            if stage == .joined, parts == 0, let peer = table[sender] {
                effects.append(.pull(from: peer.record.cluster))
            }
            return
        }
        if parts == 0 {
            if case .record(let other, _)? = entries.first {
                guard pull.redirects < configuration.joinRedirectsMax else { return }
                joinPull = nil
                beginJoining(other.id, at: other.cluster, effects: &effects, now: now)
                joinPull?.redirects = pull.redirects + 1
                return
            }
            effects.append(.pull(from: endpoint))
            joinPull?.deadline = now.advanced(byMilliseconds: configuration.seedRetryMostMilliseconds)
            return
        }
        let bit: UInt64 = 1 << UInt64(part)
        guard pull.received & bit == 0 else { return }
        joinPull?.received |= bit
        joinPull?.entries += entries
        guard let joinPull, joinPull.received.nonzeroBitCount == Int(parts) else { return }
        enter(with: joinPull.entries, from: sender, now: now, effects: &effects)
    }

    /// Joins the cluster with the first complete state, and announces this node to all members.
    mutating func enter(
        with entries: [GossipEntry],
        from sender: NodeID,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        stage = .joined
        joinPull = nil
        startTimers(now)
        joinSettle = JoinSettle(now: now)
        hasChanged = true
        for entry in entries where stage == .joined { learn(entry, from: sender, now: now, effects: &effects) }
        // The others know the settled members already.
        gossip.removeAll { table[$0.id]?.record.lifecycle == .up }
        tell(own.id, now: now)
        inviteWaiting(now: now, effects: &effects)
    }

    // MARK: As a member

    private mutating func receiveHelloAsMember(
        _ hello: GossipHello,
        at endpoint: Endpoint,
        isReply: Bool,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        let record = hello.record
        let isJoiner = !hello.joined
        if isReply, !isJoiner { contacts.noteMember(nonce: hello.nonce, name: record.name) }
        if isReply, contacts.isOwn(nonce: hello.nonce) {
            retireMembers(replacedBy: record, at: endpoint, now: now, effects: &effects)
        }
        if isReply && isJoiner {
            // The sender is seeking. A hello shows it the cluster, and it then joins by itself.
            sendHello(to: endpoint, nonce: 0, seesReceiver: true, now: now, effects: &effects)
            return
        }
        let required = clusterVersion.requiredOfMembers
        if hello.supportedVersion < (isJoiner ? required : .oldestMember) {
            logOldProgram(hello, at: endpoint, now: now, effects: &effects)
            let detail = VersionRefusal.detail(required: required, joinerSettings: hello.settings)
            refuse(.configuration, detail: detail, holder: own.id, hello: hello, at: endpoint, effects: &effects)
            return
        }
        if !isCompatible(record) {
            let difference = MembershipConfiguration.difference(own: configuration.settings, other: hello.settings)
            effects.append(.event(.configurationDiffers(name: record.name, at: endpoint, difference: difference)))
            if isJoiner {
                refuse(
                    .configuration,
                    detail: configuration.settings,
                    holder: own.id,
                    hello: hello,
                    at: endpoint,
                    effects: &effects
                )
                return
            }
        }
        if let known = table[record.id]?.record, known.isTombstone, known.generation >= record.generation {
            refuse(.forgotten, detail: "", holder: own.id, hello: hello, at: endpoint, effects: &effects)
            return
        }
        if holdsBack(record, at: endpoint, now: now, effects: &effects) { return }
        if isJoiner, let holder = admitName(of: record, at: endpoint, now: now, effects: &effects) {
            effects.append(.event(.rejectedName(record.name, at: endpoint)))
            refuse(
                .nameTaken,
                detail: holder.cluster.description,
                holder: holder.id,
                hello: hello,
                at: endpoint,
                effects: &effects
            )
            return
        }
        guard members(replacedBy: record, at: endpoint).isEmpty else {
            // The hello may be a delayed one from an earlier user of the address. A reply shows who is there now.
            call(endpoint, now: now, effects: &effects)
            return
        }
        merge(record, from: record.id, now: now, effects: &effects)
        guard stage == .joined else { return }
        if !isReply && hello.nonce != 0 {
            send(
                .helloReply(makeHello(nonce: hello.nonce, seesReceiver: true, to: endpoint, now: now)),
                to: endpoint,
                target: record.id,
                effects: &effects
            )
        }
        compare(hello.hash, with: record.id, at: endpoint, now: now, effects: &effects)
    }

    private mutating func logOldProgram(
        _ hello: GossipHello,
        at endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard versionLogThrottle.take(endpoint, now: now) else { return }
        let event = MembershipEvent.rejectedVersion(
            name: hello.record.name,
            at: endpoint,
            supported: hello.supportedVersion,
            required: clusterVersion.requiredOfMembers
        )
        effects.append(.event(event))
    }

    private mutating func refuse(
        _ reason: GossipRefusal.Reason,
        detail: String,
        holder: NodeID,
        hello: GossipHello,
        at endpoint: Endpoint,
        effects: inout [MembershipEffect]
    ) {
        let refusal = GossipRefusal(nonce: hello.nonce, reason: reason, detail: detail, holder: holder)
        send(.refuse(refusal), to: endpoint, target: hello.record.id, effects: &effects)
    }

    mutating func receiveRefusal(
        _ refusal: GossipRefusal,
        from endpoint: Endpoint,
        effects: inout [MembershipEffect]
    ) {
        // Only a seeking node heeds a refusal, and only of its own hello. A refusal never removes a member.
        guard stage == .seeking, contacts.isOwn(nonce: refusal.nonce) else { return }
        switch refusal.reason {
        case .configuration:
            let supported = configuration.supportedVersion
            if let required = VersionRefusal.requiredVersion(in: refusal.detail) {
                stop(.versionUnsupported(required: required, supported: supported, at: endpoint), effects: &effects)
                return
            }
            let difference = MembershipConfiguration.difference(own: configuration.settings, other: refusal.detail)
            stop(.configurationDiffers(difference: difference, at: endpoint), effects: &effects)
        case .nameTaken:
            let address = Endpoint(refusal.detail) ?? endpoint
            stop(.nameTaken(own.name, by: refusal.holder, at: address), effects: &effects)
        case .forgotten: stop(.forgotten, effects: &effects)
        case .foreignCluster: break
        }
    }

    /// Another cluster's datagram changes nothing; a hello is refused with the name, so that the other side can log it.
    mutating func receiveForeign(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .seeking || stage == .joined else { return }
        switch datagram.message {
        case .hello(let hello):
            logForeign(hello.clusterName, at: endpoint, effects: &effects)
            let refusal = GossipRefusal(
                nonce: hello.nonce,
                reason: .foreignCluster,
                detail: configuration.clusterName,
                holder: own.id
            )
            send(.refuse(refusal), to: endpoint, target: datagram.sender, effects: &effects)
        case .refuse(let refusal) where refusal.reason == .foreignCluster && datagram.target == own.id:
            guard let index = contacts.contacts.firstIndex(where: { $0.nonce == refusal.nonce }) else { return }
            if contacts.contacts[index].foreignCluster != refusal.detail {
                contacts.contacts[index].foreignCluster = refusal.detail
                logForeign(refusal.detail, at: endpoint, effects: &effects)
            }
        default: break
        }
    }

    /// Logs a foreign cluster once per address. Only the most recent addresses are remembered.
    private mutating func logForeign(_ name: String, at endpoint: Endpoint, effects: inout [MembershipEffect]) {
        if foreignLogged.contains(endpoint) { return }
        if foreignLogged.count >= configuration.contactsMax { foreignLogged.removeFirst() }
        foreignLogged.append(endpoint)
        effects.append(.event(.rejectedCluster(name: name, at: endpoint)))
    }

    private var lostSeedIntervalMilliseconds: UInt64 {
        configuration.clusterRules.listensBeforeBootstrap
            ? configuration.lostSeedCallMilliseconds : configuration.lostSeedRetryMilliseconds
    }

    /// A member calls the seeds that are not live members. The sides of a split meet again through them, and a
    /// reinstalled seed learns that its cluster exists.
    mutating func advanceLostSeeds(to now: Instant, effects: inout [MembershipEffect]) {
        guard contacts.nextLostRetry <= now else { return }
        contacts.nextLostRetry = now.advanced(byMilliseconds: max(1, jittered(lostSeedIntervalMilliseconds)))
        let most = configuration.lostSeedTriesMax
        guard Int.random(in: 0..<aliveCount, using: &random) < most else { return }
        let living = livingOthers
        if living.isEmpty, contacts.nextLostResolve <= now {
            contacts.nextLostResolve = now.advanced(byMilliseconds: jittered(configuration.lostSeedRetryMilliseconds))
            for index in contacts.seeds.indices where contacts.seeds[index].isName {
                resolveSeed(index, now: now, effects: &effects)
            }
        }
        let lost = contacts.contacts.filter { contact in
            !contact.isSelf && (contact.isSeed || living.isEmpty || isMissingSinceResuming(contact))
                && !living.contains {
                    let record = table.peers[$0].record
                    return record.cluster == contact.endpoint || record.id == contact.answer?.record.id
                }
        }
        for contact in lost.shuffled(using: &random).prefix(most) {
            sendHello(to: contact.endpoint, nonce: contact.nonce, seesReceiver: true, now: now, effects: &effects)
        }
    }

    /// Whether a remembered peer is still unknown here. It may have resumed in another group, with no seed in either.
    private func isMissingSinceResuming(_ contact: SeedContact) -> Bool {
        hasResumed && contact.memberName == nil && !table.peers.contains { $0.record.cluster == contact.endpoint }
    }

    // MARK: Status while seeking

    var seeking: MembershipSeeking {
        let now = contacts.evaluated ?? started
        let agreed = agreeing(now)
        var result: [MembershipSeeking.Contact] = []
        for seed in contacts.seeds where seed.addresses?.isEmpty ?? true {
            result.append(.init(label: seed.host.description, endpoint: nil, answer: .unresolved))
        }
        for contact in contacts.contacts {
            let answer: MembershipSeeking.Answer
            if contact.isSelf {
                answer = .itself
            } else if let name = contact.foreignCluster {
                answer = .foreign(clusterName: name)
            } else if stage == .seeking, introductions[contact.endpoint]?.isStranger == true {
                answer = .foreign(clusterName: configuration.clusterName)
            } else if let given = contact.answer, isFresh(given, now: now) {
                answer =
                    given.joined
                    ? .joined(name: given.record.name)
                    : .seeking(
                        name: given.record.name,
                        agrees: agreed.contains { $0.record.id == given.record.id }
                    )
            } else {
                answer = .silent
            }
            let seed = contacts.seeds.first { $0.addresses?.contains(contact.endpoint) == true }
            result.append(
                .init(
                    label: seed?.host.description ?? contact.endpoint.description,
                    endpoint: contact.endpoint,
                    answer: answer
                )
            )
        }
        let size = contacts.listSize
        return MembershipSeeking(
            contacts: result,
            needed: size.hasSelf ? seedsNeeded(of: size.total) : 0,
            agreeing: agreed.count + (size.hasSelf ? 1 : 0),
            delay: bootstrap.delay(at: now)
        )
    }
}
