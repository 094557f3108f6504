import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// A shard's part in local reads; see `LocalLease`.

extension ShardPlane {
    /// How many keys are granted, or were revoked a moment ago.
    package var grantCount: Int { features.grants.count }

    /// Grants a key if it may, and fills in the frame. The lookup and the reported reads count as accesses.
    ///
    /// - Parameter holder: the link's bit; see `HolderBook`.
    /// - Returns: the key's value, which is valid until the shard changes; nil for a miss or a refusal.
    mutating func grant(
        _ request: GrantRequest,
        hash: UInt64,
        to holder: UInt64,
        owner: GrantShares.Owner,
        _ frame: inout GrantFrame,
        _ turn: inout Turn
    ) -> ItemValue? {
        let (slice, rules) = (core.slice(ofKey: hash), core.configuration.rules)
        guard features.grants.mayGrant(in: slice, core, turn.now) else { return nil }
        let read = KeyRead(RequestFrame(id: 0, epoch: 0, verb: .get, key: request.key), hash: hash, slice: slice.number)
        var (granted, value) = (frame, ItemValue?.none)
        let authority: ReadAuthority = rules.grantsNeedReplicas ? .settledPrimary : .primary
        switch lookUp(read, as: authority, mayUsePermit: false, &turn, use: { item, _ in item }) {
        case .hit(let item):
            granted.validator = NearValidator.validator(of: item, core)
            let isKnown = granted.validator == request.validator
            guard granted.validator != 0, isKnown || item.value.count <= request.valueBytesMax,
                item.metaFlags.isDisjoint(with: [.stale, .won]) || !rules.grantsSpareStaleItems
            else { return nil }
            (granted.content, value) = (isKnown ? .unchanged : .value, item.value)
            (granted.unique, granted.flags) = (item.unique, item.flags)
            (granted.expiry, granted.metaFlags) = (item.expiry, item.metaFlags)
        case .miss:
            if rules.grantsSpareCacheAsideMisses, features.cacheAside.watchesMisses(of: request.key) { return nil }
            granted.content = .miss
        case .elsewhere, .awaitsItem: return nil
        }
        guard request.unique ?? granted.unique == granted.unique,
            let until = features.grants.add(
                read,
                hasValue: value != nil,
                holder: holder,
                owner: owner,
                slice.local,
                slices: core.slices.count,
                &core.counters,
                &turn
            )
        else { return nil }
        granted.endMilliseconds = until.nanoseconds / 1_000_000
        frame = granted
        if value != nil { core.store.noteReads(Int(request.reads), hash: hash) }
        features.sampling.sampler.countReads(Int(request.reads), isHit: value != nil)
        return value
    }

    /// Executes a read whose miss has to wait for the holders of its key.
    @inline(never)
    mutating func readAfterHolders(
        _ frame: RequestFrame,
        hash: UInt64,
        _ origin: Origin,
        _ peer: PeerNumber,
        _ turn: inout Turn
    ) -> Execution {
        if let until = features.grants.revoke(hash, for: origin.worker, &core, &turn) {
            return .awaitsHolders(until: until)
        }
        return execute(frame, hash: hash, origin: origin, from: peer, &turn)
    }

    /// Revokes the keys of a slice that is passing to another node. Returns whether its release has to wait.
    mutating func awaitsHolders(toRelease slice: ShardSlice, _ turn: inout Turn) -> Bool {
        features.grants.count > 0 && slice.view.isPrevious && !slice.view.isPrimary
            && core.configuration.rules.handoffsRevokeGrants
            && features.grants.revoke(slice.local, &core.counters, &turn)
    }

    /// Revokes all keys, because their items or the meaning of their misses may have changed without a request.
    mutating func revokeGrants(_ turn: inout Turn) { features.grants.didLoseAll(&core.counters, &turn) }
}
