import CacheStore
import ClusterCore
import PeerProtocol

/// The holder's end of local reads; see `LocalLease`.
///
/// A read that lacks a lease or a grant is forwarded as any other, and never waits for them. A grant request goes with it.
///
/// The node lets no write wait for the holder that has sent it. That is safe because the holder stops using the key before each
/// attempt, and ignores the grants that it has asked for until then. A later request follows the write on the same link, and a
/// node executes a write when it arrives or not at all.
struct LocalReads: ~Copyable {
    private typealias Entry = UnsafeMutablePointer<HeldKeys.Entry>

    /// A key is asked for with the read after this many, if all have found one version.
    private static var readsMin: UInt32 { 2 }
    /// A grant is renewed, and its reads are reported, after this long; after a second if it has had `busyReads`. A node
    /// that evicts fast asks for less.
    private static var refreshMilliseconds: UInt64 { 10_000 }
    private static var busyReads: UInt32 { 64 }
    private static var askMilliseconds: UInt64 { 1000 }
    /// An item is not read locally in the last moments of its life, for which the nodes' times may differ.
    private static var expiryMarginMilliseconds: UInt64 { 300 }
    /// More revocations in one frame come from a flush, a handoff or a pipeline, which waits only once for all of them.
    private static var delayedWritesMax: Int { 16 }

    private let inPlace = InPlace()
    /// See `NearCacheConfiguration.localAfterMilliseconds`.
    private let afterMilliseconds: UInt64
    private let valueBytesMin: UInt32
    private let rules: ReplicationRules
    private let keys: HeldKeys
    private let patterns: KeyPatterns
    /// The near cache's. A miss has an empty entry there, by which its key is compared.
    let values: NearStore
    /// For the hot path, which counts no references.
    private let unmanaged: Unmanaged<NearStore>
    /// By the number of the peer.
    private var leases: [LinkLease] = []
    private var leaseRenewals: LeaseRenewals
    private var renewals = GrantRenewals()
    private var budgets = Array(repeating: GrantBudget(), count: HeldKeys.budgetCount)
    /// That of the last grant request.
    private var token: UInt64 = 0

    init(_ configuration: NearCacheConfiguration, afterMilliseconds: UInt64, isGateway: Bool, rules: ReplicationRules) {
        leaseRenewals = LeaseRenewals(isGateway: isGateway)
        (self.afterMilliseconds, self.rules) = (afterMilliseconds, rules)
        valueBytesMin = UInt32(clamping: configuration.valueBytesMin)
        let keys = HeldKeys(nearBytes: configuration.memoryBytes)
        let patterns = KeyPatterns(nearBytes: configuration.memoryBytes)
        var rest = configuration
        rest.memoryBytes -= keys.bytes + patterns.bytes
        let values = NearStore(rest)
        (self.values, unmanaged) = (values, .passUnretained(values))
        self.keys = keys
        self.patterns = patterns
    }

    func holds(_ key: UnsafeRawBufferPointer) -> Bool { keys.find(KeyHash.hash(key))?.pointee.grant != nil }

    // MARK: - Reads

