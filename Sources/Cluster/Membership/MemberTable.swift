import ClusterCore

/// One other member: the record that all nodes share, and this node's timers for it.
struct Peer: Sendable {
    fileprivate(set) var record: MemberRecord
    /// The record's hash; 0 for a tombstone, which counts in no sum.
    fileprivate(set) var hash: UInt64 = 0
    /// Set if and only if the record's liveness is `suspect`, and the record is no tombstone.
    var suspicion: Suspicion?
    /// A `down` report about a member that is alive in this node's view. It applies only after a probe.
    var pendingDown: PendingDown?
    /// The time at which a tombstone is dropped. Set if and only if the record is a tombstone.
    var expires: Instant?
    /// The time at which the member went down, from this node's clock and the age that others reported.
    var lost: Instant?
    /// For how long it had been down before `lost`. A machine that has just booted has no instant for an earlier time.
    private var earlierMilliseconds: UInt64 = 0
    /// The time at which a down member was last probed, or notified that it is down.
    var tried: Instant?
    var roundTrips = RoundTrips()

    init(record: MemberRecord) {
        self.record = record
    }

    /// Brings the local state in line with the record.
    ///
    /// - Parameter ageSeconds: for how long the member has been down, or a tombstone.
    mutating func settle(ageSeconds: UInt32, tombstoneMilliseconds total: UInt64, now: Instant) {
        if record.isTombstone {
            suspicion = nil
            pendingDown = nil
            let left = max(1, total - min(total, UInt64(ageSeconds) * 1000))
            if expires == nil { expires = now.advanced(byMilliseconds: left) }
            return
        }
        expires = nil
        switch record.liveness {
        case .alive, .forgotten: lost = nil
        case .suspect:
            lost = nil
            if suspicion == nil { suspicion = Suspicion(since: now) }
        case .down:
            if lost == nil { noteDown(forSeconds: ageSeconds, now: now) }
        }
    }

    mutating func noteDown(forSeconds seconds: UInt32, now: Instant) {
        let age = UInt64(seconds) * 1_000_000_000
        lost = Instant(nanoseconds: now.nanoseconds - min(age, now.nanoseconds))
        earlierMilliseconds = (age - min(age, now.nanoseconds)) / 1_000_000
    }

    /// For how long the member has been down; 0 if it is not.
    func downMilliseconds(now: Instant) -> UInt64 {
        lost.map { now.milliseconds(since: $0) + earlierMilliseconds } ?? 0
    }

    /// Whether a timer runs that may mark the member down.
    fileprivate var isPending: Bool { suspicion != nil || pendingDown != nil }
}

/// A `down` that waits for the subject's own answer.
struct PendingDown: Sendable {
    var record: MemberRecord
    /// The time for which the reporter has considered the member down.
    var ageSeconds: UInt32
    var deadline: Instant
}

/// The other members, sorted by id, with aggregates that avoid full scans: the sum of their hashes, the number that are
/// alive, and the members with pending work.
struct MemberTable: Sendable {
    /// Records change through `replaceRecord`, and the local state through `edit`.
    private(set) var peers: [Peer] = []
    /// The ascending indices of peers with a suspicion or a pending `down`. Usually few.
    private(set) var pending: [Int] = []
    /// When the first tombstone is dropped.
    private(set) var firstExpiry = Instant.distantFuture
    /// Whether `pending`, the pending work or an input of its deadlines has changed since this flag was reset.
    var isPendingChanged = true
    /// The sum of the hashes of all records except tombstones.
    private(set) var hashSum: UInt64 = 0
    /// The low 32 bits of that sum for each bucket of the id space, to find cheaply where two tables differ.
    private(set) var bucketSums = Array(repeating: UInt32(0), count: Self.bucketCount)
    private(set) var tombstoneCount = 0
    /// The number of members whose liveness is `alive`.
    private(set) var aliveCount = 0
    /// The number of members that are `up` and not marked down.
    private(set) var upCount = 0

    static let bucketCount = 128

    /// The index in `bucketSums` for an id.
    static func bucket(of id: NodeID) -> Int { Int(truncatingIfNeeded: id.low % UInt64(bucketCount)) }

    /// The number of records that are not tombstones.
    var memberCount: Int { peers.count - tombstoneCount }

