package import ClusterCore

// Clusters with one name and key stay apart, although one reuses the addresses of the other.
//
// All other datagrams name their receiver's id, so only a hello can introduce two nodes. It is accepted if either of the two
// has evidence that they belong together: it knows the other's id, both have the same cluster id, or its seeds name the
// other's address. A seed's name counts only by a lookup that began after the other node was first heard at that address.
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
            entry.isAccepted.map { GossipAffiliation.Decision(subject: entry.sender, isAccepted: $0) }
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
        let decision = theirs.decision.flatMap { $0.subject == ownGeneration ? $0.isAccepted : nil }
        let isWelcome = theirs.namesReceiver || decision == true
        let before = entry.isAccepted
        if decision == false { entry.hasRejected = true }
        entry.isAccepted = before == true || isWelcome || knows(entry, theirs) ? true : seedsName(entry)
        store(entry, wasStranger: wasStranger, effects: &effects)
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
            guard let isAccepted = seedsName(entry) else {
                resolveSeeds(for: entry, repeats: false, now: now, effects: &effects)
                continue
            }
            guard isAccepted != entry.isAccepted else { continue }
            entry.isAccepted = isAccepted
            store(entry, wasStranger: false, effects: &effects)
            sendDecision(about: entry, now: now, effects: &effects)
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
        entry.resemblesMember =
            hello.seedListHash == 0 && !hello.joined && !hello.wasMember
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

    /// Nil if that depends on a lookup that has yet to end.
    private func seedsName(_ entry: Introductions.Entry) -> Bool? {
        for seed in contacts.seeds where seed.names(entry.addresses) {
            // Only a lookup that began after the node was heard shows who has the address now.
            if !seed.isName { return true }
            // Without DNS, a reinstalled seed that has no seeds itself would start a second cluster.
            let isTrusted = seed.lastLookup?.hasFailed == false || entry.resemblesMember
            if isTrusted, seed.isResolved(since: entry.firstHeard) { return true }
        }
        return contacts.seeds.allSatisfy { $0.isResolved(since: entry.firstHeard) } ? false : nil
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
