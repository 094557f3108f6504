package import CacheStore
package import ClusterCore
package import PeerProtocol

/// The result of executing a request.
package enum Execution {
    /// The request is decided. A view in the outcome is valid until the shard changes.
    case done(Outcome)
    /// A cache-aside key has missed, or is `refilling`.
    case missed(ReplyHead)
    /// The request has taken effect here. Its reply follows as a completion when the replicas have it.
    case awaitsReplicas
    /// The item is on disk. Nothing took effect, and the request has to be executed again.
    case awaitsItem
    /// This node does not serve the slice now; it may know who serves it. Nothing took effect.
    case elsewhere(PeerNumber)
    /// A limit is reached. Nothing took effect, and the request is to wait at its coordinator.
    case later
    /// Holders may still read the key locally. Nothing took effect, and the request has to be executed again.
    case awaitsHolders(until: Instant)
}

/// The result of flushing a slice.
enum FlushExecution {
    case done
    /// The flush has taken effect here. A completion follows when the replicas have it.
    case awaitsReplicas
    /// This node does not serve the slice now, too many writes wait, or holders may still read its keys locally.
    case elsewhere
    /// The slice has too many `FlushRules` for another one.
    case awaitsSweep
}

extension RequestFrame {
    var isPlainRead: Bool { Self.isPlainRead(verb, parameters.options) }

    /// Whether a request is a read that changes nothing and is answered from the item alone.
    @inline(__always)
    static func isPlainRead(_ verb: Verb, _ options: OperationParameters.Options) -> Bool {
        verb == .get || (verb == .metaGet && options.isSubset(of: .plainRead))
    }

    /// The outcome of a read that has found this item.
    @inline(__always)
    func outcome(ofHit item: ItemView, now: Now) -> Outcome {
        verb == .get ? .hit(item) : omittingKnownValue(.metaHit(item, item.facts(now: now)))
    }

    /// Omits the value if a meta get has passed the item's current CAS unique.
    func omittingKnownValue(_ outcome: Outcome) -> Outcome {
        guard case .metaHit(let item, var facts) = outcome, parameters.options.contains(.compares),
            unique == item.unique
        else { return outcome }
        facts.isKnown = true
        return .metaHit(item, facts)
    }
}
