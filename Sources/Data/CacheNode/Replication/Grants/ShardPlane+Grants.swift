import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// A shard's part in local reads; see `LocalLease`.

extension ShardPlane {
    /// How many keys are granted, or were revoked recently.
    package var grantCount: Int { features.grantCount }

    /// Grants a key if it may, and fills in the frame. The reported reads count as accesses, and so does the lookup unless
    /// it is for a first read.
    ///
    /// - Returns: the key's value, which is valid until the shard changes; nil for a miss or a refusal.
    mutating func grant(
        _ request: GrantRequest,
        hash: UInt64,
        to holder: HolderSet,
        owner: GrantShares.Owner,
        _ frame: inout GrantFrame,
        _ turn: inout Turn
    ) -> ItemValue? {
        let (slice, rules) = (core.slice(ofKey: hash), core.configuration.rules)
        guard features.mayGrant(in: slice, core, turn.now) else { return nil }
        var lookup = RequestFrame(id: 0, epoch: 0, verb: .get, key: request.key)
        if request.reason == .firstRead { (lookup.verb, lookup.parameters.options) = (.metaGet, .leavesNoTrace) }
        let read = KeyRead(lookup, hash: hash, slice: slice.number)
        var (granted, value) = (frame, ItemValue?.none)
        let authority: ReadAuthority = rules.grantsNeedReplicas ? .settledPrimary : .primary
        switch lookUp(read, as: authority, mayUsePermit: false, &turn, use: { item, _ in item }) {
        case .hit(let item):
            granted.validator = NearValidator.validator(of: item, core)
            let isKnown = granted.validator == request.validator
            guard granted.validator != 0, isKnown || item.value.count <= request.valueBytesMax,
                item.metaFlags.isDisjoint(with: [.stale, .won]) || !rules.grantsSpareStaleItems
            else { return nil }
            let isOmitted = isKnown || item.value.count >= request.omittedBytesMin
            (granted.content, value) = (isOmitted ? .unchanged : .value, item.value)
            (granted.unique, granted.flags) = (item.unique, item.flags)
            (granted.expiry, granted.metaFlags) = (item.expiry, item.metaFlags)
        case .miss: granted.content = .miss
        case .awaitsItem: return nil
        case .elsewhere:
            // The replica's acknowledgement of a kept write may be on its way. The item has been read all the same.
            if request.reason == .renewal { _ = lookUp(read, as: .primary, mayUsePermit: false, &turn) { _, _ in } }
            return nil
        }
        let reads = Int(request.reads)
        let expiry = value == nil ? nil : granted.expiry
        let candidate = ShardGrants.Candidate(
            holder: holder,
            owner: owner,
            reason: request.reason,
            reads: reads,
            expiry: expiry
        )
        guard request.unique ?? granted.unique == granted.unique,
            let terms = features.grant(read, candidate, &core, &turn)
        else { return nil }
        (granted.endMilliseconds, granted.coversWrites) = (terms.until.nanoseconds / 1_000_000, terms.coversWrites)
        (granted.token, granted.reportMilliseconds) = (request.token, UInt16(clamping: core.store.reportMilliseconds))
        frame = granted
        if value != nil { core.store.noteReads(reads, hash: hash) }
        return value
    }
}