    /// The reply to a plain read, whose value is valid until the near cache changes. Nil if a node has to answer.
    @inline(__always)
    mutating func read(
        _ frame: RequestFrame,
        hash: UInt64,
        valueBytesMax: Int,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) -> ReplyView? {
        let (context, peer) = (turn.context, routes.primary(of: Slice.index(of: hash)))
        let (now, key, index) = (context.now.instant, NearKey(frame.key, hash: hash), Int(peer.value))
        guard let entry = keys.find(hash), let grant = entry.pointee.grant else {
            // This node's replica may answer, so that the read is never forwarded.
            if afterMilliseconds == 0, routes.role(in: Slice.index(of: hash)) == .replica {
                ask(for: frame.key, hash: hash, valueFrom: .none, routes, &turn)
            }
            return nil
        }
        guard entry.pointee.writeID == 0, isCurrent(grant, at: peer),
            let item = unmanaged._withUnsafeGuaranteedRef({
                $0.entry(key, validator: grant.validator, now: context.now)
            })
        else {
            // Until then, the value or the reply to a write may be on its way.
            if entry.pointee.askAt <= now { entry.pointee.lapse(now: now, reads: Self.readsMin) }
            return nil
        }
        entry.pointee.readAt = now
        let age = now.advanced(byMilliseconds: Self.askMilliseconds).milliseconds(since: entry.pointee.askAt)
        if age >= min(Self.askMilliseconds, leases[index].reportMilliseconds) {
            refresh(entry, key, age: age, at: index, routes, &turn)
        }
        leases[index].noteUse()
        if leases[index].isDue(now, margin: leaseRenewals.margin) {
            leaseRenewals.renew(at: peer, &leases, &renewals, routes, &turn)
        }
        guard
            leases[index].isValid(context, followsWallClock: rules.leasesFollowWallClock) || !rules.localReadsNeedLease
        else {
            counters.unleasedReads &+= 1
            return nil
        }
        let time = leases[index].unixMilliseconds(context)
        let isExpiring = grant.expiry != 0 && UInt64(grant.expiry) &* 1000 <= time &+ Self.expiryMarginMilliseconds
        if isExpiring, rules.grantsEndWithItems {
            // The node revokes nothing for a miss after the expiry.
            if UInt64(grant.expiry) &* 1000 <= time { entry.pointee.revoke(now: now) }
            return nil
        }
        guard item.value.count <= valueBytesMax else { return nil }
        if grant.isUnreadWrite || entry.pointee.isFetchedAhead { reportFirstRead(entry, key, routes, &counters, &turn) }
        entry.pointee.isUnused = false
        if frame.verb == .metaGet, grant.isOwnWrite, grant.expiry != 0 { return nil }
        budgets[Int(entry.pointee.budget)].noteRead(after: entry.pointee.reads)
        entry.pointee.reads &+= 1
        leases[index].countRead(isHit: !grant.isMiss)
        leaseRenewals.noteLocalRead()
        counters.localReads &+= 1
        if grant.isMiss { return ReplyView(reply: .miss()) }
        var attributes = ItemAttributes(unique: entry.pointee.unique, flags: grant.flags)
        if frame.verb == .metaGet {
            var facts = ItemFacts(at: Now(instant: now, unixMilliseconds: time))
            (facts.expiryBefore, facts.expiry, facts.metaFlags) = (grant.expiry, grant.expiry, grant.metaFlags)
            facts.valueBytes = UInt32(truncatingIfNeeded: item.value.count)
            attributes.facts = facts
        }
        var reply = ReplyView(reply: .hit(attributes))
        reply.value = item.value
        return reply
    }

    /// Whether a grant is from the key's primary, and has not run out.
    @inline(__always)
    private func isCurrent(_ grant: HeldKeys.Grant, at peer: PeerNumber) -> Bool {
        grant.peer == peer && grant.era == leases[Int(peer.value)].era
            && (leases[Int(peer.value)].endMilliseconds <= grant.endMilliseconds || !rules.grantsExpire)
    }

    /// Takes the response to a plain read that was forwarded.
    @inline(never)
    func observe(_ reply: PeerReply, of key: UnsafeRawBufferPointer, now: Instant) {
        let unique: UInt64
        switch reply {
        case .hit(let item, _), .unchanged(let item, _): unique = item.unique
        case .miss: unique = 0
        default: return
        }
        let hash = KeyHash.hash(key)
        guard afterMilliseconds > 0, let entry = entry(of: key, hash: hash, now), entry.pointee.grant == nil else {
            return
        }
        let isChanged = entry.pointee.unique != unique && rules.grantsNeedStableKeys
        if entry.pointee.reads == 0 || isChanged
            || now.milliseconds(since: entry.pointee.readAt) > ShardGrants.milliseconds
        {
            (entry.pointee.reads, entry.pointee.refusals) = (0, 0)
            entry.pointee.askAt = now.advanced(byMilliseconds: afterMilliseconds)
        }
        (entry.pointee.unique, entry.pointee.readAt) = (unique, now)
        entry.pointee.reads = min(entry.pointee.reads + 1, Self.readsMin)
    }

    private func entry(of key: UnsafeRawBufferPointer, hash: UInt64, _ now: Instant) -> Entry? {
        keys.find(hash) ?? keys.insert(key, hash: hash, token: token, now: now)
    }

