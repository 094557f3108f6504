import ClusterCore

/// One seed as the operator wrote it.
struct Seed: Sendable {
    var host: HostAndPort
    /// Nil until a name is resolved for the first time.
    var addresses: [Endpoint]?
    /// When to resolve again; never for an address.
    var nextResolve: Instant
    /// The start times of the lookups that have no result yet, the oldest first.
    var openLookups: [Instant] = []
    /// The last lookup that has ended. If it has failed, `addresses` are those of an earlier one.
    var lastLookup: (began: Instant, hasFailed: Bool)?

    var isName: Bool { nextResolve != .distantFuture }

    /// The addresses that count as nodes. A name can have one of each IP version for a node, which listens on only one.
    func nodeAddresses(like own: IPAddress) -> [Endpoint] {
        let alike = (addresses ?? []).filter { $0.address.isV4 == own.isV4 }
        return alike.isEmpty ? addresses ?? [] : alike
    }

    func names(_ endpoints: Set<Endpoint>) -> Bool { addresses?.contains(where: endpoints.contains) == true }

    /// Whether the seed needs no lookup, or a lookup that began at or after that time has ended.
    func isResolved(since time: Instant) -> Bool { lastLookup.map { $0.began >= time } ?? !isName }
}

/// An address where a member may be: a seed's, a remembered peer's, or one that a group's name has shown to another machine.
struct SeedContact: Sendable {
    let endpoint: Endpoint
    var isSeed: Bool
    let isRemembered: Bool
    /// Matches an answer to its hello.
    let nonce: UInt32
    /// The node itself, by its address or by the echo of its own hello.
    var isSelf: Bool
    var nextTry: Instant
    var backoffMilliseconds: UInt64
    var answer: SeedAnswer?
    var foreignCluster: String?
    /// The member that has responded at this address since this node joined.
    var memberName: String?
    /// It is in the listing of a seed, or of a contact for which this holds.
    var isMerged = false

    /// Whether it is in the list that the founders must agree on.
    var isFounder: Bool { isSeed || isMerged }

    /// A seed's address of the other IP version. It may lead to a cluster, but a bootstrap does not wait for it.
    var isSpare: Bool { !isFounder && !isRemembered }

    /// The last answer, unless it is older than the longest backoff.
    func freshAnswer(_ configuration: MembershipConfiguration, now: Instant) -> SeedAnswer? {
        guard let answer, now.milliseconds(since: answer.at) < configuration.seedRetryMostMilliseconds else {
            return nil
        }
        return answer
    }
}

/// A contact's last answer.
struct SeedAnswer: Sendable {
    var record: MemberRecord
    var at: Instant
    var joined: Bool
    var seesMe: Bool
    var seedListHash: UInt64
    var supportedVersion: ClusterVersion
    /// Whether the answer came over TCP.
    var isStreamed: Bool
    /// The machines that the name of this node's group has shown to the contact.
    var listing: [Endpoint]
}

/// The addresses at which a node looks for its cluster, and their last answers.
///
/// The name of a group may show each machine only a part of the others. A seeking node therefore adds the machines that
/// its contacts were shown, until none adds another. Machines that reach each other in this way get the same list. Each
/// contact reports only its own answer, so a machine leaves the lists when the name no longer shows it to anybody.
struct SeedContacts: Sendable {
    /// The most contacts in a group, and so the most machines that can form one together.
    static let groupMachinesMax = 256

    /// Hash of the only seed if that is a group; otherwise nil.
    let groupTag: UInt64?
    private(set) var seeds: [Seed]
    private(set) var contacts: [SeedContact] = []
    /// Seeking nodes that are not contacts. They are invited as soon as this node is part of a cluster.
    private(set) var waiting: [Endpoint] = []

    private let own: Endpoint
    private let limit: Int
    /// The nonce of hellos that answer an invitation.
    let invitationNonce: UInt32
    private var nextNonce: UInt32

