import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// A replica's part of reads at replicas: what this node may answer in a primary's place, and until when.
struct ReplicaReading: ~Copyable {
    /// What a slice's primary lets this node tell of it.
    struct Permit {
        /// Since when, and until when.
        var askedAt = Instant(nanoseconds: 0)
        var until = Instant(nanoseconds: 0)
        /// A turn may use it that begins before.
        var beginsBefore = Instant(nanoseconds: 0)
        /// See `ReadPermit`.
        var settledVersion: UInt64 = 0
        var unixMilliseconds: UInt64 = 0
        /// Whether clients wanted to read here what the primary serves, since it was asked last.
        var isWanted = false

        /// Whether a value may be told: all replicas have it, and no clock of the primary's has seen its end.
        func covers(version: UInt64, expiry: UInt32, now: Instant) -> Bool {
            guard version < settledVersion else { return false }
            // The primary's clock is not further than that.
            let latest = unixMilliseconds + now.milliseconds(since: askedAt) + ReplicaReading.clockMarginMilliseconds
            return expiry == 0 || UInt64(expiry) * 1000 > latest
        }
    }

    /// A slice whose primary's writes come here.
    private struct FollowedSlice {
        /// Nil where there is nothing to tell.
        var primary: NodeSlot?
        /// The stream's number.
        var stream: UInt64 = 0
        /// A permit counts that was asked for since then; nil: none was asked for.
        var since: Instant?
    }

    /// Covers a slewed clock during one permit, and a routine correction of the primary's cluster time.
    private static let clockMarginMilliseconds: UInt64 = 100

    private let places: UnsafeMutablePointer<FollowedSlice>
    /// For each slice the slot of the primary whose permit covers it, plus one; 0 where there is none. Looked at by
    /// every read.
    private let primaries: UnsafeMutablePointer<NodeSlot>
    private let count: Int
    private let permitMilliseconds: UInt64
    /// By the primary's slot, for every primary that is followed.
    private var permits: UnsafeMutableBufferPointer<Permit>
    /// Slices that no permit covers yet, and whether there are some for which none was asked for.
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

    /// Asks for what `permit` reads of a slice.
    func prefetch(_ local: Int) { Prefetch.read(primaries + local) }

    private mutating func makeRoom(for primary: NodeSlot) {
        guard Int(primary) >= permits.count else { return }
        let larger = UnsafeMutableBufferPointer<Permit>.allocate(capacity: Int(primary) + 8)
        larger.initialize(repeating: Permit())
        _ = larger.update(fromContentsOf: permits)
        permits.deallocate()
        permits = larger
    }

    /// This node has all of a slice, and follows its primary on a stream; `primary` is nil where it does not.
    ///
    /// Only what is asked for from now on counts: before, the primary did not wait for this replica, or did not serve.
    mutating func follow(_ local: Int, _ primary: NodeSlot?, stream: UInt64) {
        let old = places[local]
        if old.primary == primary, old.stream == stream { return }
        if old.primary != nil, primaries[local] == 0 { uncoveredCount -= 1 }
        if let primary {
            makeRoom(for: primary)
            uncoveredCount += 1
            areAnyNew = true
        }
        places[local] = FollowedSlice(primary: primary, stream: stream)
        primaries[local] = 0
    }

    /// Primaries that are to be asked now.
    mutating func beginRequest(now: Instant) -> [NodeSlot] {
        if areAnyNew {
            areAnyNew = false
            for local in 0..<count where places[local].primary != nil && places[local].since == nil {
                places[local].since = now
            }
        }
        var asked: [NodeSlot] = []
        for slot in permits.indices where permits[slot].isWanted {
            permits[slot].isWanted = false
            asked.append(NodeSlot(slot))
        }
        return asked
    }

    /// A primary lets this node's replicas answer.
    mutating func take(_ permit: ReadPermit, from primary: NodeSlot) {
        guard Int(primary) < permits.count, permit.askedAt >= permits[Int(primary)].askedAt else { return }
        if let voidedAt, permit.askedAt <= voidedAt { return }
        let until = permit.askedAt.advanced(byMilliseconds: permitMilliseconds)
        permits[Int(primary)] = Permit(
            askedAt: permit.askedAt,
            until: until,
            // A turn that takes longer than a pause, and so might answer too late, is noticed at its end.
            beginsBefore: permit.askedAt.advanced(
                byMilliseconds: permitMilliseconds - min(permitMilliseconds, LinkRules.pauseMilliseconds)
            ),
            settledVersion: permit.settledVersion,
            unixMilliseconds: permit.unixMilliseconds,
            isWanted: permits[Int(primary)].isWanted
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
        for slot in permits.indices { permits[slot].beginsBefore = Instant(nanoseconds: 0) }
    }

    /// What of a slice may be told; nil where its primary is to be asked.
    func permit(_ local: Int, now: Instant) -> UnsafeMutablePointer<Permit>? {
        let primary = primaries[local]
        guard primary > 0 else {
            want(local)
            return nil
        }
        let permit = permits.baseAddress.unsafelyUnwrapped + (Int(primary) - 1)
        if !permit.pointee.isWanted { permit.pointee.isWanted = true }
        return now < permit.pointee.beginsBefore ? permit : nil
    }

    /// Has the slice's primary asked with the next request.
    private func want(_ local: Int) {
        if let primary = places[local].primary { permits[Int(primary)].isWanted = true }
    }
}