    /// The node has to learn that the result of a write, or a key that was fetched ahead, was read. Its answer has the exact
    /// expiry.
    @inline(never)
    private mutating func reportFirstRead(
        _ entry: Entry,
        _ key: NearKey,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        if entry.pointee.endFetchAhead() {
            counters.usedFetchesAhead &+= 1
            patterns.noteUse(of: key.bytes, now: turn.now.instant)
        }
        entry.pointee.grant?.isUnreadWrite = false
        renew(entry, key, routes, &turn)
    }

    // MARK: - Forwarded requests

    /// Call it directly before each attempt of a request at another node.
    @inline(never)
    mutating func willSend<Tag>(
        _ request: UnsafeMutablePointer<PendingRequest<Tag>>,
        as id: UInt64,
        to peer: PeerNumber,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        renewals.send(to: peer, &turn)
        let (key, now) = (request.pointee.key, turn.now.instant)
        let hash = KeyHash.hash(key)
        if request.pointee.mayReadCopy {
            // The lease shares both packets of a read. A write's response may come from the replica.
            let index = index(of: peer)
            if leases[index].isInUse, leases[index].isDue(now) { leases[index].renew(at: peer, &turn) }
            let (earlierToken, patterns) = (token, patterns)
            ask(for: key, hash: hash, valueFrom: request.pointee.returnsValue ? peer : .none, routes, &turn)
            // Scans and sessions ask for few keys, so they pay nothing for the patterns.
            guard token != earlierToken, afterMilliseconds <= Self.askMilliseconds else { return }
            return patterns.noteForwardedRead(of: key, now: now) { fetchAhead($0, routes, &counters, &turn) }
        }
        guard !request.pointee.isRead, let entry = keys.find(hash) else { return }
        entry.pointee.outdatedToken = token
        guard var grant = entry.pointee.grant, rules.holdersDropBeforeWrites else { return }
        let frame = request.pointee.decodedFrame
        // A retry may get the reply of an attempt that other writes have followed.
        guard grant.coversWrites, grant.peer == peer, frame.keepsGrant, !request.pointee.mayBeDone,
            request.pointee.substitute == .execute
        else { return entry.pointee.revoke(now: now) }
        guard !grant.isUnreadWrite else {
            // The key is written more often than it is read here.
            entry.pointee.reason = .stable
            return entry.pointee.revoke(now: now)
        }
        // The write is executed after the last lease was given, so its item does not expire before this.
        let time = Now(instant: now, unixMilliseconds: leases[Int(peer.value)].unixMilliseconds)
        let operation = frame.operation(hash: hash, now: time)
        guard !operation.isExpired else { return entry.pointee.revoke(now: now) }
        (grant.isMiss, grant.isOwnWrite, grant.metaFlags) = (frame.verb == .delete, true, [])
        (grant.flags, grant.expiry) = (frame.flags, grant.isMiss ? 0 : operation.expiry)
        (entry.pointee.grant, entry.pointee.writeID) = (grant, id)
        entry.pointee.askAt = now.advanced(byMilliseconds: Self.askMilliseconds)
    }

    /// Takes the reply to a write, and keeps its result if the key's grant has not been revoked meanwhile.
    @inline(never)
    func finishWrite<Tag>(
        _ request: UnsafeMutablePointer<PendingRequest<Tag>>,
        id: UInt64,
        _ reply: PeerReply,
        _ now: Now
    ) {
        let hash = KeyHash.hash(request.pointee.key)
        guard let entry = keys.find(hash), var grant = entry.pointee.grant, entry.pointee.writeID != 0,
            entry.pointee.writeID == id || !rules.holdersKeepOnlyLastWrite
        else { return }
        let unique: UInt64
        switch reply {
        case .stored(let stored, _) where stored != 0: unique = stored
        case .deleted where grant.isMiss, .notFound where grant.isMiss: unique = 0
        default: return entry.pointee.revoke(now: now.instant)
        }
        // The node's validator is unknown here. This one is as unlikely to equal it as that of any other value.
        let validator = unique == 0 ? Validation.noEntry : KeyHash.mix(unique ^ hash) | 2
        let (key, value) = (NearKey(request.pointee.key, hash: hash), request.pointee.decodedFrame.value)
        guard values.put(value, key, validator: validator, now: now) else {
            return entry.pointee.revoke(now: now.instant)
        }
        (grant.validator, grant.isUnreadWrite) = (validator, true)
        (entry.pointee.unique, entry.pointee.writeID, entry.pointee.reads) = (unique, 0, 0)
        (entry.pointee.grant, entry.pointee.reason) = (grant, .firstRead)
    }

