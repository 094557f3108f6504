import CacheStore
import ClusterCore

/// The time after an invalidation in which a value may be stale although no miss shows it. Such a value expires with it.
struct HoldOff {
    /// An expiry time is up to a second after the end. The rest allows for corrections of the cluster time.
    static let roundingMilliseconds: UInt64 = 2000

    let milliseconds: UInt64
    let elapsedMilliseconds: UInt64
    /// Whether the invalidation is only assumed, at a takeover.
    let isAssumed: Bool

    /// The latest expiry time of a value that is stored now; nil if the hold-off is over.
    ///
    /// Expiry times are whole seconds. Rounding up spares a refill another query before the end. In the other cases the
    /// hold-off may have begun well after the update, because a stale `set` without a miss is an invalidation itself.
    func expiry(isRefill: Bool, _ now: Now) -> UInt32? {
        guard elapsedMilliseconds < milliseconds else { return nil }
        let end = now.unixMilliseconds + (milliseconds - elapsedMilliseconds)
        let rounding: UInt64 = isRefill && !isAssumed ? 999 : 0
        return max(UInt32(clamping: (end + rounding) / 1000), now.unixSeconds + 1)
    }

    /// Whether an item may have got its expiry time from this hold-off or an earlier one.
    func mayHaveSet(expiry: UInt32, _ now: Now) -> Bool {
        let reach = milliseconds + Self.roundingMilliseconds
        guard expiry != 0, elapsedMilliseconds < reach else { return false }
        return UInt64(expiry) * 1000 <= now.unixMilliseconds + (reach - elapsedMilliseconds)
    }
}

extension Operation {
    /// Whether the operation gives an existing item another expiry time.
    var isTouch: Bool { kind == .touch || kind == .getAndTouch || parameters.options.contains(.touches) }

    var storesWholeValue: Bool { kind == .set || kind == .add || kind == .replace || kind == .compareAndSet }

    /// Returns whether the expiry time was later.
    @discardableResult
    mutating func expire(by limit: UInt32) -> Bool {
        guard expiry == 0 || expiry > limit else { return false }
        expiry = limit
        return true
    }
}
