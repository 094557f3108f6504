import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The replica's side of replica reads: which reads this node may serve on a primary's behalf, and until when.
struct ReplicaReading: ~Copyable {
    /// A read permit from one primary.
    struct Permit {
        /// When it was requested, and when it expires.
        var askedAt = Instant(nanoseconds: 0)
        var until = Instant(nanoseconds: 0)
        /// See `ReadPermit`.
        var settledVersion: UInt64 = 0
        var unixMilliseconds: UInt64 = 0
        /// How often it is still to be renewed. Each read adds one, so a page that follows a pause finds a permit.
        var renewals: UInt8 = 0
        /// The reads that have wanted it since the last round of requests.
        var reads = 0

        /// About a second's worth.
        private static var renewalsMax: UInt8 { 16 }

        mutating func want() {
            if renewals < Self.renewalsMax { renewals += 1 }
            reads &+= 1
        }

        /// Whether an item may be served: all replicas have it, and it cannot have expired by the primary's clock.
        func covers(version: UInt64, expiry: UInt32, now: Instant) -> Bool {
            guard version < settledVersion else { return false }
            // An upper bound of the primary's cluster time.
            let latest = unixMilliseconds + now.milliseconds(since: askedAt) + ReplicaReading.clockMarginMilliseconds
            return expiry == 0 || UInt64(expiry) * 1000 > latest
        }
    }

    /// A primary's stream that this node follows as an in-sync replica.
    struct Source: Equatable {
        let primary: NodeSlot
        let stream: UInt64
    }

    private struct FollowedSlice {
        /// Nil if this node cannot serve reads of the slice.
        var source: Source?
        /// Only permits requested at this time or later cover the slice; nil until the first request.
        var since: Instant?

        var primary: NodeSlot? { source?.primary }
    }

    /// Covers a slewed clock during one permit, and a routine correction of the primary's cluster time.
    private static let clockMarginMilliseconds: UInt64 = 100

    private let places: UnsafeMutablePointer<FollowedSlice>
    /// For each slice the slot of the primary whose permit covers it, plus one; 0 where there is none. Every read
    /// looks at it.
    private let primaries: UnsafeMutablePointer<NodeSlot>
    private let count: Int
    private let permitMilliseconds: UInt64
    /// The permits by the primary's slot, for every primary that is followed.
    private var permits: UnsafeMutableBufferPointer<Permit>
    /// The number of slices that no permit covers yet, and whether some of them have had no request.
    private var uncoveredCount = 0
    private var areAnyNew = false
    /// Permits that were requested until then are void.
    private var voidedAt: Instant?

    init(slices: Int, _ configuration: ReplicationConfiguration) {
        count = slices
        permitMilliseconds = configuration.readMilliseconds
        places = .allocate(capacity: slices)
        places.initialize(repeating: FollowedSlice(), count: slices)
        primaries = .allocate(capacity: slices)
        primaries.initialize(repeating: 0, count: slices)
        permits = .allocate(capacity: 0)
    }

    deinit {
        permits.deallocate()
        primaries.deallocate()
        places.deallocate()
    }

    /// Prefetches what `permit` reads of a slice.
    func prefetch(_ local: LocalSlice) { Prefetch.read(primaries + local.offset) }

    private mutating func makeRoom(for primary: NodeSlot) {
        guard Int(primary) >= permits.count else { return }
        let larger = UnsafeMutableBufferPointer<Permit>.allocate(capacity: Int(primary) + 8)
        larger.initialize(repeating: Permit())
        _ = larger.update(fromContentsOf: permits)
        permits.deallocate()
        permits = larger
    }

    func source(_ local: LocalSlice) -> Source? { places[local.offset].source }

    /// Records that this node has the whole slice and follows its primary's stream; `source` is nil if it does not.
    ///
    /// Only permits requested from now on count. Earlier, the primary did not wait for this replica, or did not serve.
    mutating func follow(_ local: LocalSlice, _ source: Source?) {
        let old = places[local.offset].source
        if old == source { return }
        if old != nil, primaries[local.offset] == 0 { uncoveredCount -= 1 }
        if let source {
            makeRoom(for: source.primary)
            uncoveredCount += 1
            areAnyNew = true
        }
        places[local.offset] = FollowedSlice(source: source)
        primaries[local.offset] = 0
    }

    /// Begins a round of requests, and adds the permits that clients have wanted lately to `demand`.
    mutating func beginRequest(now: Instant, _ demand: inout PermitDemand) {
        if areAnyNew {
            areAnyNew = false
            for local in 0..<count where places[local].primary != nil && places[local].since == nil {
                places[local].since = now
            }
        }
        for slot in permits.indices where permits[slot].renewals > 0 {
            permits[slot].renewals -= 1
            demand.add(reads: permits[slot].reads, of: NodeSlot(slot))
            permits[slot].reads = 0
        }
    }

    /// Stores a permit that a primary has granted.
    mutating func take(_ permit: ReadPermit, from primary: NodeSlot) {
        guard Int(primary) < permits.count, permit.askedAt >= permits[Int(primary)].askedAt else { return }
        if let voidedAt, permit.askedAt <= voidedAt { return }
        let until = permit.askedAt.advanced(byMilliseconds: permitMilliseconds)
        permits[Int(primary)] = Permit(
            askedAt: permit.askedAt,
            until: until,
            settledVersion: permit.settledVersion,
            unixMilliseconds: permit.unixMilliseconds,
            renewals: permits[Int(primary)].renewals,
            reads: permits[Int(primary)].reads
        )
        guard uncoveredCount > 0 else { return }
        for local in 0..<count where primaries[local] == 0 && places[local].primary == primary {
            guard let since = places[local].since, since <= permit.askedAt else { continue }
            primaries[local] = primary + 1
            uncoveredCount -= 1
        }
    }

    /// Ends all permits, including those that are still on their way here.
    mutating func voidPermits(now: Instant) {
        voidedAt = now
        for slot in permits.indices { permits[slot].until = Instant(nanoseconds: 0) }
    }

    /// The permit that covers a slice; nil if the read must go to the primary.
    func permit(_ local: LocalSlice, now: Instant) -> UnsafeMutablePointer<Permit>? {
        let primary = primaries[local.offset]
        guard primary > 0 else {
            want(local)
            return nil
        }
        let permit = permits.baseAddress.unsafelyUnwrapped + (Int(primary) - 1)
        permit.pointee.want()
        return now < permit.pointee.until ? permit : nil
    }

    /// Includes the slice's primary in the next permit request.
    private func want(_ local: LocalSlice) {
        if let primary = places[local.offset].primary { permits[Int(primary)].want() }
    }
}