    // MARK: - Requests to the nodes

    /// Asks for a key that is being read, if there is a reason.
    ///
    /// - Parameter source: the node from which that read will get the value.
    @inline(never)
    private mutating func ask(
        for key: UnsafeRawBufferPointer,
        hash: UInt64,
        valueFrom source: PeerNumber,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        let (peer, now) = (routes.primary(of: Slice.index(of: hash)), turn.now.instant)
        guard routes.canAsk(peer), let entry = entry(of: key, hash: hash, now), entry.pointee.grant == nil else {
            return
        }
        let index = index(of: peer)
        guard let reason = reason(toAsk: entry, now) else { return }
        // Without a lease no grant request follows, and the lease is asked for at most once in its pause.
        let isFree = reason == .unconditional || !leases[index].isAccepted
        guard isFree || budgets[Int(entry.pointee.budget)].admit(reason) else {
            entry.pointee.reason = .stable
            return
        }
        if leases[index].isDue(now) { leases[index].renew(at: peer, &turn) }
        guard leases[index].isAccepted else { return }
        var request = makeRequest(reason, for: NearKey(key, hash: hash), turn.now)
        if reason == .stable, rules.grantsNeedStableKeys { request.unique = entry.pointee.unique }
        if source == peer { request.omittedBytesMin = valueBytesMin }
        turn.send(to: .peer(peer)) { request.append(to: &$0) }
        // Until a grant says otherwise, the request counts as refused.
        let pause = min(max(afterMilliseconds, 2), Self.askMilliseconds) &<< UInt64(entry.pointee.refusals)
        entry.pointee.askAt = now.advanced(byMilliseconds: pause)
        entry.pointee.refusals = min(entry.pointee.refusals + 1, 6)
        entry.pointee.reason = .stable
        entry.pointee.noteRequest(reason, isAhead: false)
    }

    /// Asks for a key as its first read would. If the node refuses, that read can still ask for itself.
    private mutating func fetchAhead(
        _ key: UnsafeRawBufferPointer,
        _ routes: borrowing RouteTable,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        let (hash, now) = (KeyHash.hash(key), turn.now.instant)
        let slice = Slice.index(of: hash)
        let peer = routes.primary(of: slice)
        guard routes.role(in: slice) == .none, routes.canAsk(peer), let entry = entry(of: key, hash: hash, now),
            entry.pointee.askAt <= now
        else { return }
        let index = index(of: peer)
        if let grant = entry.pointee.grant {
            if isCurrent(grant, at: peer) { return }
            entry.pointee.lapse(now: now, reads: Self.readsMin)
        }
        if leases[index].isDue(now) { leases[index].renew(at: peer, &turn) }
        guard leases[index].isAccepted, budgets[Int(entry.pointee.budget)].admit(.firstRead) else { return }
        var request = makeRequest(.firstRead, for: NearKey(key, hash: hash), turn.now)
        // A large value is not worth a guess. It comes with its first read.
        request.omittedBytesMin = UInt32(Validation.largeBytesMin)
        renewals.send(to: peer, &turn)
        turn.send(to: .peer(peer)) { request.append(to: &$0) }
        entry.pointee.noteRequest(.firstRead, isAhead: true)
        counters.fetchesAhead &+= 1
    }

    /// Nil if a read of this key, which has no grant, has no reason to ask for one.
    private func reason(toAsk entry: Entry, _ now: Instant) -> GrantRequest.Reason? {
        let isDue = entry.pointee.askAt <= now
        if afterMilliseconds == 0 { return isDue ? .unconditional : nil }
        if entry.pointee.reads >= Self.readsMin, isDue { return .stable }
        // A longer setting asks for more than a node knows of a key, or than `refresh` has seen.
        guard afterMilliseconds <= Self.askMilliseconds else { return nil }
        if entry.pointee.reason == .refetch { return .refetch }
        let isForgotten = isDue && now.milliseconds(since: entry.pointee.readAt) > ShardGrants.milliseconds
        return entry.pointee.reason == .firstRead || isForgotten ? .firstRead : nil
    }

