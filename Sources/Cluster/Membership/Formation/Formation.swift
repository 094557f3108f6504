import ClusterCore

/// Finds this node's cluster or forms one, with no node in charge. It sends all hellos.
///
/// A node sends a hello to every seed and every peer that it remembers. If one that answers is part of a cluster, the node
/// pulls its state and is part of it too. If none is, and all nodes of the list answer each other with the same list,
/// the node declares itself `up` and asks the others to do likewise. A silent seed may be a member of a
/// cluster that is out of reach, so a blank node waits for it indefinitely: two clusters under one name are worse than
/// none. A node that is not in the list only joins.
///
/// A blank node also listens for an existing cluster before it forms one (`BootstrapGuard`). A former member does not
/// need the seeds: it resumes as soon as another node answers, because the cluster log decides whether it may serve.
struct Formation: Sendable {
    /// A change of the node's stage, which the caller carries out.
    enum Action: Equatable {
        /// Form a cluster with these other nodes.
        case bootstrap(with: [MemberRecord])
        /// Join the cluster that has this state.
        case join([GossipEntry], from: NodeID)
        case stop(MembershipStopReason)
    }

    @Boxed private var configuration: MembershipConfiguration
    private let started: Instant
    private var contacts: SeedContacts
    private var strangerFilter: StrangerFilter
    /// Limits the hellos to addresses that are not contacts.
    private var callThrottle: EndpointThrottle
    /// Limits the events about refused versions.
    private var versionLogThrottle: EndpointThrottle
    /// The most recent addresses at which another cluster was logged.
    private var foreignLogged: [Endpoint] = []
    private var hellosFromStrangers: UInt64 = 0

    // While the node seeks.

    private var bootstrap: BootstrapGuard
    private var joinPull: JoinPull
    /// When the conditions for a bootstrap were last evaluated; nil before the first time.
    private var evaluated: Instant?

    // Once it has joined.

    /// This former member formed its cluster again, and other former members may have done so separately.
    private var hasResumed = false
    /// When the seeds that are not living members are called next.
    private var nextLostCall: Instant
    /// When a member that is alone, or in a group, resolves the seeds' names again.
    private var nextLostResolve: Instant
    private(set) var groupHistory = GroupHistory()

    init(_ configuration: MembershipConfiguration, contacts: SeedContacts, now: Instant) {
        _configuration = Boxed(configuration)
        self.contacts = contacts
        started = now
        strangerFilter = StrangerFilter(configuration)
        callThrottle = EndpointThrottle(
            intervalMilliseconds: configuration.seedRetryMilliseconds / 2,
            capacity: configuration.lostSeedTriesMax
        )
        versionLogThrottle = EndpointThrottle(intervalMilliseconds: 60_000, capacity: configuration.contactsMax)
        bootstrap = BootstrapGuard(configuration, now: now)
        joinPull = JoinPull(configuration)
        nextLostCall = now
        nextLostResolve = now
    }

    // MARK: Queries

    var contactCount: Int { contacts.contacts.count }

    /// Nil unless the seed is a group.
    var groupName: String? { configuration.hasGroupSeed ? contacts.seeds.first?.host.host : nil }

    /// Whether this node may create a new cluster log.
    var mayFound: Bool { bootstrap.mayFound }

    /// Whether calls from a cluster delay this node's bootstrap.
    var listensForMembers: Bool { bootstrap.listens }

    /// The member from which this node is pulling its first state.
    var joinPeer: NodeID? { joinPull.peer }

    func nextDeadline(isSeeking: Bool) -> Instant {
        guard isSeeking else { return nextLostCall }
        var deadline = min(contacts.nextDeadline, joinPull.nextDeadline)
        guard let evaluated else { return min(deadline, started) }
        if patienceEnd > evaluated { deadline = min(deadline, patienceEnd) }
        if let delayed = bootstrap.deadline, delayed > evaluated { deadline = min(deadline, delayed) }
        return deadline
    }

