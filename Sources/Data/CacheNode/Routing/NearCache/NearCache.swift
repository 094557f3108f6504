import CacheStore
import ClusterCore
import PeerProtocol

// The near cache of a gateway, or of a node with local reads: large hot values cross the network once.
//
// Unless `LocalReads` answers it, a read goes to a node, with the validator of the value that the gateway has. The node
// answers as usual, and only omits a value that has not changed. So an entry needs no invalidation, no expiry and no clock.
//
// Of the reads of one key that are under way, only the first, the *leader*, may bring a large value. The others wait for
// it, and then send requests of their own: the leader's may be older than they are.

/// The near cache's state in a pending read.
struct NearRead {
    /// How often the read has got `changed`, has waited or has lost its entry.
    fileprivate var detourCount: UInt8 = 0
    /// What the store had of its key at the last attempt: an entry, or else the record of a large fetch.
    fileprivate var hadEntry = false
    fileprivate var neededFetch = false

    fileprivate var isKnown: Bool { hadEntry || neededFetch }
}

/// One worker's near cache.
struct NearCache<Delegate: RouterDelegate & ~Copyable>: ~Copyable {
    typealias Requests = OpenRequests<Delegate>

    private struct Leader {
        var hash: UInt64 = 0
        /// The read is the leader while this attempt is under way.
        var id: UInt64 = 0
        var hasFollowers = false
    }

    /// A later key with the same place displaces a leader, which costs at most another fetch.
    private static var leaderCount: Int { 512 }
    /// After this many waits and repeats, a read fetches its own value.
    private static var detoursMax: UInt8 { 3 }

    private let inPlace = InPlace()
    private(set) var isOn: Bool
    private let configuration: NearCacheConfiguration
    private let rules: ReplicationRules
    /// How long reads wait for a leader, whose node may be silent.
    let waitMilliseconds: UInt64
    /// Nil until a value is long enough to be kept.
    private var store: NearStore?
    private var leaders: [Leader]
    /// Nil unless local reads are on.
    var local: LocalReads?

    init(_ configuration: DataPlaneConfiguration) {
        (self.configuration, rules) = (configuration.near, configuration.rules)
        let hasMemory = configuration.near.memoryBytes > 0
        isOn = hasMemory && !configuration.near.awaitsMemory
        waitMilliseconds = min(50, configuration.readMilliseconds / 4)
        leaders = Array(repeating: Leader(), count: hasMemory ? Self.leaderCount : 0)
        guard hasMemory, let after = configuration.near.localAfterMilliseconds else { return }
        let isGateway = configuration.isGateway
        let local = LocalReads(configuration.near, afterMilliseconds: after, isGateway: isGateway, rules: rules)
        store = local.values
        self.local = consume local
    }

    /// See `NearCacheConfiguration.awaitsMemory`.
    mutating func open() { isOn = configuration.memoryBytes > 0 }

    /// The memory that the entries take.
    var usedBytes: Int { store?.statistics.bytes ?? 0 }

    @inline(__always)
    func covers(_ request: Requests.Pending) -> Bool {
        request.pointee.returnsValue && (request.pointee.isPlainRead || !rules.validatesPlainReadsOnly)
    }

    @inline(__always)
    private func key(of request: Requests.Pending) -> NearKey {
        NearKey(request.pointee.key)
    }

    // MARK: - Requests

    /// Writes the validator into a covered read that is about to be sent. Returns the leader's id if it is to wait instead.
    mutating func prepare(
        _ id: UInt64,
        _ request: Requests.Pending,
        _ requests: borrowing Requests,
        _ now: Now
    ) -> UInt64? {
        let (key, detours) = (key(of: request), request.pointee.near.detourCount)
        let validator = detours < Self.detoursMax ? store?.validator(of: key, now: now) : nil
        let needsFetch = validator == nil && store?.isLarge(key) == true
        (request.pointee.near.hadEntry, request.pointee.near.neededFetch) = (validator != nil, needsFetch)
        let place = key.place(among: Self.leaderCount)
        var isFollower = false
        if leaders[place].hash == key.hash, case .forwarded = requests[leaders[place].id]?.pointee.state,
            leaders[place].id != id
        {
            leaders[place].hasFollowers = true
            isFollower = rules.sharesFetches
        } else {
            leaders[place] = Leader(hash: key.hash, id: requests.successor(of: id))
        }
        if isFollower, needsFetch, detours < Self.detoursMax - 1 {
            // A read waits for a leader only once.
            request.pointee.near.detourCount = Self.detoursMax - 1
            return leaders[place].id
        }
        request.pointee.validate(
            Validation(
                validator: validator ?? Validation.noEntry,
                valueBytesMin: configuration.valueBytesMin,
                sharesFetch: isFollower && detours == 0
            )
        )
        return nil
    }

    // MARK: - Responses

    /// The result of a request; nil if it has to be repeated. The value is valid until the next call.
    @inline(__always)
    mutating func result(
        of request: Requests.Pending,
        _ reply: PeerReply,
        in response: ResponseFrame,
        _ counters: inout RoutingCounters,
        _ now: Now
    ) -> ReplyView? {
        if isOn, request.pointee.isPlainRead { local?.observe(reply, of: request.pointee.key, now: now.instant) }
        if isOn, request.pointee.isNonIdempotent { local?.finishWrite(request, id: response.id, reply, now) }
        guard isOn, request.pointee.near.isKnown || Self.reportsValidator(reply), covers(request) else {
            return ReplyView(response.head, value: response.value)
        }
        return update(with: reply, in: response, to: request, &counters, now)
    }

    @inline(__always)
    private static func reportsValidator(_ reply: PeerReply) -> Bool {
        switch reply {
        case .hit(_, let validator), .unchanged(_, let validator): validator != 0
        case .changed: true
        default: false
        }
    }

    @inline(never)
    private mutating func update(
        with reply: PeerReply,
        in response: ResponseFrame,
        to request: Requests.Pending,
        _ counters: inout RoutingCounters,
        _ now: Now
    ) -> ReplyView? {
        let key = key(of: request)
        var result = ReplyView(response.head, value: response.value)
        switch reply {
        case .hit(_, let validator) where validator > Validation.noEntry:
            let leader = leaders[key.place(among: Self.leaderCount)]
            let isRepeated =
                request.pointee.near.hadEntry || (leader.hash == key.hash && leader.hasFollowers)
                || local?.holds(key.bytes) == true
            if store == nil { store = NearStore(configuration) }
            store?.offer(response.value, key, validator: validator, isRepeated: isRepeated, now: now)
            counters.nearFetchedBytes &+= UInt64(response.value.count)
            return result
        case .unchanged(let item, let validator):
            if let entry = store?.entry(key, validator: validator, now: now) {
                (result.head, result.value) = (PeerReply.hit(item, validator: validator).head, entry.value)
                counters.nearHits &+= 1
                counters.nearSavedBytes &+= UInt64(entry.value.count)
                return result
            }
        case .changed(let validator): store?.noteChange(of: key, to: validator, now: now)
        default:
            if request.pointee.near.isKnown, local?.holds(key.bytes) != true { store?.remove(key) }
            return result
        }
        request.pointee.near.detourCount = min(request.pointee.near.detourCount + 1, Self.detoursMax)
        // Failover attempts copy the frame as it is.
        request.pointee.validate(
            Validation(validator: Validation.noEntry, valueBytesMin: configuration.valueBytesMin, sharesFetch: false)
        )
        counters.nearRepeats &+= 1
        return nil
    }
}