    /// - Parameter firstNonce: at least 1. It must differ between the node's generations, so that a reply to an earlier
    ///   generation does not match.
    init(
        seeds: [HostAndPort],
        remembered: [Endpoint],
        own: Endpoint,
        limit: Int,
        isGroup: Bool = false,
        firstNonce: UInt32,
        now: Instant
    ) {
        groupTag = isGroup ? seeds.first.map { KeyHash.hash(Array($0.description.lowercased().utf8)) } : nil
        self.own = own
        self.limit = limit
        self.seeds = []
        self.invitationNonce = firstNonce
        self.nextNonce = firstNonce + 1
        for host in seeds where !self.seeds.contains(where: { $0.host == host }) && self.seeds.count < limit {
            if let address = IPAddress(host.host) {
                let endpoint = Endpoint(address, port: host.port)
                self.seeds.append(Seed(host: host, addresses: [endpoint], nextResolve: .distantFuture))
                addContact(endpoint, isSeed: true, isRemembered: false, now: now)
            } else {
                self.seeds.append(Seed(host: host, addresses: nil, nextResolve: now))
            }
        }
        for endpoint in remembered where endpoint != own {
            addContact(endpoint, isSeed: false, isRemembered: true, now: now)
        }
    }

    var hasRemembered: Bool { contacts.contains { $0.isRemembered } }

    /// Whether the seeds name no other node. The remembered peers then serve as the seed list.
    var isAloneInList: Bool {
        seeds.allSatisfy { $0.addresses?.isEmpty == false } && contacts.allSatisfy { !$0.isSeed || $0.isSelf }
    }

    var unresolvedCount: Int { seeds.count { $0.addresses?.isEmpty ?? true } }

    var nextDeadline: Instant {
        var deadline = Instant.distantFuture
        for seed in seeds { deadline = min(deadline, seed.nextResolve) }
        for contact in contacts where !contact.isSelf { deadline = min(deadline, contact.nextTry) }
        return deadline
    }

    mutating func scheduleResolve(_ index: Int, at next: Instant) { seeds[index].nextResolve = next }

    /// Returns the name to resolve.
    mutating func beginLookup(_ index: Int, now: Instant) -> HostAndPort {
        seeds[index].openLookups.append(now)
        return seeds[index].host
    }

    /// Stores the result of a lookup. Contacts that no seed names any more are dropped; the others keep their answers.
    mutating func resolved(_ host: HostAndPort, to addresses: [Endpoint], now: Instant) {
        guard let index = seeds.firstIndex(where: { $0.host == host }), IPAddress(host.host) == nil else { return }
        let began = seeds[index].openLookups.isEmpty ? now : seeds[index].openLookups.removeFirst()
        seeds[index].lastLookup = (began, addresses.isEmpty)
        // A failed look-up says nothing about addresses that were good before.
        if addresses.isEmpty && seeds[index].addresses != nil { return }
        seeds[index].addresses = Array(addresses.prefix(limit))
        refreshContacts(now: now)
    }

    /// Makes the contacts follow the seeds' addresses and the listings.
    private mutating func refreshContacts(now: Instant) {
        let all = seeds.flatMap { $0.addresses ?? [] }
        let counted = seeds.flatMap { $0.nodeAddresses(like: own.address) }
        let merged = mergeListings(from: counted)
        for index in contacts.indices {
            contacts[index].isSeed = counted.contains(contacts[index].endpoint)
            contacts[index].isMerged = merged.contains(contacts[index].endpoint)
        }
        contacts.removeAll { $0.isSpare && !all.contains($0.endpoint) }
        for endpoint in counted { addContact(endpoint, isSeed: true, isRemembered: false, now: now) }
        for endpoint in all { addContact(endpoint, isSeed: false, isRemembered: false, now: now) }
        for endpoint in merged { addContact(endpoint, isSeed: false, isRemembered: false, isMerged: true, now: now) }
    }

    /// The further machines in the listings of these, in the listings of those, and so on.
    private func mergeListings(from first: [Endpoint]) -> [Endpoint] {
        var (found, known, next) = (first, Set(first), 0)
        while next < found.count, found.count < limit {
            let current = found[next]
            let listing = contacts.first { $0.endpoint == current }?.answer?.listing ?? []
            for endpoint in listing where known.insert(endpoint).inserted { found.append(endpoint) }
            next += 1
        }
        return Array(found.dropFirst(first.count))
    }

