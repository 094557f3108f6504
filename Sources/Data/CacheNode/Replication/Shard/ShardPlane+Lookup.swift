package import CacheStore
package import ClusterCore
import PeerProtocol

// The boundary around the store: other layers reach the items through the shard only.
//
// Every read of a client goes through `lookUp`, whether it comes from a session, a peer or a gateway. The other methods
// here are for sizes, listings and statistics.

/// What a lookup needs of a request whose `isRead` is true.
struct KeyRead {
    let hash: UInt64
    let slice: Int
    let key: UnsafeRawBufferPointer
    let verb: RequestFrame.Verb
    let options: OperationParameters.Options
    /// Whether an earlier attempt may have been executed.
    let isRetry: Bool

    @inline(__always)
    init(_ frame: RequestFrame, hash: UInt64, slice: Int) {
        self.hash = hash
        self.slice = slice
        key = frame.key
        verb = frame.verb
        options = frame.parameters.options
        isRetry = frame.ageMilliseconds > 0
    }

    /// Whether it counts for eviction.
    @inline(__always)
    var isAccess: Bool { verb != .inspect && !options.contains(.leavesNoTrace) }

    /// Whether a client is to be told to recompute the value, or may have been told.
    @inline(__always)
    func needsPrimaryWrite(_ item: ItemView) -> Bool {
        verb == .metaGet && (item.awaitsWinner || (isRetry && item.metaFlags.contains(.won)))
    }
}

/// What entitles a node to answer a read. Each case also needs the node's lease.
enum ReadAuthority {
    /// It serves the slice, and the replicas have all of its writes. The reply may leave at once.
    case settledPrimary
    /// It serves the slice. The caller holds the reply back if it shows a write that a replica may lack.
    case primary
    /// It is an in-sync replica, and a quorum of voters has confirmed this round; see `readInFailover`.
    case failover(round: UInt64)
}

/// The result of `ShardPlane.lookUp`.
enum Lookup<Hit> {
    case hit(Hit)
    case miss
    /// This node may not answer, or the read has to name who recomputes the value, which is a write, or the item is
    /// lost here.
    case elsewhere
    /// The read has to wait for the item's disk record, and then be executed again from the start.
    case pending
}

/// Where `ShardPlane.list` has ended.
enum ListingEnd {
    case notServed
    case complete
    case stopped(before: UInt64)
    /// The next item's record has to be read first; see `readAhead`.
    case awaitsDisk(before: UInt64)
}

extension ShardPlane {
    /// Decides whether this node may answer a read, and finds its item.
    ///
    /// - Parameters:
    ///   - mayUsePermit: whether a replica may answer under a read permit if this node lacks the authority.
    ///   - use: gets the item, which is valid until the shard changes. With `isPermitted`, a replica has answered: see
    ///     `Turn.permittedUntil`. Returning the view instead would copy it three times, a tenth of a local hit's time.
    @inline(__always)
    mutating func lookUp<Hit>(
        _ read: KeyRead,
        as authority: ReadAuthority,
        mayUsePermit: @autoclosure () -> Bool,
        _ turn: inout Turn,
        use: (ItemView, _ isPermitted: Bool) -> Hit
    ) -> Lookup<Hit> {
        let local = read.slice &- slices.lowerBound
        let hasAuthority =
            switch authority {
            case .settledPrimary: services.level(local) != .none && replies.isReplicated(local)
            case .primary: services.level(local) != .none
            case .failover(let round): rounds.isConfirmed(round) || !configuration.rules.failoverReadsNeedQuorum
            }
        let isPermitted = !hasAuthority || !turn.context.mayServe
        if isPermitted {
            guard mayUsePermit() else { return .elsewhere }
        } else {
            turn.usedLease = true
            if read.verb == .get {
                if let item = store.find(hash: read.hash, key: read.key, now: turn.now) {
                    defer { noteRead(hash: read.hash, key: read.key, isHit: true, &turn) }
                    return .hit(use(item, false))
                }
            } else if read.verb == .metaGet {
                let leavesNoTrace = read.options.contains(.leavesNoTrace)
                if let item = store.look(hash: read.hash, key: read.key, leavesNoTrace: leavesNoTrace, now: turn.now) {
                    if read.needsPrimaryWrite(item) { return .elsewhere }
                    defer { if !leavesNoTrace { noteRead(hash: read.hash, key: read.key, isHit: true, &turn) } }
                    return .hit(use(item, false))
                }
            } else if let item = peekItem(hash: read.hash, key: read.key, now: turn.now), !item.isOnDisk {
                return .hit(use(item, false))
            }
            guard hasDisk else {
                if read.isAccess { noteRead(hash: read.hash, key: read.key, isHit: false, &turn) }
                return .miss
            }
        }
        switch isPermitted ? findAsReplica(read, &turn) : findOnDisk(read, turn) {
        case .hit(let item):
            defer { if read.isAccess { noteRead(hash: read.hash, key: read.key, isHit: true, &turn) } }
            return .hit(use(item, isPermitted))
        case .miss:
            if read.isAccess { noteRead(hash: read.hash, key: read.key, isHit: false, &turn) }
            return .miss
        case .elsewhere: return .elsewhere
        case .pending: return .pending
        }
    }

    /// The item or the tombstone of a key, whether or not it may be served. It does not count as an access.
    package func peek(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> ItemView? {
        store.peek(hash: hash, key: key, now: now)
    }

    /// The same without tombstones.
    @inline(never)
    private func peekItem(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> ItemView? {
        store.peek(hash: hash, key: key, now: now).flatMap { $0.isTombstone ? nil : $0 }
    }

    /// The length of a key's value, for budgets and statistics; nil if it has none here. On disk it may be a little less.
    func valueBytes(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Int? {
        peekItem(hash: hash, key: key, now: now).map { max(0, $0.value.count - ($0.isOnDisk ? key.count : 0)) }
    }

    /// Appends a `ListedItem` for each of a tenant's items in a slice, from `position` on; see `Shard.scan`.
    ///
    /// - Parameter goesOn: gets the buffer's length after each item or tombstone that was looked at.
    mutating func list(
        _ slice: Int,
        from position: UInt64,
        tenant: UInt32,
        to buffer: inout ByteBuffer,
        _ context: Context,
        goesOn: (Int) -> Bool
    ) -> ListingEnd {
        guard serves(slice), context.mayServe else { return .notServed }
        var (records, lacking) = (withDiskJobs { exchange(&$0.listed, with: ListedRecords()) }, nil as UInt64?)
        let next = store.scan(slice: slice, from: position, now: context.now) { item in
            guard !item.isTombstone, item.tenant == tenant else { return goesOn(buffer.count) }
            if !item.isOnDisk {
                ListedItem(item, now: context.now).append(to: &buffer)
            } else if let bytes = records.take(item) {
                buffer.append(bytes)
            } else {
                lacking = PullRequest.cursor(of: item.hash)
                return false
            }
            return goesOn(buffer.count)
        }
        withDiskJobs { $0.listed = records }
        return lacking.map { .awaitsDisk(before: $0) } ?? next.map { .stopped(before: $0) } ?? .complete
    }

    func itemCount(of slice: Int) -> Int { Int(store.row(slice).pointee.count) }

    package var storeStatistics: StoreStatistics { store.statistics }
}

extension RequestFrame {
    /// What a read that has found this item is answered with.
    @inline(__always)
    func outcome(ofHit item: ItemView, now: Now) -> Outcome {
        verb == .get ? .hit(item) : ShardPlane.told(.told(item, item.facts(now: now)), self)
    }
}
