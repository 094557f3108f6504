import CacheStore
import ClusterCore
import PeerProtocol

// What a primary checks before it executes a write that may have waited: in a client's socket, at its coordinator, or on
// the way from there.

/// Why a primary does not execute a write. Nothing has taken effect.
enum LateWrite {
    /// It was under way for too long. The coordinator gets the primary's time, and may send it again.
    case overtaken
    /// Its client has closed, and its key may have changed since it was sent.
    case superseded
}

extension ShardPlane {
    /// A shorter time on the way only adds to the uncertainty, or a distant coordinator would repeat its delete for ever.
    private static let keptDeleteDelayMillisecondsMax: UInt64 = 1000

    /// The epoch in which this node serves the slice, if the request was sent in an earlier one; otherwise 0.
    ///
    /// A write may have been stuck on a connection during a partition or a pause, while its sender retried it
    /// successfully at another primary. Executing it now would undo later writes. Outdated reads are harmless.
    func laterEpoch(than epoch: UInt32, slice: Int) -> UInt32 {
        let served = services.epoch(slice - slices.lowerBound)
        return served > epoch && configuration.rules.refusesLateWrites ? served : 0
    }

    /// Nil if the request may go to `execute`.
    @inline(__always)
    func refusal(of frame: RequestFrame, hash: UInt64, _ context: Context) -> LateWrite? {
        if isOvertaken(frame, hash: hash, context) { return .overtaken }
        if frame.sentAt == 0, frame.abandonedAgeMilliseconds == 0 { return nil }
        return refusalByAge(of: frame, hash: hash, context)
    }

    /// Whether the key has changed since the client of a forwarded write may have given up on it.
    /// The removal that replaces an abandoned write may come at any time.
    @inline(__always)
    private func isOvertaken(_ frame: RequestFrame, hash: UInt64, _ context: Context) -> Bool {
        let (local, deadline) = (
            Slice.index(of: hash) - slices.lowerBound, frame.abandonableAt & ~RequestFrame.asksTimeBit
        )
        let moment = deadline &- min(deadline, context.pausedMilliseconds)
        return deadline != 0 && recentWrites.hasChanged(hash, local, since: moment, ignoring: frame.writer)
            && frame.verb != .discard && services.level(local) != .none
            && configuration.rules.refusesOvertakenWrites
    }

    /// The ages in a frame do not include its time on the way here, of which only an upper bound is known. If that time
    /// decides, the coordinator has to send the frame again with new ages.
    @inline(never)
    private func refusalByAge(of frame: RequestFrame, hash: UInt64, _ context: Context) -> LateWrite? {
        let slice = Slice.index(of: hash)
        let isRetry = frame.ageMilliseconds > 0 && frame.isCarriedOutOnce
        guard serves(slice), !isRetry || requests.find(frame.requestID, slice: slice) == nil else { return nil }
        let delay = frame.delay(context)
        if isRetry, configuration.rules.countsDelayOfRetries, wouldRecall(frame, slice, delay: 0, context.now),
            !wouldRecall(frame, slice, delay: delay, context.now)
        {
            return .overtaken
        }
        if frame.isKeptDelete {
            let isLate = frame.sentAt == RequestFrame.unknownTime || delay > Self.keptDeleteDelayMillisecondsMax
            let decides =
                self.age(ofItemFor: frame, hash: hash, delay: 0, context.now)
                != self.age(ofItemFor: frame, hash: hash, delay: delay, context.now)
            return isLate && decides ? .overtaken : nil
        }
        let age = UInt64(frame.abandonedAgeMilliseconds)
        guard age > 0, configuration.rules.checksKeysOfAbandonedWrites else { return nil }
        if hasChanged(hash, within: age, ignoring: frame.writer, context) { return .superseded }
        return hasChanged(hash, within: age + delay, ignoring: frame.writer, context) ? .overtaken : nil
    }

    /// Whether the outcome of a retry's first attempt would still be recorded, had it been executed.
    func wouldRecall(_ frame: RequestFrame, _ slice: Int, delay: UInt64, _ now: Now) -> Bool {
        requests.knownMilliseconds(of: slice, now: now.instant) > ClockRates.atMost(UInt64(frame.ageMilliseconds))
            + delay
    }

    private func hasChanged(_ hash: UInt64, within age: UInt64, ignoring writer: UInt32, _ context: Context) -> Bool {
        let (slice, now) = (Slice.index(of: hash), context.monotonicMilliseconds)
        // A delayed flush takes effect without a request.
        let row = store.row(slice).pointee
        let isDue = row.flushAt != 0 && row.flushDeadline <= context.now.unixMilliseconds
        if (isDue ? row.flushAt : row.flushVersion >> 16) + age >= context.now.unixMilliseconds { return true }
        return recentWrites.hasChanged(hash, slice - slices.lowerBound, since: now - min(now, age), ignoring: writer)
    }
}

extension RequestFrame {
    /// For how many milliseconds at most it has been on its way, if it has ages.
    func delay(_ context: Context) -> UInt64 {
        sentAt == 0 ? 0 : context.steadyMilliseconds - min(context.steadyMilliseconds, sentAt)
    }
}
