import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

/// The node's part of the gateways' near caches. It keeps no state about them.
enum NearValidator {
    /// The validator is the same at the primary and its replicas. It is 0 if the primary is unknown here.
    ///
    /// A version identifies a value only within one history of the slice. Another cluster, or the other side of a split, may
    /// have given it to another value.
    static func validator(of item: ItemView, _ core: borrowing ShardCore) -> UInt64 {
        let (view, rules) = (core.slice(ofKey: item.hash).view, core.configuration.rules)
        guard let slot = view.row.primary,
            let primary = slot == view.own
                ? core.nodeGeneration : core.peers.nodeGeneration(of: core.peers[slot: slot].number)
        else { return 0 }
        var origin = rules.validatesEpochs ? UInt64(view.row.epoch) : 0
        if rules.validatesPrimaries {
            origin = KeyHash.mix(KeyHash.mix(origin ^ primary.node.high) ^ primary.node.low) ^ primary.generation
        }
        let validator = KeyHash.mix(origin) ^ (rules.validatesVersions ? item.version : 0)
        return validator > Validation.noEntry ? validator : 0
    }

    /// What another process is sent about an outcome. A value that its near cache has is omitted.
    @inline(__always)
    static func response(
        to frame: RequestFrame,
        _ outcome: Outcome,
        _ core: inout ShardCore
    ) -> (head: ReplyHead, value: ItemValue) {
        var (head, value) = (outcome.head, outcome.value(for: frame))
        if let validation = frame.validation, value.count >= validation.valueBytesMin {
            validate(outcome, against: validation.validator, &head, &value, &core)
        }
        return (head, value)
    }

    @inline(never)
    private static func validate(
        _ outcome: Outcome,
        against known: UInt64,
        _ head: inout ReplyHead,
        _ value: inout ItemValue,
        _ core: inout ShardCore
    ) {
        let (attributes, current): (ItemAttributes, UInt64)
        switch outcome {
        case .hit(let item): (attributes, current) = (ItemAttributes(item), validator(of: item, core))
        case .metaHit(let item, let facts):
            (attributes, current) = (ItemAttributes(item, facts: facts), validator(of: item, core))
        default: return
        }
        guard current == known else {
            head = PeerReply.hit(attributes, validator: current).head
            return
        }
        core.counters.omittedBytes &+= UInt64(value.count)
        head = PeerReply.unchanged(attributes, validator: current).head
        value = ItemValue(UnsafeRawBufferPointer(start: nil, count: 0))
    }
}
