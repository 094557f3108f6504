import CacheStore
import ClusterCore
import PeerProtocol

// How a primary tells whether an item was written before a delete that comes late, after an outage.
//
// The item's version has the cluster time of its write. The delete is dated twice: by the coordinator's cluster time when it
// arrived, and by its age. A drifting clock, a pause and a correction of the cluster time each make only one of the two too
// late, so the earlier one counts.

extension ShardPlane {
    enum ItemAge {
        /// Also if there is no item.
        case older
        case doubtful
        case newer
    }

    /// How far the cluster times of two serving nodes may differ.
    private static let clockUncertaintyMilliseconds: UInt64 = 250

    /// - Parameter delay: for how long the delete may have been on its way since its age was taken.
    func age(ofItemFor delete: RequestFrame, hash: UInt64, delay: UInt64, _ now: Now) -> ItemAge {
        guard configuration.rules.keptDeletesSpareNewerItems,
            let item = store.peek(hash: hash, key: delete.key, now: now), !item.isTombstone
        else { return .older }
        let (written, margin) = (item.version >> 16, Self.clockUncertaintyMilliseconds)
        let (age, byStamp) = (UInt64(delete.abandonedAgeMilliseconds), delete.receivedAtUnixMilliseconds)
        let byAge = now.unixMilliseconds - min(now.unixMilliseconds, age)
        // A later stamp does not confirm the age, whose clock may then have been slow.
        let drift = min(byStamp - min(byStamp, byAge), ClockRates.atMost(age) - age)
        if written + margin < byStamp, written + margin + drift + delay < byAge { return .older }
        // After the cluster time was set back, versions are ahead of it and date nothing.
        let isDated = written <= now.unixMilliseconds + margin
        return isDated && written - min(written, margin) > max(byStamp, byAge) ? .newer : .doubtful
    }

    /// Returns whether a kept delete has to leave its key's item alone. It still outdates the key's refills then.
    @inline(never)
    mutating func spareItem(from delete: RequestFrame, hash: UInt64, _ turn: inout Turn) -> Bool {
        let age = age(ofItemFor: delete, hash: hash, delay: delete.delay(turn.context), turn.now)
        if age == .older { return false }
        if age == .doubtful { counters.doubtfulDeletes += 1 }
        var operation = delete.operation(hash: hash, now: turn.now)
        if refills != nil, configuration.rules.keptDeletesOutdateRefills { _ = admit(&operation, of: delete, &turn) }
        return true
    }
}