    /// Handles the read of a state whose grant may be due for renewal. Its age is in milliseconds.
    @inline(never)
    private mutating func refresh(
        _ entry: Entry,
        _ key: NearKey,
        age: UInt64,
        at index: Int,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        // With the read that fetched it, this is at least the third of one state.
        if entry.pointee.reads > 0 { entry.pointee.reason = .refetch }
        let isDue = age >= min(Self.refreshMilliseconds, leases[index].reportMilliseconds)
        if isDue || entry.pointee.reads >= Self.busyReads { renew(entry, key, routes, &turn) }
    }

    /// Renews a grant, and reports its reads.
    private mutating func renew(_ entry: Entry, _ key: NearKey, _ routes: borrowing RouteTable, _ turn: inout Turn) {
        guard let peer = entry.pointee.grant?.peer, routes.canAsk(peer), leases[Int(peer.value)].isAccepted else {
            return
        }
        var request = makeRequest(.renewal, for: key, turn.now)
        (request.unique, request.reads) = (entry.pointee.unique, entry.pointee.reads)
        renewals.add(request, for: peer, &turn)
        entry.pointee.reads = 0
        entry.pointee.askAt = turn.now.instant.advanced(byMilliseconds: Self.askMilliseconds)
    }

    private mutating func makeRequest(_ reason: GrantRequest.Reason, for key: NearKey, _ now: Now) -> GrantRequest {
        token += 1
        var request = GrantRequest(key: key.bytes)
        (request.reason, request.token, request.valueBytesMax) = (reason, token, UInt32(values.valueBytesMax))
        request.validator = values.validator(of: key, now: now) ?? Validation.noEntry
        return request
    }

    private mutating func index(of peer: PeerNumber) -> Int {
        while leases.count <= Int(peer.value) {
            leases.append(LinkLease())
            renewals.addPeer()
        }
        return Int(peer.value)
    }

    // MARK: - Frames from the nodes

    mutating func linkChanged(to peer: PeerNumber) {
        guard Int(peer.value) < leases.count else { return }
        leases[Int(peer.value)].reset(rules)
        renewals.discard(for: peer)
    }

    mutating func receive(_ frame: LeaseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        // A revocation that comes with a lease has found none to wait for.
        let hasDelayedWrites = frame.token == 0 && frame.revoked.count <= Self.delayedWritesMax
        for hash in frame.revoked {
            guard let entry = keys.find(hash), let grant = entry.pointee.grant, grant.peer == peer else { continue }
            budgets[Int(entry.pointee.budget)].noteRevocation(hasDelayedWrite: hasDelayedWrites)
            entry.pointee.revoke(now: turn.now.instant)
        }
        let index = index(of: peer)
        leases[index].receive(frame, from: peer, rules, &turn)
    }

    mutating func receive(_ frame: GrantFrame, from peer: PeerNumber, _ now: Now) {
        let (hash, index) = (KeyHash.hash(frame.key), index(of: peer))
        leases[index].follow(link: frame.link, rules)
        guard frame.content != .refusal, let entry = keys.find(hash) else { return }
        if frame.token <= entry.pointee.outdatedToken, rules.writesOutdateGrantRequests { return }
        let key = NearKey(frame.key, hash: hash)
        // An omitted value may follow in a response. No read uses one with another validator.
        guard
            frame.content == .unchanged || values.validator(of: key, now: now) == frame.validator
                || values.put(frame.value, key, validator: frame.validator, now: now)
        else { return }
        if entry.pointee.grant == nil { (entry.pointee.reads, entry.pointee.reason) = (0, .firstRead) }
        (entry.pointee.unique, entry.pointee.refusals, entry.pointee.writeID) = (frame.unique, 0, 0)
        entry.pointee.askAt = now.instant.advanced(byMilliseconds: Self.askMilliseconds)
        entry.pointee.grant = HeldKeys.Grant(
            endMilliseconds: frame.endMilliseconds,
            validator: frame.validator,
            flags: frame.flags,
            expiry: frame.expiry,
            peer: peer,
            era: leases[index].era,
            metaFlags: frame.metaFlags,
            isMiss: frame.content == .miss,
            coversWrites: frame.coversWrites
        )
        leases[index].note(frame)
    }
}
