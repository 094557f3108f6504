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
    /// This node may not answer, or the read has to name who recomputes the value, which is a write.
    case elsewhere
    /// The read has to wait for the `ItemSource`, and then be executed again from the start.
    case pending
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
        guard hasAuthority, turn.context.mayServe else {
            switch mayUsePermit() ? findAsReplica(read, &turn) : .elsewhere {
            case .hit(let item): return .hit(use(item, true))
            case .miss: return .miss
            case .elsewhere: return .elsewhere
            case .pending: return .pending
            }
        }
        turn.usedLease = true
        if hasItemSource, isPending(hash: read.hash, key: read.key) { return .pending }
        if read.verb == .get {
            guard let item = store.find(hash: read.hash, key: read.key, now: turn.now) else { return .miss }
            return .hit(use(item, false))
        }
        if read.verb == .metaGet {
            let leavesNoTrace = read.options.contains(.leavesNoTrace)
            guard let item = store.look(hash: read.hash, key: read.key, leavesNoTrace: leavesNoTrace, now: turn.now)
            else { return .miss }
            // A client is to be told to recompute the value, or may have been told.
            if item.awaitsWinner || (read.isRetry && item.metaFlags.contains(.won)) { return .elsewhere }
            return .hit(use(item, false))
        }
        guard let item = peekItem(hash: read.hash, key: read.key, now: turn.now) else { return .miss }
        return .hit(use(item, false))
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

    /// The length of a key's value, for budgets and statistics; nil if it has none here.
    func valueBytes(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Int? {
        peekItem(hash: hash, key: key, now: now)?.value.count
    }

    /// Visits a slice's items and tombstones from `position` on, until `visit` returns false; see `Shard.scan`.
    ///
    /// - Parameter next: set to where the listing continues, or to nil at the end of the slice.
    /// - Returns: false, without a visit, if this node does not serve the slice.
    func list(
        _ slice: Int,
        from position: UInt64,
        next: inout UInt64?,
        _ context: Context,
        _ visit: (ItemView) -> Bool
    ) -> Bool {
        guard serves(slice), context.mayServe else { return false }
        next = store.scan(slice: slice, from: position, now: context.now, visit)
        return true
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