    /// When a node that has enough answers stops waiting for silent contacts.
    private var patienceEnd: Instant {
        // A node that remembers peers more likely belongs to a running cluster than to a new one.
        let factor: UInt64 = contacts.hasRemembered && !configuration.mayResume ? 3 : 1
        return started.advanced(byMilliseconds: configuration.formationPatienceMilliseconds * factor)
    }

    private func quorum(view: MemberView, now: Instant) -> BootstrapQuorum {
        BootstrapQuorum(configuration: configuration, contacts: contacts, view: view, now: now)
    }

    /// The other founders of a forced bootstrap; nil if this node is part of a cluster or has found one.
    func forcedFounders(view: MemberView, now: Instant) -> [MemberRecord]? {
        guard view.stage == .seeking, !joinPull.isOpen, !bootstrap.isIDInUse(at: now) else { return nil }
        // A member that has since gone silent does not block it, because it may be permanently lost.
        let quorum = quorum(view: view, now: now)
        return quorum.hasFoundCluster ? nil : quorum.agreeing
    }

    /// The contacts' answers at the last evaluation.
    func status(view: MemberView) -> MembershipSeeking {
        let now = evaluated ?? started
        return quorum(view: view, now: now).status(
            delay: bootstrap.delay(at: now),
            isStranger: strangerFilter.isStranger
        )
    }

    /// The seeds' addresses, each with its last answer.
    func seedContacts(view: MemberView) -> [MembershipSeeking.Contact] {
        var result = status(view: view).contacts.filter { contact in
            guard let endpoint = contact.endpoint else { return true }
            return contacts.seeds.contains { $0.addresses?.contains(endpoint) == true }
        }
        for index in result.indices where result[index].answer == .silent {
            let name = contacts.contacts.first { $0.endpoint == result[index].endpoint }?.memberName
            if let name { result[index].answer = .joined(name: name) }
        }
        return result
    }

    func strangers(view: MemberView, now: Instant) -> [Stranger] { strangerFilter.strangers(view: view, now: now) }

    func report(to statistics: inout MembershipStatistics) { statistics.foreignCluster &+= hellosFromStrangers }

    // MARK: Sending hellos

    mutating func setClusterID(_ id: UInt64?) { strangerFilter.clusterID = id }

    func makeHello(nonce: UInt32, seesReceiver: Bool, to endpoint: Endpoint, view: MemberView) -> GossipHello {
        let isBlank = view.stage == .seeking && !configuration.wasMember
        let group = contacts.groupTag.map { tag in
            GossipGroup(tag: tag, listing: isBlank ? Array(contacts.list.prefix(GossipGroup.listingMax)) : [])
        }
        return GossipHello(
            nonce: nonce,
            joined: view.stage == .joined,
            seesReceiver: seesReceiver,
            wasMember: configuration.wasMember,
            supportedVersion: configuration.supportedVersion,
            hash: view.gossipedHash,
            seedListHash: contacts.listHash,
            clusterName: configuration.clusterName,
            settings: "",
            record: view.own,
            affiliation: strangerFilter.affiliation(for: endpoint, contacts: contacts),
            group: group
        )
    }

    private func sendHello(
        to endpoint: Endpoint,
        nonce: UInt32,
        seesReceiver: Bool,
        route: MembershipOutput.Route = .usual,
        view: MemberView,
        output: inout MembershipOutput
    ) {
        let hello = makeHello(nonce: nonce, seesReceiver: seesReceiver, to: endpoint, view: view)
        output.send(.hello(hello), to: endpoint, target: nil, route: route)
    }

    func reply(to received: ReceivedHello, seesReceiver: Bool, view: MemberView, output: inout MembershipOutput) {
        let hello = makeHello(
            nonce: received.hello.nonce,
            seesReceiver: seesReceiver,
            to: received.endpoint,
            view: view
        )
        output.send(.helloReply(hello), to: received.endpoint, target: received.hello.record.id)
    }

