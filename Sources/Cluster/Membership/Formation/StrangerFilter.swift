import ClusterCore

/// Keeps clusters with one name and key apart, although one reuses the addresses of the other.
///
/// All other datagrams name their receiver's id, so only a hello can introduce two nodes. It is accepted if either of the
/// two has evidence that they belong together: it knows the other's id, both have the same cluster id, or the seeds show it
/// (`SeedEvidence`). A seed's name counts only by a lookup that began after the other node was first heard at that address.
///
/// Each hello carries the sender's evidence and decision (`GossipAffiliation`). One without them passes here, and is
/// then refused for its version.
struct StrangerFilter: Sendable {
    /// A hello that must have no effect on the membership, because the two nodes have not accepted each other.
    struct Objection {
        var entry: Introductions.Entry
        /// Whether the sender has yet to learn this node's decision.
        var isDecisionDue: Bool
    }

    /// The result of another look at an undecided node.
    enum Review {
        case unchanged
        case needsLookup
        /// The other node must be sent this decision.
        case decided(Introductions.Entry)
    }

    /// While a stranger keeps calling, it is called back and the seeds are resolved at this interval, because DNS may be late.
    static let recheckMilliseconds: UInt64 = 2000

    @Boxed private var configuration: MembershipConfiguration
    /// The id of the cluster whose log this node follows, or followed before this start.
    var clusterID: UInt64?
    private var introductions = Introductions()

    init(_ configuration: MembershipConfiguration) {
        _configuration = Boxed(configuration)
        clusterID = configuration.clusterID
    }

    /// The nodes of other clusters that were heard in the last minute, by address.
    func strangers(view: MemberView, now: Instant) -> [Stranger] {
        introductions.current(at: now).filter { $0.isStranger && !view.knows($0.sender.node) }
            .map { Stranger(name: $0.name, endpoint: $0.endpoint) }.sorted { $0.endpoint < $1.endpoint }
    }

    func isStranger(at endpoint: Endpoint) -> Bool { introductions[endpoint]?.isStranger == true }

    /// Whether no hello has recently come from an address.
    func isRecheckDue(at endpoint: Endpoint, now: Instant) -> Bool {
        introductions[endpoint].map { now.milliseconds(since: $0.lastHeard) >= Self.recheckMilliseconds } ?? true
    }

    /// The recent senders of hellos that this node has not accepted.
    func unaccepted(now: Instant) -> [Introductions.Entry] {
        introductions.current(at: now).filter { $0.isAccepted != true }
    }

    /// The affiliation that this node's hellos to an address carry.
    func affiliation(for endpoint: Endpoint, contacts: SeedContacts) -> GossipAffiliation? {
        guard configuration.clusterRules.mergesNeedSeeds else { return nil }
        let namesReceiver = contacts.seeds.contains { $0.names([endpoint]) && !$0.isName }
        let decision = introductions[endpoint].flatMap { entry in
            entry.isAccepted.map {
                GossipAffiliation.Decision(subject: entry.sender, isAccepted: $0, isNamed: entry.isNamed == true)
            }
        }
        return GossipAffiliation(clusterID: clusterID, namesReceiver: namesReceiver, decision: decision)
    }

