package import ClusterCore

// Clusters with one name and key stay apart, although one reuses the addresses of the other.
//
// All other datagrams name their receiver's id, so only a hello can introduce two nodes. It is accepted if either of the two
// has evidence that they belong together: it knows the other's id, both have the same cluster id, or the seeds show it
// (`SeedEvidence`). A seed's name counts only by a lookup that began after the other node was first heard at that address.
//
// Each hello carries the sender's evidence and decision (`GossipAffiliation`). Release 0.4 sends none, and merges with
// whoever calls it, so its hellos are always accepted.

extension Membership {
    /// While a stranger keeps calling, it is called back and the seeds are resolved at this interval, because DNS may be late.
    private static let recheckMilliseconds: UInt64 = 2000

    /// The nodes of other clusters that were heard in the last minute, by address.
    package func strangers(now: Instant) -> [Stranger] {
        introductions.current(at: now).filter { $0.isStranger && table[$0.sender.node] == nil }
            .map { Stranger(name: $0.name, endpoint: $0.endpoint) }.sorted { $0.endpoint < $1.endpoint }
    }

    /// Handles a TCP connection that was meant for the previous node at this address. A hello identifies both sides.
    package mutating func noteMisdirectedCall(
        by caller: NodeID,
        from endpoint: Endpoint,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .joined, configuration.clusterRules.mergesNeedSeeds, table[caller] == nil else { return }
        recheck(endpoint, now: now, effects: &effects)
    }

    /// Calls an address, unless a hello has recently come from there.
    mutating func recheck(_ endpoint: Endpoint, now: Instant, effects: inout [MembershipEffect]) {
        let age = introductions[endpoint].map { now.milliseconds(since: $0.lastHeard) }
        if age ?? .max >= Self.recheckMilliseconds { call(endpoint, now: now, effects: &effects) }
    }

    /// The affiliation that this node's hellos to an address carry.
    func affiliation(for endpoint: Endpoint, now: Instant) -> GossipAffiliation? {
        guard configuration.clusterRules.mergesNeedSeeds else { return nil }
        let namesReceiver = contacts.seeds.contains { $0.names([endpoint]) && !$0.isName }
        let decision = introductions[endpoint].flatMap { entry in
            entry.isAccepted.map {
                GossipAffiliation.Decision(subject: entry.sender, isAccepted: $0, isNamed: entry.isNamed == true)
            }
        }
        return GossipAffiliation(clusterID: configuration.clusterID, namesReceiver: namesReceiver, decision: decision)
    }

    /// Whether a hello may have any effect on the membership. If not, it is answered here.
    mutating func accepts(
        _ hello: GossipHello,
        at endpoint: Endpoint,
        isReply: Bool,
        now: Instant,
        effects: inout [MembershipEffect]
    ) -> Bool {
        guard configuration.clusterRules.mergesNeedSeeds, let theirs = hello.affiliation else {
            introductions.remove(at: endpoint)
            return true
        }
        var entry = introduction(by: hello, at: endpoint, isReply: isReply, now: now)
        let wasStranger = entry.isStranger
        let ownGeneration = NodeGeneration(node: own.id, generation: own.generation)
        let decision = theirs.decision.flatMap { $0.subject == ownGeneration ? $0 : nil }
        let isWelcome = decision?.isAccepted == true
        let before = entry.isAccepted
        if decision?.isAccepted == false { entry.hasRejected = true }
        entry.namesThisNode = theirs.namesReceiver || decision?.isNamed == true
        entry.isNamed = contacts.seedsName(entry)
        entry.isAccepted = before == true || isWelcome || knows(entry, theirs) ? true : seedsAccept(entry, now: now)
        // Two blank nodes have nothing to merge. They learn whether their seeds agree, and decide when one has a cluster.
        let areBothBlank = isBlank && entry.isBlank && (entry.isNamed == true || entry.namesThisNode)
        if areBothBlank, entry.isAccepted == false { entry.isAccepted = nil }
        store(entry, wasStranger: wasStranger, effects: &effects)
        if areBothBlank { return true }
        // A reply admits this node only if its sender has accepted it.
        if entry.isAccepted == true, isWelcome || !isReply { return true }

        statistics.foreignCluster &+= entry.isStranger ? 1 : 0
        if !isReply {
            let reply = makeHello(nonce: hello.nonce, seesReceiver: false, to: endpoint, now: now)
            send(.helloReply(reply), to: endpoint, target: hello.record.id, effects: &effects)
        } else if entry.isAccepted == true || entry.isAccepted != before {
            sendDecision(about: entry, now: now, effects: &effects)
        }
        // Until both have decided, this may be the cluster of a reinstalled seed.
        if stage == .seeking, !entry.isStranger, hello.joined || hello.wasMember {
            bootstrap.noteMember(at: hello.record.cluster, now: now)
        }
        if entry.isAccepted != true { resolveSeeds(for: entry, now: now, effects: &effects) }
        return false
    }

