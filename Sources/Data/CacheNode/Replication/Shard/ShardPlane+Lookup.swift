package import CacheStore
package import ClusterCore
import PeerProtocol

// The boundary around the store: other layers reach the items through the shard only.
//
// Every read of a client goes through `lookUp`, whether it comes from a session, a peer or a gateway. The other methods
// here are for sizes, listings and the disk.

extension ShardPlane {
    /// Decides whether this node may answer a read, and finds its item.
    ///
    /// - Parameters:
    ///   - mayUsePermit: whether a replica may answer under a read permit if this node lacks the authority.
    ///   - use: gets the item, which is valid until the shard changes. With `isPermitted`, a replica has answered.
    ///     Returning the view instead would copy it three times, a tenth of a local hit's time.
    @inline(__always)
    mutating func lookUp<Hit>(
        _ read: KeyRead,
        as authority: ReadAuthority,
        mayUsePermit: @autoclosure () -> Bool,
        _ turn: inout Turn,
        use: (ItemView, _ isPermitted: Bool) -> Hit
    ) -> Lookup<Hit> {
        let local = core.local(read.slice)
        let hasAuthority =
            switch authority {
            case .settledPrimary: core.states.level(local) != .none && primary.replies.isReplicated(local)
            case .primary: core.states.level(local) != .none
            case .failover(let isConfirmed): isConfirmed || !core.configuration.rules.failoverReadsNeedQuorum
            }
        let isPermitted = !hasAuthority || !turn.context.mayServe
        if isPermitted {
            guard mayUsePermit() else { return .elsewhere }
        } else {
            turn.useLease()
            if read.verb == .get {
                if let item = core.store.find(hash: read.hash, key: read.key, now: turn.now) {
                    defer { features.didAccess(read, core, &turn) }
                    return .hit(use(item, false))
                }
            } else if read.verb == .metaGet {
                let leavesNoTrace = read.options.contains(.leavesNoTrace)
                if let item = core.store.look(
                    hash: read.hash,
                    key: read.key,
                    leavesNoTrace: leavesNoTrace,
                    now: turn.now
                ) {
                    if read.needsPrimaryWrite(item) { return .elsewhere }
                    defer { if !leavesNoTrace { features.didAccess(read, core, &turn) } }
                    return .hit(use(item, false))
                }
            } else if let item = core.store.peekItem(hash: read.hash, key: read.key, now: turn.now), !item.isOnDisk {
                return .hit(use(item, false))
            }
            guard core.hasDisk else {
                guard features.admitMiss(read, local, core, &turn) else { return .elsewhere }
                return .miss
            }
        }
        switch isPermitted ? PermittedRead.find(read, &core, &turn) : ShardFeatures.findOnDisk(read, &core, turn) {
        case .hit(let item):
            defer { if read.isAccess { features.didAccess(read, core, &turn) } }
            return .hit(use(item, isPermitted))
        case .miss:
            guard features.admitMiss(read, local, core, &turn) else { return .elsewhere }
            return .miss
        case .elsewhere: return .elsewhere
        case .awaitsItem: return .awaitsItem
        }
    }

    /// Executes a plain read as a replica whose primary is silent.
    mutating func readInFailover(
        _ frame: RequestFrame,
        hash: UInt64,
        _ received: ReplicaCheck,
        _ turn: inout Turn
    ) -> FailoverAnswer {
        var check = received
        // The replicas compare the version of the removal, not that of the stub.
        if let record = turn.diskRecord, record.item.hash == hash { core.store.removeIfFlushed(record) }
        if let answer = replica.failover.prepare(frame, hash: hash, &check, core, turn.context) { return answer }
        let read = KeyRead(frame, hash: hash, slice: Slice.index(of: hash))
        let authority = ReadAuthority.failover(isConfirmed: replica.failover.isConfirmed(check))
        let lookup = lookUp(read, as: authority, mayUsePermit: false, &turn) { item, _ in item }
        return replica.failover.answer(frame, hash: hash, with: lookup, check, core, &turn)
    }

    /// The item or the tombstone of a key, whether or not it may be served. It does not count as an access.
    package func peek(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> ItemView? {
        core.store.peek(hash: hash, key: key, now: now)
    }

    /// Why a key has no item here; nil if it has one, or if this node does not remember.
    package mutating func lastRemoval(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Removal? {
        core.store.lastRemoval(hash: hash, key: key, now: now)
    }

    /// The length of a key's value, for budgets and statistics; nil if it has none here. On disk it may be a little less.
    func valueBytes(hash: UInt64, key: UnsafeRawBufferPointer, now: Now) -> Int? {
        core.store.peekItem(hash: hash, key: key, now: now).map {
            max(0, $0.value.count - ($0.isOnDisk ? key.count : 0))
        }
    }

    /// The validator of a key's value here; nil if that is shorter than `bytesMin`. It needs no authority, and is no access.
    func peekValidator(hash: UInt64, key: UnsafeRawBufferPointer, bytesMin: Int, now: Now) -> UInt64? {
        guard let item = core.store.peekItem(hash: hash, key: key, now: now), item.value.count >= bytesMin else {
            return nil
        }
        return NearValidator.validator(of: item, core)
    }

    func itemCount(of slice: Int) -> Int { core.itemCount(of: slice) }

    // MARK: - Listings and the disk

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
        guard core.serves(slice), context.mayServe else { return .notServed }
        var lacking: UInt64?
        let next = core.store.scan(slice: slice, from: position, now: context.now) { item in
            guard !item.isTombstone, item.tenant == tenant else { return goesOn(buffer.count) }
            if !item.isOnDisk {
                ListedItem(item, now: context.now).append(to: &buffer)
            } else if let bytes = features.takeListed(item) {
                buffer.append(bytes)
            } else {
                lacking = PullRequest.cursor(of: item.hash)
                return false
            }
            return goesOn(buffer.count)
        }
        return lacking.map { .awaitsDisk(before: $0) } ?? next.map { .stopped(before: $0) } ?? .complete
    }

    /// See `ShardDisk.readAhead`.
    mutating func readAhead(
        _ slice: Int,
        from position: UInt64,
        tenant: UInt32,
        _ allowance: inout ReadAhead,
        _ now: Now
    ) {
        features.readAhead(slice, from: position, tenant: tenant, &allowance, core, now)
    }

    func diskItem(hash: UInt64, now: Now) -> DiskItem? { core.store.diskItem(hash: hash, now: now) }

    mutating func promote(_ record: DiskRecord, now: Now) { core.store.promote(record, now: now) }

    /// See `ItemRepairer.discard`.
    @discardableResult
    mutating func discard(unreadable item: DiskItem, now: Now) -> Bool {
        features.discard(unreadable: item, &core, now: now)
    }
}

/// Where `ShardPlane.list` has ended.
enum ListingEnd {
    case notServed
    case complete
    case stopped(before: UInt64)
    /// The next item's record has to be read first; see `readAhead`.
    case awaitsDisk(before: UInt64)
}