    /// Shows a seeking node this node's cluster, so that it asks to join.
    func invite(_ endpoint: Endpoint, view: MemberView, output: inout MembershipOutput) {
        sendHello(to: endpoint, nonce: 0, seesReceiver: true, view: view, output: &output)
    }

    /// Sends a rate-limited hello to an address that need not be a contact.
    mutating func call(_ endpoint: Endpoint, view: MemberView, now: Instant, output: inout MembershipOutput) {
        guard callThrottle.take(endpoint, now: now) else { return }
        // If another node's message over TCP has prompted this call, UDP may be blocked.
        sendHello(
            to: endpoint,
            nonce: contacts.invitationNonce,
            seesReceiver: false,
            route: .alsoTCPIfCauseWasStreamed,
            view: view,
            output: &output
        )
    }

    /// Calls an address, unless a hello has recently come from there.
    mutating func recheck(_ endpoint: Endpoint, view: MemberView, now: Instant, output: inout MembershipOutput) {
        guard strangerFilter.isRecheckDue(at: endpoint, now: now) else { return }
        call(endpoint, view: view, now: now, output: &output)
    }

    // MARK: Seeking

    /// Resolves the seeds and calls the contacts that are due.
    mutating func seek(
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> Action? {
        for index in contacts.seeds.indices where contacts.seeds[index].nextResolve <= now {
            resolveSeed(index, now: now, using: &numbers, output: &output)
        }
        joinPull.advance(to: now, output: &output)
        callDueContacts(view: view, now: now, using: &numbers, output: &output)
        return evaluate(view: view, now: now)
    }

    private mutating func resolveSeed(
        _ index: Int,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        let isSettled = contacts.seeds[index].addresses?.isEmpty == false && !configuration.hasGroupSeed
        let wait = isSettled ? configuration.seedRetryMostMilliseconds : configuration.seedRetryMilliseconds * 4
        contacts.scheduleResolve(index, at: now.advanced(byMilliseconds: max(1, numbers.jittered(wait))))
        output.append(.resolve(contacts.beginLookup(index, now: now)))
    }

    private mutating func callDueContacts(
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        let retry = configuration.seedRetryMilliseconds
        for index in contacts.contacts.indices where contacts.contacts[index].nextTry <= now {
            let contact = contacts.contacts[index]
            if contact.isSelf { continue }
            let answer = contact.freshAnswer(configuration, now: now)
            let backoff: UInt64
            if let answer {
                // A contact that answers is polled at a fixed interval, because its view changes while it seeks.
                backoff = retry * (answer.joined ? 1 : 4)
            } else if contact.backoffMilliseconds == 0 {
                backoff = retry
            } else {
                backoff = min(contact.backoffMilliseconds * 2, configuration.seedRetryMostMilliseconds)
            }
            let next = now.advanced(byMilliseconds: max(1, numbers.jittered(backoff)))
            contacts.scheduleHello(index, at: next, backoffMilliseconds: backoff)
            // A seed that has been silent for a while may be behind a firewall that drops UDP. One that answers by UDP and
            // is waiting for the other seeds has a long backoff too, but needs no TCP connection.
            let needsTCP = backoff > retry * 2 && answer?.isStreamed != false
            sendHello(
                to: contact.endpoint,
                nonce: contact.nonce,
                seesReceiver: contact.answer != nil,
                route: needsTCP ? .alsoTCP : .usual,
                view: view,
                output: &output
            )
        }
    }

    private mutating func evaluate(view: MemberView, now: Instant) -> Action? {
        guard view.stage == .seeking else { return nil }
        evaluated = now
        guard !joinPull.isOpen, bootstrap.delay(at: now) == nil else { return nil }
        return quorum(view: view, now: now).founders(isPatienceOver: now >= patienceEnd).map { .bootstrap(with: $0) }
    }

    /// Takes a call from a member of a cluster that this node does not know; nil if it gave no address.
    mutating func noteMemberCall(
        from endpoint: Endpoint?,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) {
        guard view.stage == .seeking, configuration.clusterRules.listensBeforeBootstrap else { return }
        if let endpoint, strangerFilter.isStranger(at: endpoint) {
            return recheck(endpoint, view: view, now: now, output: &output)
        }
        bootstrap.noteMember(at: endpoint, now: now)
        if let endpoint, !joinPull.isOpen { call(endpoint, view: view, now: now, output: &output) }
    }

    /// Takes a hello that has passed `screen`, while this node seeks.
    mutating func receiveWhileSeeking(
        _ received: ReceivedHello,
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> Action? {
        let (hello, sender, endpoint) = (received.hello, received.hello.record, received.endpoint)
        guard !sender.isTombstone else { return nil }
        if sender.name == view.own.name, !hello.joined, view.own.id > sender.id {
            // Of two seeking nodes with one name, the lower id keeps it. A running cluster sends its own refusal.
            return .stop(.nameTaken(sender.name, by: sender.id, at: endpoint))
        }
        if hello.wasMember { bootstrap.noteFormerMember(at: sender.cluster, now: now) }
        if hello.joined { bootstrap.noteMember(at: sender.cluster, now: now) }
        guard hello.supportedVersion >= .oldest else {
            return avoidOldProgram(received, view: view, now: now, output: &output)
        }
        if !received.isReply {
            contacts.noteCall(hello, at: endpoint, now: now)
            let isSeen = contacts.hasAnswer(from: sender.id)
            if hello.nonce != 0 { reply(to: received, seesReceiver: isSeen, view: view, output: &output) }
        } else {
            contacts.noteReply(hello, isStreamed: received.isStreamed, now: now)
        }
        if hello.joined, !joinPull.isOpen {
            // Only a reply admits this node. A member's own hello is just an invitation to ask for admission.
            if received.isReply {
                joinPull.begin(from: sender.id, at: endpoint, now: now, using: &numbers, output: &output)
            } else {
                sendHello(
                    to: endpoint,
                    nonce: contacts.invitationNonce,
                    seesReceiver: true,
                    view: view,
                    output: &output
                )
            }
        }
        callDueContacts(view: view, now: now, using: &numbers, output: &output)
        return evaluate(view: view, now: now)
    }

    /// A seeking node forms no cluster with a program that is too old, and stops if it finds one among the members.
    /// It refuses none, or one node that was upgraded too early would keep its whole cluster from starting.
    private mutating func avoidOldProgram(
        _ received: ReceivedHello,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Action? {
        if !received.hello.joined {
            logOldProgram(received, view: view, now: now, output: &output)
        } else if isReplyToOwnHello(received) {
            return .stop(.memberTooOld(name: received.hello.record.name, at: received.endpoint))
        } else {
            call(received.endpoint, view: view, now: now, output: &output)
        }
        return nil
    }

    /// Takes the news that a node that sees enough seeds, this one among them, has formed the cluster.
    func receiveForm(generation: UInt64, from sender: NodeID, view: MemberView, now: Instant) -> Action? {
        guard view.stage == .seeking, generation == view.own.generation, !joinPull.isOpen,
            !bootstrap.isIDInUse(at: now),
            let founder = contacts.contacts.first(where: { $0.answer?.record.id == sender })?.answer?.record
        else { return nil }
        let others = quorum(view: view, now: now).agreeing
        return .bootstrap(with: others.contains { $0.id == sender } ? others : others + [founder])
    }

    /// Takes a part of the first state.
    mutating func receiveState(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) -> Action? {
        joinPull.receive(datagram, from: endpoint, now: now, using: &numbers, output: &output)
            .map { .join($0, from: datagram.sender) }
    }

    /// Only a seeking node heeds a refusal, and only of its own hello. A refusal never removes a member.
    func receiveRefusal(_ refusal: GossipRefusal, from endpoint: Endpoint, view: MemberView) -> Action? {
        guard view.stage == .seeking, contacts.isOwn(nonce: refusal.nonce) else { return nil }
        switch refusal.reason {
        case .configuration:
            return VersionRefusal.requiredVersion(in: refusal.detail).map {
                .stop(.versionUnsupported(required: $0, supported: configuration.supportedVersion, at: endpoint))
            }
        case .nameTaken:
            return .stop(.nameTaken(view.own.name, by: refusal.holder, at: Endpoint(refusal.detail) ?? endpoint))
        case .forgotten: return .stop(.forgotten)
        case .foreignCluster: return nil
        }
    }

    // MARK: As a member

    /// Ends the search, because the node has formed or joined a cluster.
    mutating func start(isFounder: Bool, now: Instant, using numbers: inout NumberSource) {
        joinPull.end()
        contacts.endMerging(now: now)
        hasResumed = isFounder && configuration.mayResume
        nextLostCall = now.advanced(byMilliseconds: numbers.jittered(lostSeedIntervalMilliseconds))
        nextLostResolve = now.advanced(byMilliseconds: configuration.lostSeedRetryMilliseconds / 2)
    }

    /// Invites the nodes that are still seeking, so that they need not wait for their next retry.
    mutating func inviteWaiting(view: MemberView, output: inout MembershipOutput) {
        for endpoint in contacts.takeWaiting() {
            sendHello(to: endpoint, nonce: 0, seesReceiver: false, view: view, output: &output)
        }
        for contact in contacts.contacts where !contact.isSelf {
            guard let record = contact.answer?.record, !view.knows(record.id) else { continue }
            invite(contact.endpoint, view: view, output: &output)
        }
    }

    /// Whether this is the reply to a hello of this process, and so shows who has the address now.
    func isReplyToOwnHello(_ received: ReceivedHello) -> Bool {
        received.isReply && contacts.isOwn(nonce: received.hello.nonce)
    }

    /// Records which member has answered at a contact's address.
    mutating func noteMemberReply(_ hello: GossipHello) {
        contacts.noteMember(nonce: hello.nonce, name: hello.record.name)
    }

    /// Whether the sender's program allows it in this member's cluster. If not, it is refused here.
    mutating func admitsProgram(
        _ received: ReceivedHello,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Bool {
        let required = view.clusterVersion.requiredOfMembers
        if received.hello.supportedVersion < (received.hello.joined ? .oldest : required) {
            logOldProgram(received, view: view, now: now, output: &output)
            let detail = VersionRefusal.detail(required: required)
            received.refuse(.configuration, detail: detail, holder: view.own.id, output: &output)
            return false
        }
        return true
    }

    private mutating func logOldProgram(
        _ received: ReceivedHello,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) {
        guard versionLogThrottle.take(received.endpoint, now: now) else { return }
        let event = MembershipEvent.rejectedVersion(
            name: received.hello.record.name,
            at: received.endpoint,
            supported: received.hello.supportedVersion,
            required: view.clusterVersion.requiredOfMembers
        )
        output.log(event)
    }

    private var lostSeedIntervalMilliseconds: UInt64 {
        configuration.clusterRules.listensBeforeBootstrap
            ? configuration.lostSeedCallMilliseconds : configuration.lostSeedRetryMilliseconds
    }

    /// Calls the seeds that are not living members, if that is due. The sides of a partition meet again through them, and
    /// a reinstalled seed learns that its cluster exists.
    mutating func callLostSeeds(
        view: MemberView,
        now: Instant,
        using numbers: inout NumberSource,
        output: inout MembershipOutput
    ) {
        guard nextLostCall <= now else { return }
        nextLostCall = now.advanced(byMilliseconds: max(1, numbers.jittered(lostSeedIntervalMilliseconds)))
        let most = configuration.lostSeedTriesMax
        guard Int.random(in: 0..<view.aliveCount, using: &numbers) < most else { return }
        let living = view.livingOthers
        // A group's name may have shown other machines another list, so that they have formed a cluster of their own.
        if living.isEmpty || configuration.hasGroupSeed, nextLostResolve <= now {
            nextLostResolve = now.advanced(byMilliseconds: numbers.jittered(configuration.lostSeedRetryMilliseconds))
            for index in contacts.seeds.indices where contacts.seeds[index].isName {
                resolveSeed(index, now: now, using: &numbers, output: &output)
            }
        }
        let lost = contacts.contacts.filter { contact in
            !contact.isSelf && (contact.isSeed || living.isEmpty || isMissingSinceResuming(contact, view: view))
                && !living.contains {
                    let record = view[$0]
                    return record.cluster == contact.endpoint || record.id == contact.answer?.record.id
                }
        }
        for contact in lost.shuffled(using: &numbers).prefix(most) {
            sendHello(to: contact.endpoint, nonce: contact.nonce, seesReceiver: true, view: view, output: &output)
        }
    }

    /// Whether a remembered peer is still unknown here. It may have resumed in another group, with no seed in either.
    private func isMissingSinceResuming(_ contact: SeedContact, view: MemberView) -> Bool {
        hasResumed && contact.memberName == nil && !view.table.peers.contains { $0.record.cluster == contact.endpoint }
    }

    // MARK: Other clusters

    /// Whether a hello may have any effect on the membership; see `StrangerFilter`. If not, it is answered here.
    mutating func screen(
        _ received: ReceivedHello,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Bool {
        let hello = received.hello
        if !hello.wasMember { bootstrap.noteBlankNode(at: hello.record.cluster) }
        guard let objection = strangerFilter.check(received, contacts: contacts, view: view, now: now, output: &output)
        else { return true }
        let entry = objection.entry
        if entry.isStranger { hellosFromStrangers &+= 1 }
        if !received.isReply {
            reply(to: received, seesReceiver: false, view: view, output: &output)
        } else if objection.isDecisionDue {
            sendDecision(about: entry, view: view, output: &output)
        }
        // Until both have decided, this may be the cluster of a reinstalled seed.
        if view.stage == .seeking, !entry.isStranger, hello.joined || hello.wasMember {
            bootstrap.noteMember(at: hello.record.cluster, now: now)
        }
        if entry.isAccepted != true { resolveSeeds(for: entry, repeats: true, now: now, output: &output) }
        return false
    }

    /// Takes the result of a lookup, and decides again about the nodes that are not accepted.
    mutating func resolved(
        _ seed: HostAndPort,
        to addresses: [Endpoint],
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) {
        contacts.resolved(seed, to: addresses, now: now)
        if configuration.hasGroupSeed { groupHistory.note(addresses.isEmpty ? [] : contacts.list, now: now) }
        for entry in strangerFilter.unaccepted(now: now) {
            switch strangerFilter.review(entry, contacts: contacts, view: view, now: now, output: &output) {
            case .unchanged: break
            case .needsLookup: resolveSeeds(for: entry, repeats: false, now: now, output: &output)
            case .decided(let entry): sendDecision(about: entry, view: view, output: &output)
            }
        }
    }

    /// - Parameter repeats: also resolve the names that were resolved for this entry a while ago.
    private mutating func resolveSeeds(
        for entry: Introductions.Entry,
        repeats: Bool,
        now: Instant,
        output: inout MembershipOutput
    ) {
        for (index, seed) in contacts.seeds.enumerated() where seed.isName && seed.openLookups.isEmpty {
            let age = seed.lastLookup.map { now.milliseconds(since: $0.began) } ?? .max
            guard !seed.isResolved(since: entry.firstHeard) || (repeats && age >= StrangerFilter.recheckMilliseconds)
            else { continue }
            output.append(.resolve(contacts.beginLookup(index, now: now)))
        }
    }

    private func sendDecision(about entry: Introductions.Entry, view: MemberView, output: inout MembershipOutput) {
        let isSeen = contacts.hasAnswer(from: entry.sender.node)
        let nonce = contacts.isOwn(nonce: entry.nonce) ? entry.nonce : contacts.invitationNonce
        let hello = makeHello(nonce: nonce, seesReceiver: isSeen, to: entry.endpoint, view: view)
        output.send(.hello(hello), to: entry.endpoint, target: entry.sender.node)
    }

    /// Takes a datagram with another cluster name. A hello is refused with this cluster's name, so that the other side
    /// can log it.
    mutating func receiveForeign(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        view: MemberView,
        output: inout MembershipOutput
    ) {
        guard view.isActive else { return }
        switch datagram.message {
        case .hello(let hello):
            logForeign(hello.clusterName, at: endpoint, output: &output)
            let refusal = GossipRefusal(
                nonce: hello.nonce,
                reason: .foreignCluster,
                detail: configuration.clusterName,
                holder: view.own.id
            )
            output.send(.refuse(refusal), to: endpoint, target: datagram.sender)
        case .refuse(let refusal) where refusal.reason == .foreignCluster && datagram.target == view.own.id:
            guard contacts.noteForeignCluster(refusal.detail, nonce: refusal.nonce) else { return }
            logForeign(refusal.detail, at: endpoint, output: &output)
        default: break
        }
    }

    /// Logs a foreign cluster once per address.
    private mutating func logForeign(_ name: String, at endpoint: Endpoint, output: inout MembershipOutput) {
        if foreignLogged.contains(endpoint) { return }
        if foreignLogged.count >= configuration.contactsMax { foreignLogged.removeFirst() }
        foreignLogged.append(endpoint)
        output.log(.rejectedCluster(name: name, at: endpoint))
    }

    // MARK: Other processes with this node's id

    /// Takes a record of this node's id with a lower generation, and calls its address if it may still be running.
    mutating func noteEarlierGeneration(
        _ record: MemberRecord,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) {
        guard configuration.clusterRules.runningNodeWins, record.isLiving, record.cluster != view.own.cluster else {
            return
        }
        if view.stage == .seeking {
            bootstrap.noteIDInUse(at: record.cluster, now: now)
            // Members do not answer the hello until the record is down, so backing off would delay the join.
            contacts.retry(by: now.advanced(byMilliseconds: configuration.seedRetryMilliseconds))
        }
        call(record.cluster, view: view, now: now, output: &output)
    }

    /// Takes a datagram under this node's id: an echo, or one from another process.
    mutating func receiveFromOwnID(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Action? {
        guard view.isActive else { return nil }
        if case .hello(let hello) = datagram.message, hello.record.cluster == view.own.cluster {
            guard datagram.senderGeneration == view.own.generation else { return nil }
            contacts.markSelf(nonce: hello.nonce)
            return evaluate(view: view, now: now)
        }
        guard configuration.clusterRules.runningNodeWins else { return nil }
        return settleClaim(datagram, from: endpoint, view: view, now: now, output: &output)
    }

    /// Decides which of two processes keeps the id.
    private mutating func settleClaim(
        _ datagram: GossipDatagram,
        from endpoint: Endpoint,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Action? {
        let own = IdentityClaim(
            isMember: view.stage == .joined,
            generation: view.own.generation,
            address: view.own.cluster
        )
        guard let other = IdentityClaim(of: datagram, from: endpoint, against: own) else { return nil }
        // A delayed hello from this node's own previous run looks like a rival's, so the loser asks back first.
        let (nonce, isConfirmed): (UInt32, Bool) =
            switch datagram.message {
            case .hello(let hello): (hello.nonce, false)
            case .helloReply(let hello): (0, contacts.isOwn(nonce: hello.nonce))
            default: (0, true)
            }
        if own.wins(against: other) {
            let reply = makeHello(nonce: nonce, seesReceiver: false, to: endpoint, view: view)
            output.send(.helloReply(reply), to: endpoint, target: view.own.id)
        } else if isConfirmed {
            return .stop(.clone(of: other.address))
        } else {
            call(endpoint, view: view, now: now, output: &output)
        }
        return nil
    }
}