    func index(of id: NodeID) -> Int? {
        let index = insertionIndex(of: id)
        return index < peers.count && peers[index].record.id == id ? index : nil
    }

    subscript(id: NodeID) -> Peer? { index(of: id).map { peers[$0] } }

    /// Whether exactly the record with this hash is here, and is no tombstone.
    func holds(_ id: NodeID, hash: UInt64) -> Bool { index(of: id).map { peers[$0].hash == hash } ?? false }

    mutating func insert(_ record: MemberRecord) -> Int {
        let index = insertionIndex(of: record.id)
        precondition(index == peers.count || peers[index].record.id != record.id, "\(record.id) is here already")
        peers.insert(Peer(record: record), at: index)
        for position in pending.indices where pending[position] >= index { pending[position] += 1 }
        count(index)
        return index
    }

    mutating func replaceRecord(at index: Int, with record: MemberRecord) {
        precondition(peers[index].record.id == record.id, "a record belongs to one id")
        discount(index)
        peers[index].record = record
        count(index)
    }

    mutating func remove(at index: Int) {
        edit(index) {
            $0.suspicion = nil
            $0.pendingDown = nil
            $0.expires = nil
        }
        discount(index)
        peers.remove(at: index)
        for position in pending.indices where pending[position] > index { pending[position] -= 1 }
    }

    /// Changes a member's local, ungossiped state.
    mutating func edit<Result>(_ index: Int, _ change: (inout Peer) -> Result) -> Result {
        let wasPending = peers[index].isPending
        let expired = peers[index].expires
        let result = change(&peers[index])
        let isPending = peers[index].isPending
        if wasPending || isPending { isPendingChanged = true }
        if isPending != wasPending {
            let position = pending.firstIndex { $0 >= index } ?? pending.endIndex
            if isPending { pending.insert(index, at: position) } else { pending.remove(at: position) }
        }
        if let expires = peers[index].expires { firstExpiry = min(firstExpiry, expires) }
        if let expired, expired == firstExpiry, peers[index].expires != expired {
            firstExpiry = peers.reduce(.distantFuture) { min($0, $1.expires ?? .distantFuture) }
        }
        return result
    }

    private mutating func count(_ index: Int) {
        let record = peers[index].record
        if record.isTombstone {
            tombstoneCount += 1
            peers[index].hash = 0
        } else {
            if record.liveness == .alive { aliveCount += 1 }
            if record.lifecycle == .up, record.isLiving { upCount += 1 }
            let hash = record.hash
            peers[index].hash = hash
            hashSum &+= hash
            bucketSums[Self.bucket(of: record.id)] &+= UInt32(truncatingIfNeeded: hash)
        }
        isPendingChanged = true
    }

    private mutating func discount(_ index: Int) {
        if peers[index].record.isTombstone {
            tombstoneCount -= 1
        } else {
            if peers[index].record.liveness == .alive { aliveCount -= 1 }
            if peers[index].record.lifecycle == .up, peers[index].record.isLiving { upCount -= 1 }
            hashSum &-= peers[index].hash
            bucketSums[Self.bucket(of: peers[index].record.id)] &-= UInt32(truncatingIfNeeded: peers[index].hash)
        }
        isPendingChanged = true
    }

    /// The indices of the matching peers. Peers are large, so they are borrowed, not copied.
    func indices(where condition: (borrowing Peer) -> Bool) -> [Int] {
        var found: [Int] = []
        for index in peers.indices where condition(peers[index]) { found.append(index) }
        return found
    }

    /// Whether the order, the hashes, the counts, `pending` and `firstExpiry` equal a recount.
    var areTotalsCurrent: Bool {
        var recount = MemberTable()
        for peer in peers {
            guard recount.index(of: peer.record.id) == nil else { return false }
            let index = recount.insert(peer.record)
            guard index == recount.peers.count - 1, recount.peers[index].hash == peer.hash else { return false }
        }
        return hashSum == recount.hashSum && bucketSums == recount.bucketSums
            && (tombstoneCount, aliveCount, upCount) == (recount.tombstoneCount, recount.aliveCount, recount.upCount)
            && pending == indices { $0.isPending }
            && firstExpiry == peers.compactMap(\.expires).min() ?? .distantFuture
    }

    private func insertionIndex(of id: NodeID) -> Int {
        peers.partitionPoint { $0.record.id < id }
    }
}
