import CacheStore
import ClusterCore
import PeerProtocol

/// The holder's end of local reads; see `LocalLease`.
///
/// Leases and grants are fetched in the background. A read that lacks either is forwarded as any other, and never waits for them.
struct LocalReads: ~Copyable {
    private typealias Entry = UnsafeMutablePointer<HeldKeys.Entry>

    /// A key is asked for with the read after this many, if all have found one version.
    private static var readsMin: UInt32 { 2 }
    /// A grant is renewed, and its reads are reported, after this long; after a second if it has had `busyReads`.
    private static var refreshMilliseconds: UInt64 { 10_000 }
    private static var busyReads: UInt32 { 64 }
    private static var askMilliseconds: UInt64 { 1000 }
    /// An item is not read locally in the last moments of its life, for which the nodes' times may differ.
    private static var expiryMarginMilliseconds: UInt64 { 300 }
    /// With up to this many nodes, a read renews the leases of all.
    private static var sharedRenewalsMax: Int { 4 }

    private let inPlace = InPlace()
    /// See `NearCacheConfiguration.localAfterMilliseconds`.
    private let afterMilliseconds: UInt64
    private let rules: ReplicationRules
    private let keys: HeldKeys
    /// The near cache's. A miss has an empty entry there, by which its key is compared.
    let values: NearStore
    /// For the hot path, which counts no references.
    private let unmanaged: Unmanaged<NearStore>
    /// By the number of the peer.
    private var leases: [LinkLease] = []

