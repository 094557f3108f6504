import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// A shard's part in local reads; see `LocalLease`.

extension ShardPlane {
    /// How many keys are granted, or were revoked a moment ago.
    package var grantCount: Int { features.grantCount }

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
        guard features.mayGrant(in: slice, core, turn.now) else { return nil }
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
        case .miss: granted.content = .miss
        case .elsewhere, .awaitsItem: return nil
        }
        let reads = Int(request.reads)
        guard request.unique ?? granted.unique == granted.unique,
            let until = features.grant(
                read,
                hasValue: value != nil,
                reads: reads,
                to: holder,
                owner: owner,
                &core,
                &turn
            )
        else { return nil }
        granted.endMilliseconds = until.nanoseconds / 1_000_000
        frame = granted
        if value != nil { core.store.noteReads(reads, hash: hash) }
        return value
    }
}
