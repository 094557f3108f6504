import CacheStore
import ClusterCore
import PeerProtocol
import SliceTable

// The node's part of the gateways' near caches. It keeps no state about them.

extension ShardPlane {
    /// The same at the primary and its replicas; 0 if the primary is unknown here.
    ///
    /// A version identifies a value only within one history of the slice. Another cluster, or the other side of a split, may
    /// have given it to another value.
    private func validator(of item: ItemView) -> UInt64 {
        let view = states[Slice.index(of: item.hash) - slices.lowerBound].view
        guard let slot = view.row.primary,
            let primary = slot == view.own ? nodeGeneration : peers.nodeGeneration(of: peers[slot: slot].number)
        else { return 0 }
        var origin = configuration.rules.validatesEpochs ? UInt64(view.row.epoch) : 0
        if configuration.rules.validatesPrimaries {
            origin = KeyHash.mix(KeyHash.mix(origin ^ primary.node.high) ^ primary.node.low) ^ primary.generation
        }
        let validator = KeyHash.mix(origin) ^ (configuration.rules.validatesVersions ? item.version : item.unique)
        return validator > Validation.noEntry ? validator : 0
    }

    /// What another process is sent about an outcome. A value that its near cache has is omitted.
    @inline(__always)
    mutating func response(to frame: RequestFrame, _ outcome: Outcome) -> (head: ReplyHead, value: ItemValue) {
        var (head, value) = (outcome.head, outcome.value(for: frame))
        if let validation = frame.validation, value.count >= validation.valueBytesMin {
            validate(outcome, against: validation.validator, &head, &value)
        }
        return (head, value)
    }

    @inline(never)
    private mutating func validate(
        _ outcome: Outcome,
        against known: UInt64,
        _ head: inout ReplyHead,
        _ value: inout ItemValue
    ) {
        switch outcome {
        case .hit(let item), .told(let item, _): head.number = validator(of: item)
        default: return
        }
        guard head.number == known else { return }
        counters.omittedBytes &+= UInt64(value.count)
        (head.status, value) = (.unchanged, ItemValue(UnsafeRawBufferPointer(start: nil, count: 0)))
    }

    /// The validator of a key's value here; nil if that is shorter than `bytesMin`. It needs no authority, and is no access.
    func peekValidator(hash: UInt64, key: UnsafeRawBufferPointer, bytesMin: Int, now: Now) -> UInt64? {
        guard let item = peek(hash: hash, key: key, now: now), !item.isTombstone, item.value.count >= bytesMin else {
            return nil
        }
        return validator(of: item)
    }
}