    init(_ configuration: NearCacheConfiguration, afterMilliseconds: UInt64, rules: ReplicationRules) {
        (self.afterMilliseconds, self.rules) = (afterMilliseconds, rules)
        let keys = HeldKeys(nearBytes: configuration.memoryBytes)
        var rest = configuration
        rest.memoryBytes -= keys.bytes
        let values = NearStore(rest)
        (self.values, unmanaged) = (values, .passUnretained(values))
        self.keys = keys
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
        guard let entry = keys.find(hash) ?? (afterMilliseconds == 0 ? keys.insert(hash, now: now) : nil) else {
            return nil
        }
        guard let grant = entry.pointee.grant, grant.peer == peer, grant.era == leases[index].era,
            leases[index].endMilliseconds <= grant.endMilliseconds || !rules.grantsExpire,
            let item = unmanaged._withUnsafeGuaranteedRef({
                $0.entry(key, validator: grant.validator, now: context.now)
            })
        else {
            askIfStable(entry, key, at: peer, routes, &turn)
            return nil
        }
        entry.pointee.readAt = now
        if leases[index].isDue(now) { renewLeases(peer, routes, &turn) }
        if entry.pointee.askAt <= now { refresh(entry, key, at: peer, routes, &turn) }
        guard
            leases[index].isValid(context, followsWallClock: rules.leasesFollowWallClock) || !rules.localReadsNeedLease
        else {
            counters.unleasedReads &+= 1
            return nil
        }
        let time = leases[index].unixMilliseconds(context)
        let isExpiring = grant.expiry != 0 && UInt64(grant.expiry) &* 1000 <= time &+ Self.expiryMarginMilliseconds
        guard !isExpiring || !rules.grantsEndWithItems, item.value.count <= valueBytesMax else { return nil }
        entry.pointee.reads &+= 1
        leases[index].countRead(isHit: !grant.isMiss)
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
        guard afterMilliseconds > 0, let entry = keys.find(hash) ?? keys.insert(hash, now: now),
            entry.pointee.grant == nil
        else { return }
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

    // MARK: - Requests to the nodes

    /// Handles the read of a key without a usable grant.
    @inline(never)
    private mutating func askIfStable(
        _ entry: Entry,
        _ key: NearKey,
        at peer: PeerNumber,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        // The grant has ended without a change of the key.
        if entry.pointee.grant.take() != nil { entry.pointee.reads = Self.readsMin }
        guard entry.pointee.reads >= Self.readsMin || afterMilliseconds == 0, entry.pointee.askAt <= now else { return }
        var request = GrantRequest(key: key.bytes)
        if afterMilliseconds > 0, rules.grantsNeedStableKeys { request.unique = entry.pointee.unique }
        guard send(&request, key, to: peer, routes, &turn) else { return }
        // Until a grant says otherwise, the request counts as refused.
        let pause = min(max(afterMilliseconds, 2), Self.askMilliseconds) &<< UInt64(entry.pointee.refusals)
        entry.pointee.askAt = now.advanced(byMilliseconds: pause)
        entry.pointee.refusals = min(entry.pointee.refusals + 1, 6)
    }

    @inline(never)
    private mutating func refresh(
        _ entry: Entry,
        _ key: NearKey,
        at peer: PeerNumber,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) {
        let now = turn.now.instant
        let age = now.milliseconds(since: entry.pointee.askAt) + Self.askMilliseconds
        guard entry.pointee.reads >= Self.busyReads || age >= Self.refreshMilliseconds else { return }
        var request = GrantRequest(key: key.bytes)
        (request.unique, request.reads) = (entry.pointee.unique, entry.pointee.reads)
        guard send(&request, key, to: peer, routes, &turn) else { return }
        (entry.pointee.reads, entry.pointee.askAt) = (0, now.advanced(byMilliseconds: Self.askMilliseconds))
    }

    /// Returns false if the node cannot be asked.
    private mutating func send(
        _ request: inout GrantRequest,
        _ key: NearKey,
        to peer: PeerNumber,
        _ routes: borrowing RouteTable,
        _ turn: inout Turn
    ) -> Bool {
        guard routes.canAsk(peer) else { return false }
        let (index, now) = (index(of: peer), turn.now.instant)
        if leases[index].isDue(now) { leases[index].renew(at: peer, &turn) }
        guard leases[index].isAccepted else { return false }
        request.validator = values.validator(of: key, now: turn.now) ?? Validation.noEntry
        request.valueBytesMax = UInt32(values.valueBytesMax)
        turn.send(to: .peer(peer)) { request.append(to: &$0) }
        return true
    }

    /// Renews the lease of a key's primary. In a small cluster, the page that is being built will need the others too.
    @inline(never)
    private mutating func renewLeases(_ peer: PeerNumber, _ routes: borrowing RouteTable, _ turn: inout Turn) {
        let isSmall = leases.count(where: \.hasGrants) <= Self.sharedRenewalsMax
        for index in isSmall ? leases.indices : Int(peer.value)..<Int(peer.value) + 1 {
            let node = PeerNumber(UInt32(index))
            if leases[index].hasGrants, leases[index].isDue(turn.now.instant), routes.canAsk(node) {
                leases[index].renew(at: node, &turn)
            }
        }
    }

    private mutating func index(of peer: PeerNumber) -> Int {
        while leases.count <= Int(peer.value) { leases.append(LinkLease()) }
        return Int(peer.value)
    }

    // MARK: - Frames from the nodes

    mutating func linkChanged(to peer: PeerNumber) {
        if Int(peer.value) < leases.count { leases[Int(peer.value)].reset(rules) }
    }

    mutating func receive(_ frame: LeaseFrame, from peer: PeerNumber, _ turn: inout Turn) {
        for hash in frame.revoked {
            guard let entry = keys.find(hash), entry.pointee.grant?.peer == peer else { continue }
            (entry.pointee.grant, entry.pointee.reads, entry.pointee.askAt) = (nil, 0, turn.now.instant)
        }
        let index = index(of: peer)
        leases[index].receive(frame, from: peer, rules, &turn)
    }

    mutating func receive(_ frame: GrantFrame, from peer: PeerNumber, _ now: Now) {
        let (hash, index) = (KeyHash.hash(frame.key), index(of: peer))
        leases[index].follow(link: frame.link, rules)
        guard frame.content != .refusal, let entry = keys.find(hash) else { return }
        let key = NearKey(frame.key, hash: hash)
        guard
            values.validator(of: key, now: now) == frame.validator
                || (frame.content != .unchanged && values.put(frame.value, key, validator: frame.validator, now: now))
        else { return }
        if entry.pointee.grant == nil { entry.pointee.reads = 0 }
        (entry.pointee.unique, entry.pointee.refusals) = (frame.unique, 0)
        entry.pointee.askAt = now.instant.advanced(byMilliseconds: Self.askMilliseconds)
        entry.pointee.grant = HeldKeys.Grant(
            endMilliseconds: frame.endMilliseconds,
            validator: frame.validator,
            flags: frame.flags,
            expiry: frame.expiry,
            peer: peer,
            era: leases[index].era,
            metaFlags: frame.metaFlags,
            isMiss: frame.content == .miss
        )
        leases[index].noteGrant()
    }
}