    /// Drops the contacts that only other machines were shown, because this node is now part of a cluster.
    mutating func endMerging(now: Instant) {
        guard groupTag != nil else { return }
        for index in contacts.indices { contacts[index].answer?.listing = [] }
        refreshContacts(now: now)
    }

    func isOfSameGroup(_ hello: GossipHello) -> Bool { groupTag != nil && hello.group?.tag == groupTag }

    private func listing(in hello: GossipHello) -> [Endpoint] { isOfSameGroup(hello) ? hello.group?.listing ?? [] : [] }

    private mutating func addContact(
        _ endpoint: Endpoint,
        isSeed: Bool,
        isRemembered: Bool,
        isMerged: Bool = false,
        now: Instant
    ) {
        if let index = contacts.firstIndex(where: { $0.endpoint == endpoint }) {
            if isSeed { contacts[index].isSeed = true }
            return
        }
        guard contacts.count < limit else { return }
        // The own host name often resolves to a loopback address.
        let isSelf =
            endpoint == own
            || (endpoint.address.isLoopback && !own.address.isLoopback && endpoint.port == own.port)
        contacts.append(
            SeedContact(
                endpoint: endpoint,
                isSeed: isSeed,
                isRemembered: isRemembered,
                nonce: nextNonce,
                isSelf: isSelf,
                nextTry: now,
                backoffMilliseconds: 0,
                answer: nil,
                foreignCluster: nil,
                memberName: nil,
                isMerged: isMerged
            )
        )
        nextNonce += 1
    }

    /// Whether a seed names that node. Nil if that depends on a lookup that has yet to end.
    func seedsName(_ entry: Introductions.Entry) -> Bool? {
        for seed in seeds where seed.names(entry.addresses) {
            // Only a lookup that began after the node was heard shows who has the address now.
            if !seed.isName { return true }
            // Without DNS, a reinstalled seed that has no seeds itself would start a second cluster.
            let isTrusted = seed.lastLookup?.hasFailed == false || entry.resemblesMember
            if isTrusted, seed.isResolved(since: entry.firstHeard) { return true }
        }
        return seeds.allSatisfy { $0.isResolved(since: entry.firstHeard) } ? false : nil
    }

    /// Whether a hello of this run had this nonce.
    func isOwn(nonce: UInt32) -> Bool { nonce == invitationNonce || contacts.contains { $0.nonce == nonce } }

    /// Ends the backoff of all contacts, and calls each by this time.
    mutating func retry(by deadline: Instant) {
        for index in contacts.indices where !contacts[index].isSelf {
            contacts[index].backoffMilliseconds = 0
            contacts[index].nextTry = min(contacts[index].nextTry, deadline)
        }
    }

    /// Sets the time of the next hello to a contact.
    mutating func scheduleHello(_ index: Int, at next: Instant, backoffMilliseconds: UInt64) {
        contacts[index].nextTry = next
        contacts[index].backoffMilliseconds = backoffMilliseconds
    }

    /// Whether a contact has answered with this id.
    func hasAnswer(from id: NodeID) -> Bool { contacts.contains { $0.answer?.record.id == id } }

    /// Stores the reply to a contact's hello.
    mutating func noteReply(_ hello: GossipHello, isStreamed: Bool, now: Instant) {
        guard let index = contacts.firstIndex(where: { $0.nonce == hello.nonce }) else { return }
        let known = contacts[index].answer?.record
        let listed = listing(in: hello)
        let hasNewListing = listed != (contacts[index].answer?.listing ?? [])
        contacts[index].foreignCluster = nil
        contacts[index].answer = SeedAnswer(
            record: hello.record,
            at: now,
            joined: hello.joined,
            seesMe: hello.seesReceiver,
            seedListHash: hello.seedListHash,
            supportedVersion: hello.supportedVersion,
            isStreamed: isStreamed,
            listing: listed
        )
        if hasNewListing { refreshContacts(now: now) }
        guard known?.id != hello.record.id || known?.generation != hello.record.generation else { return }
        // The sender must learn at once that its hello arrived, and the others that the resolved seed list has changed.
        for other in contacts.indices where contacts[other].answer != nil {
            contacts[other].nextTry = min(contacts[other].nextTry, now.advanced(byMilliseconds: 10))
        }
    }