    /// A lookup has ended: decides again about the nodes that are not accepted.
    mutating func reconsiderIntroductions(now: Instant, effects: inout [MembershipEffect]) {
        for var entry in introductions.current(at: now) where entry.isAccepted != true {
            let before = entry
            guard let isNamed = contacts.seedsName(entry) else {
                resolveSeeds(for: entry, repeats: false, now: now, effects: &effects)
                continue
            }
            entry.isNamed = isNamed
            entry.isAccepted = seedsAccept(entry, now: now)
            guard entry.isAccepted != before.isAccepted || isNamed != before.isNamed else { continue }
            store(entry, wasStranger: before.isStranger, effects: &effects)
            if entry.isAccepted != nil { sendDecision(about: entry, now: now, effects: &effects) }
        }
    }

    private func introduction(
        by hello: GossipHello,
        at endpoint: Endpoint,
        isReply: Bool,
        now: Instant
    ) -> Introductions.Entry {
        let record = hello.record
        let sender = NodeGeneration(node: record.id, generation: record.generation)
        var entry =
            introductions.current(at: now).last { $0.endpoint == endpoint && $0.sender == sender }
            ?? Introductions.Entry(
                sender: sender,
                name: record.name,
                endpoint: endpoint,
                addresses: [endpoint, record.cluster],
                firstHeard: now,
                lastHeard: now,
                nonce: contacts.invitationNonce
            )
        entry.lastHeard = now
        if isReply, let contact = contacts.contacts.first(where: { $0.nonce == hello.nonce }) {
            entry.addresses.insert(contact.endpoint)
            entry.nonce = contact.nonce
        }
        (entry.clusterID, entry.isBlank) = (hello.affiliation?.clusterID, !hello.joined && !hello.wasMember)
        entry.hasSeeds = hello.seedListHash != 0
        entry.seedListHash = entry.hasSeeds ? hello.seedListHash : SeedContacts.hash(of: [record.cluster])
        entry.resemblesMember =
            !entry.hasSeeds && entry.isBlank
            && table.peers.contains { $0.record.cluster == record.cluster && $0.record.name == record.name }
        return entry
    }

    private func knows(_ entry: Introductions.Entry, _ theirs: GossipAffiliation) -> Bool {
        let id = entry.sender.node
        if table[id] != nil || configuration.rememberedIDs.contains(id) { return true }
        if let clusterID = configuration.clusterID { return clusterID == theirs.clusterID }
        // A data directory from before release 0.3 may identify its cluster by nothing but addresses.
        return (configuration.wasMember || contacts.seeds.isEmpty)
            && contacts.contacts.contains { $0.isRemembered && entry.addresses.contains($0.endpoint) }
    }

    private var isBlank: Bool { stage == .seeking && configuration.clusterID == nil }

    private func seedsAccept(_ entry: Introductions.Entry, now: Instant) -> Bool? {
        guard configuration.clusterRules.mergesNeedBothSides else { return entry.namesThisNode ? true : entry.isNamed }
        return SeedEvidence(
            contacts: contacts,
            introductions: introductions,
            own: own.cluster,
            isBlank: isBlank,
            now: now
        )
        .accepts(entry)
    }

    /// - Parameter repeats: also resolve the names that were resolved for this entry a while ago.
    private mutating func resolveSeeds(
        for entry: Introductions.Entry,
        repeats: Bool = true,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        for (index, seed) in contacts.seeds.enumerated() where seed.isName && seed.openLookups.isEmpty {
            let isOld = seed.lastLookup.map { now.milliseconds(since: $0.began) >= Self.recheckMilliseconds } ?? true
            guard !seed.isResolved(since: entry.firstHeard) || (repeats && isOld) else { continue }
            effects.append(.resolve(contacts.beginLookup(index, now: now)))
        }
    }

    private mutating func store(_ entry: Introductions.Entry, wasStranger: Bool, effects: inout [MembershipEffect]) {
        introductions.store(entry)
        guard entry.isStranger, !wasStranger else { return }
        effects.append(.event(.rejectedStranger(Stranger(name: entry.name, endpoint: entry.endpoint))))
    }

    private mutating func sendDecision(
        about entry: Introductions.Entry,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        let isSeen = contacts.contacts.contains { $0.answer?.record.id == entry.sender.node }
        let nonce = contacts.isOwn(nonce: entry.nonce) ? entry.nonce : contacts.invitationNonce
        let hello = makeHello(nonce: nonce, seesReceiver: isSeen, to: entry.endpoint, now: now)
        send(.hello(hello), to: entry.endpoint, target: entry.sender.node, effects: &effects)
    }
}
