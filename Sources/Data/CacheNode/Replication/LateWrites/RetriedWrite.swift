import CacheStore
import ClusterCore
import PeerProtocol

/// Answers a retry from `RequestMemory`, so that no write takes effect twice.
enum RetriedWrite {
    /// The reply to a retried request that may have been executed already; nil if it was not.
    @inline(never)
    static func reply(to frame: RequestFrame, hash: UInt64, _ core: borrowing ShardCore, _ now: Now) -> Reply? {
        guard core.configuration.rules.executesOnce else { return nil }
        let item = core.store.peek(hash: hash, key: frame.key, now: now)
        guard let known = core.requests.find(frame.requestID, slice: Slice.index(of: hash)) else {
            let matters = frame.isNonIdempotent || mayHaveCreated(item, frame)
            return matters && !wouldBeRecorded(frame, hash: hash, delay: 0, core, now)
                ? Reply(PeerReply.forgotten.head) : nil
        }
        guard frame.isNonIdempotent else { return item.flatMap { repeatWin(known, $0, frame, now) } }
        var head = known.head
        if known.status == .number { head.facts = item?.facts(now: now) }
        return Reply(head)
    }

    /// Whether the outcome of a retry's first attempt would still be recorded, had it been executed.
    static func wouldBeRecorded(
        _ frame: RequestFrame,
        hash: UInt64,
        delay: UInt64,
        _ core: borrowing ShardCore,
        _ now: Now
    ) -> Bool {
        let known = core.requests.knownMilliseconds(of: Slice.index(of: hash), now: now.instant)
        return known > ClockRates.atMost(UInt64(frame.ageMilliseconds)) + delay
    }

    /// Whether this is the empty item that such a meta get creates. If its winner is unknown, the client gets a miss and
    /// recomputes the value. Otherwise it might wait for itself.
    private static func mayHaveCreated(_ item: ItemView?, _ frame: RequestFrame) -> Bool {
        guard frame.parameters.options.contains(.creates), let item else { return false }
        return item.metaFlags.contains(.won) && item.value.count == 0
    }

    /// Repeats the reply to a winner; nil if the value has been recomputed meanwhile.
    private static func repeatWin(_ known: CarriedOut, _ item: ItemView, _ frame: RequestFrame, _ now: Now) -> Reply? {
        guard item.unique == known.unique, item.metaFlags.contains(.won) else { return nil }
        var facts = item.facts(now: now)
        facts.isWinner = true
        facts.metaFlags.remove(.won)
        let outcome = frame.omittingKnownValue(.metaHit(item, facts))
        return Reply(outcome.head, value: outcome.value(for: frame))
    }
}