    /// Records an incoming hello, which shows the sender's view. Only a reply proves that this node reaches it.
    mutating func noteCall(_ hello: GossipHello, at endpoint: Endpoint, now: Instant) {
        let listed = listing(in: hello)
        var (isContact, hasNewListing) = (false, false)
        for index in contacts.indices {
            let contact = contacts[index]
            if let answer = contact.answer, answer.record.id == hello.record.id {
                isContact = true
                contacts[index].answer?.joined = hello.joined
                contacts[index].answer?.seesMe = hello.seesReceiver
                contacts[index].answer?.seedListHash = hello.seedListHash
                contacts[index].answer?.listing = listed
                if answer.listing != listed { hasNewListing = true }
                if answer.record.generation != hello.record.generation {
                    contacts[index].answer = nil
                    contacts[index].nextTry = now
                }
            } else if contact.endpoint == endpoint || contact.endpoint == hello.record.cluster {
                isContact = true
                scheduleHello(index, at: now, backoffMilliseconds: 0)
            }
        }
        if !isContact { wait(endpoint) }
        if hasNewListing { refreshContacts(now: now) }
    }

    /// Records that a contact belongs to a cluster with another name. Returns whether that is new.
    mutating func noteForeignCluster(_ name: String, nonce: UInt32) -> Bool {
        guard let index = contacts.firstIndex(where: { $0.nonce == nonce }), contacts[index].foreignCluster != name
        else { return false }
        contacts[index].foreignCluster = name
        return true
    }

    mutating func markSelf(nonce: UInt32) {
        for index in contacts.indices where contacts[index].nonce == nonce { contacts[index].isSelf = true }
    }

    mutating func noteMember(nonce: UInt32, name: String) {
        for index in contacts.indices where contacts[index].nonce == nonce { contacts[index].memberName = name }
    }

    private mutating func wait(_ endpoint: Endpoint) {
        if waiting.contains(endpoint) { return }
        if waiting.count == limit { waiting.removeFirst() }
        waiting.append(endpoint)
    }

    mutating func takeWaiting() -> [Endpoint] {
        defer { waiting = [] }
        return waiting
    }

    // MARK: The list as all its nodes see it

    /// The nodes that this node's own seeds name.
    var list: [Endpoint] { addresses { $0.isSeed } }

    /// The same with the merged listings.
    private var founders: [Endpoint] { addresses { $0.isFounder } }

    /// One address per node: the advertised one for this node and those that answered, and the configured one for the
    /// others.
    private func addresses(where isIncluded: (SeedContact) -> Bool) -> [Endpoint] {
        var known: Set<Endpoint> = []
        return contacts.filter(isIncluded)
            .map { $0.isSelf ? own : $0.answer?.record.cluster ?? $0.endpoint }
            .filter { known.insert($0).inserted }
    }

    /// How many nodes the list has, and whether this node is one of them.
    var listSize: (total: Int, hasSelf: Bool) {
        if isAloneInList { return (contacts.count { !$0.isSelf && !$0.isSpare } + 1, true) }
        return (founders.count + unresolvedCount, contacts.contains { $0.isSelf && $0.isFounder })
    }

    /// Equal for equal lists; never 0 for a list.
    var listHash: UInt64 { seeds.isEmpty ? 0 : Self.hash(of: founders, unresolvedCount: unresolvedCount) }

    /// The hash of a node that starts now with these seeds. It lacks the earlier addresses of names that no longer resolve.
    var newcomerListHash: UInt64 {
        let current = seeds.filter { $0.addresses?.isEmpty == false && $0.lastLookup?.hasFailed != true }
        let named = addresses { contact in contact.isSeed && current.contains { $0.names([contact.endpoint]) } }
        return Self.hash(of: named, unresolvedCount: seeds.count - current.count)
    }

    static func hash(of list: [Endpoint], unresolvedCount: Int = 0) -> UInt64 {
        var hash = KeyHash.mix(UInt64(unresolvedCount) &+ 1)
        for endpoint in list.sorted() { hash = KeyHash.hash(Array(endpoint.description.utf8), seed: hash) }
        return hash | 1
    }
}