    /// Decides about the sender of a hello. Returns nil if the hello may take effect.
    mutating func check(
        _ received: ReceivedHello,
        contacts: SeedContacts,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Objection? {
        guard configuration.clusterRules.mergesNeedSeeds, let theirs = received.hello.affiliation else {
            introductions.remove(at: received.endpoint)
            return nil
        }
        var entry = introduction(by: received, contacts: contacts, view: view, now: now)
        let wasStranger = entry.isStranger
        let ownGeneration = NodeGeneration(node: view.own.id, generation: view.own.generation)
        let decision = theirs.decision.flatMap { $0.subject == ownGeneration ? $0 : nil }
        let isWelcome = decision?.isAccepted == true
        let before = entry.isAccepted
        if decision?.isAccepted == false { entry.hasRejected = true }
        entry.namesThisNode = theirs.namesReceiver || decision?.isNamed == true
        entry.isNamed = contacts.seedsName(entry)
        let isKnown = before == true || isWelcome || knows(entry, contacts: contacts, view: view)
        entry.isAccepted = isKnown ? true : seedsAccept(entry, contacts: contacts, view: view, now: now)
        // Two blank nodes have nothing to merge. They learn whether their seeds agree, and decide when one has a cluster.
        let areLinked = entry.isNamed == true || entry.namesThisNode || entry.isOfSameGroup
        let areBothBlank = isBlank(view) && entry.isBlank && areLinked
        if areBothBlank, entry.isAccepted == false { entry.isAccepted = nil }
        store(entry, wasStranger: wasStranger, output: &output)
        if areBothBlank { return nil }
        // A reply admits this node only if its sender has accepted it.
        if entry.isAccepted == true, isWelcome || !received.isReply { return nil }
        return Objection(entry: entry, isDecisionDue: entry.isAccepted == true || entry.isAccepted != before)
    }

    /// Decides again about a node that is not accepted, after a lookup has ended.
    mutating func review(
        _ before: Introductions.Entry,
        contacts: SeedContacts,
        view: MemberView,
        now: Instant,
        output: inout MembershipOutput
    ) -> Review {
        guard let isNamed = contacts.seedsName(before) else { return .needsLookup }
        var entry = before
        entry.isNamed = isNamed
        entry.isAccepted = seedsAccept(entry, contacts: contacts, view: view, now: now)
        guard entry.isAccepted != before.isAccepted || isNamed != before.isNamed else { return .unchanged }
        store(entry, wasStranger: before.isStranger, output: &output)
        return entry.isAccepted == nil ? .unchanged : .decided(entry)
    }

    private func introduction(
        by received: ReceivedHello,
        contacts: SeedContacts,
        view: MemberView,
        now: Instant
    ) -> Introductions.Entry {
        let (hello, record, endpoint) = (received.hello, received.hello.record, received.endpoint)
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
        if received.isReply, let contact = contacts.contacts.first(where: { $0.nonce == hello.nonce }) {
            entry.addresses.insert(contact.endpoint)
            entry.nonce = contact.nonce
        }
        (entry.clusterID, entry.isBlank) = (hello.affiliation?.clusterID, !hello.joined && !hello.wasMember)
        entry.isOfSameGroup = contacts.isOfSameGroup(hello)
        entry.hasSeeds = hello.seedListHash != 0
        entry.seedListHash = entry.hasSeeds ? hello.seedListHash : SeedContacts.hash(of: [record.cluster])
        entry.resemblesMember =
            !entry.hasSeeds && entry.isBlank
            && view.table.peers.contains { $0.record.cluster == record.cluster && $0.record.name == record.name }
        return entry
    }

    private func knows(_ entry: Introductions.Entry, contacts: SeedContacts, view: MemberView) -> Bool {
        let id = entry.sender.node
        if view.knows(id) || configuration.rememberedIDs.contains(id) { return true }
        if let clusterID { return clusterID == entry.clusterID }
        // A data directory from before release 0.3 may identify its cluster by nothing but addresses.
        return (configuration.wasMember || contacts.seeds.isEmpty)
            && contacts.contacts.contains { $0.isRemembered && entry.addresses.contains($0.endpoint) }
    }

    private func isBlank(_ view: MemberView) -> Bool { view.stage == .seeking && clusterID == nil }

    private func seedsAccept(
        _ entry: Introductions.Entry,
        contacts: SeedContacts,
        view: MemberView,
        now: Instant
    ) -> Bool? {
        SeedEvidence(
            contacts: contacts,
            introductions: introductions,
            own: view.own.cluster,
            isBlank: isBlank(view),
            now: now
        )
        .accepts(entry)
    }

    private mutating func store(_ entry: Introductions.Entry, wasStranger: Bool, output: inout MembershipOutput) {
        introductions.store(entry)
        guard entry.isStranger, !wasStranger else { return }
        output.log(.rejectedStranger(Stranger(name: entry.name, endpoint: entry.endpoint)))
    }
}
