import ClusterCore
import PeerProtocol

/// The probes of one member, and what they show. One probe is in flight at a time.
///
/// Both ends measure their own pauses. What these do not explain of a round trip was spent in the network, so busy
/// cores do not look like packet loss.
struct ProbeHistory: Sendable {
    private struct Sample: Sendable {
        var sentAt: Instant
        /// How long the member was paused while this node was not; 0 if that is less than `pauseMillisecondsMin`.
        var pausedMilliseconds: UInt64
        var networkMilliseconds: UInt64
        var isLate = false
    }

    private struct Echo: Sendable {
        var at: Instant
        /// The sums of the member's pauses and of this node's.
        var paused: (member: UInt32, own: UInt32)
    }

    static let windowMilliseconds: UInt64 = 10_000
    /// A fault must last this long.
    private static let faultMillisecondsMin: UInt64 = 3000
    /// A sick node is so many times worse than every other one.
    private static let factor = 4
    private static let pauseMillisecondsMin: UInt64 = 40
    /// Frequent pauses count after `faultMillisecondsMin`, and rarer ones over the whole window.
    private static let frequentPauses = (count: 7, percent: 40)
    private static let rarePauses = (count: 15, percent: 15)
    /// An echo is late beyond this time plus `factor` times the median. A resync can fill the network's queues.
    private static let lateMilliseconds: (usual: UInt64, inResync: UInt64) = (25, 150)
    private static let lateCountMin = 5
    private static let lateOneInMax = 200
    /// A late echo that took this long shows an outage. TCP repairs a single loss sooner.
    private static let outageMilliseconds: UInt64 = 250
    /// A calm member has at most so many late echoes in the window, and is paused for less than this share of it.
    private static let calm = (lateCount: 2, percent: 20)
    /// An open probe of this age has stalled its connection: one that has ended, or the present one.
    private static let stallMilliseconds: (ended: UInt64, present: UInt64) = (400, 1500)
    private static let timeoutMilliseconds: UInt64 = 5000
    /// Most probes are small. TCP repairs a loss among several packets too quickly to show it.
    private static let fullSizeOneIn = 16
    /// For this long the probes of a quarantined node must show nothing.
    private static let passMilliseconds: UInt64 = 5000

    private var samples: [Sample] = []
    private var open: (probe: HealthProbe, sentAt: Instant)?
    private var lastEcho: Echo?
    /// Probes sent on the present connection.
    private var sentCount = 0
    /// Connections that have stalled since the last full-size echo.
    private var stalledConnections = 0
    private(set) var probedAt = Instant(nanoseconds: 0)
    private var troubleAt: Instant?
    /// When a probe last took `outageMilliseconds`, unless a pause is known to explain that.
    private var silentAt: Instant?

    // MARK: - Probes

    /// Nil while the last one is in flight.
    mutating func probe(_ number: UInt64, now: Instant) -> HealthProbe? {
        if open != nil, openMilliseconds(now) < Self.timeoutMilliseconds { return nil }
        let isFullSize = sentCount.isMultiple(of: Self.fullSizeOneIn)
        let probe = HealthProbe(number: number, isFullSize: isFullSize)
        open = (probe, now)
        probedAt = now
        sentCount += 1
        return probe
    }

    /// - Returns: the time of an outage that the previous probe has met.
    @discardableResult
    mutating func receive(
        _ echo: HealthProbe,
        ownPausedMilliseconds: UInt32,
        isResyncing: Bool,
        now: Instant
    ) -> ClosedRange<Instant>? {
        guard let (probe, sentAt) = open, probe.number == echo.number else { return nil }
        open = nil
        if probe.isFullSize { stalledConnections = 0 }
        let previous = exchange(
            &lastEcho,
            with: Echo(at: now, paused: (echo.pausedMilliseconds, ownPausedMilliseconds))
        )
        // Otherwise the member had stopped measuring its pauses.
        guard let previous, sentAt.milliseconds(since: previous.at) < PauseMeter.lingerMilliseconds / 2 else {
            // The last sample cannot be judged without the next one.
            if !samples.isEmpty { samples[samples.count - 1].networkMilliseconds = 0 }
            if now.milliseconds(since: sentAt) >= Self.outageMilliseconds { silentAt = now }
            return nil
        }
        let paused = UInt64(echo.pausedMilliseconds &- previous.paused.member)
        let ownPaused = UInt64(ownPausedMilliseconds &- previous.paused.own)
        samples.removeFirst(samples.partitionPoint { now.milliseconds(since: $0.sentAt) > Self.windowMilliseconds })
        var outage: ClosedRange<Instant>?
        if !samples.isEmpty {
            judgeLastSample(pausedMilliseconds: paused, isResyncing: isResyncing, now: now)
            let last = samples[samples.count - 1]
            if last.isLate, last.networkMilliseconds >= Self.outageMilliseconds + paused {
                (outage, silentAt) = (last.sentAt...now, now)
            }
        }
        let (elapsed, alone) = (now.milliseconds(since: sentAt), paused - min(paused, ownPaused))
        let isPause = alone >= Self.pauseMillisecondsMin
        if isPause { troubleAt = now }
        samples.append(
            Sample(
                sentAt: sentAt,
                pausedMilliseconds: isPause ? alone : 0,
                networkMilliseconds: elapsed - min(elapsed, paused + ownPaused)
            )
        )
        return outage
    }

    /// A pause between writing an echo and sending it shows only in the next one, so a sample is judged then.
    private mutating func judgeLastSample(pausedMilliseconds: UInt64, isResyncing: Bool, now: Instant) {
        let margin = pausedMilliseconds + (isResyncing ? Self.lateMilliseconds.inResync : Self.lateMilliseconds.usual)
        let delay = samples[samples.count - 1].networkMilliseconds
        guard delay >= margin else { return }
        // A distant zone or a full link delays all probes alike.
        let recent = samples.suffix(5).map(\.networkMilliseconds).sorted()
        guard delay >= margin + UInt64(Self.factor) * recent[recent.count / 2] else { return }
        samples[samples.count - 1].isLate = true
        troubleAt = now
    }

    /// The control connection has ended, or a new one works.
    mutating func noteConnectionChange(now: Instant) {
        if openMilliseconds(now) >= Self.stallMilliseconds.ended {
            stalledConnections += 1
            silentAt = now
        }
        open = nil
        lastEcho = nil
        sentCount = 0
    }

    private func openMilliseconds(_ now: Instant) -> UInt64 { open.map { now.milliseconds(since: $0.sentAt) } ?? 0 }

    // MARK: - Verdicts

    /// Whether there is a reason to go on probing.
    func isTroubled(now: Instant) -> Bool {
        stalledConnections > 0 || openMilliseconds(now) >= Self.stallMilliseconds.ended
            || troubleAt.map { now.milliseconds(since: $0) < Self.faultMillisecondsMin } == true
    }

    /// Whether the member may be flapping. Only probes that are under way can tell an outage from a pause.
    func wasSilent(withinMilliseconds limit: UInt64, now: Instant) -> Bool {
        silentAt.map { now.milliseconds(since: $0) < limit } ?? false
    }

    /// Whether the probes show neither overload nor packet loss.
    func isCalm(now: Instant) -> Bool {
        lateCount(Self.windowMilliseconds, now) <= Self.calm.lateCount
            && !wasSilent(withinMilliseconds: Self.windowMilliseconds, now: now)
            && openMilliseconds(now) < Self.stallMilliseconds.ended
            && pausedPercent(Self.faultMillisecondsMin, now) < Self.calm.percent
    }

    /// Orders members from the healthy to the sick: the shares of paused time and of late echoes, in thousandths.
    func severity(now: Instant) -> Int {
        let all = recent(Self.windowMilliseconds, now)
        return 10 * pausedPercent(Self.windowMilliseconds, now) + 1000 * all.count(where: \.isLate) / max(1, all.count)
    }

    func wasLate(now: Instant) -> Bool { lateCount(Self.faultMillisecondsMin, now) > 0 }

    /// Whether the member answers, and has been probed for long enough to compare another with it.
    func isReference(now: Instant) -> Bool {
        guard let first = samples.first, let last = samples.last else { return false }
        return now.milliseconds(since: last.sentAt) < 1000 && last.sentAt.milliseconds(since: first.sentAt) >= 2000
    }

    /// Whether a quarantined member looks healthy.
    func passes(now: Instant) -> Bool {
        isReference(now: now) && stalledConnections == 0 && lateCount(Self.passMilliseconds, now) == 0
            && !wasSilent(withinMilliseconds: Self.passMilliseconds, now: now)
            && pausedPercent(Self.passMilliseconds, now) < Self.rarePauses.percent / 2
    }

    /// Nil unless the member is far worse than all of `others`.
    func evidence(beside others: [ProbeHistory], now: Instant) -> SickEvidence? {
        guard isTroubled(now: now) else { return nil }
        // The new connection shows that the process runs and that small packets pass.
        if stalledConnections >= (openMilliseconds(now) >= Self.stallMilliseconds.present ? 1 : 2) {
            return SickEvidence(.largePackets)
        }
        return pauses(beside: others, now) ?? lateAnswers(beside: others, now)
    }

    private func pauses(beside others: [ProbeHistory], _ now: Instant) -> SickEvidence? {
        let ages = recent(Self.windowMilliseconds, now).filter { $0.pausedMilliseconds > 0 }
            .map { now.milliseconds(since: $0.sentAt) }
        guard let oldest = ages.first, oldest >= Self.faultMillisecondsMin else { return nil }
        for (limit, periodMin) in [
            (Self.frequentPauses, Self.faultMillisecondsMin), (Self.rarePauses, Self.windowMilliseconds),
        ]
        where ages.count >= limit.count {
            let period = max(periodMin, ages[ages.count - limit.count])
            // One long pause among short ones is no stutter.
            let longest = recent(period, now).map(\.pausedMilliseconds).max() ?? 0
            let percent = pausedPercent(period, now)
            guard percent - Int(longest * 100 / period) >= limit.percent,
                others.allSatisfy({ Self.factor * $0.pausedPercent(period, now) <= percent })
            else { continue }
            return SickEvidence(.pauses, percent: UInt8(clamping: percent))
        }
        return nil
    }

    private func lateAnswers(beside others: [ProbeHistory], _ now: Instant) -> SickEvidence? {
        let all = recent(Self.windowMilliseconds, now)
        let count = all.count(where: \.isLate)
        let worst = others.map { $0.lateCount(Self.windowMilliseconds, now) }.max() ?? 0
        guard count >= Self.lateCountMin + Self.factor * worst, count * Self.lateOneInMax >= all.count,
            let first = all.first(where: \.isLate),
            now.milliseconds(since: first.sentAt) >= Self.faultMillisecondsMin
        else { return nil }
        return SickEvidence(.lateAnswers, percent: UInt8(clamping: max(1, 100 * count / all.count)))
    }

    private func recent(_ milliseconds: UInt64, _ now: Instant) -> ArraySlice<Sample> {
        samples.dropFirst(samples.partitionPoint { now.milliseconds(since: $0.sentAt) > milliseconds })
    }

    private func lateCount(_ milliseconds: UInt64, _ now: Instant) -> Int {
        recent(milliseconds, now).count(where: \.isLate)
    }

    private func pausedPercent(_ milliseconds: UInt64, _ now: Instant) -> Int {
        let sum: UInt64 = recent(milliseconds, now).reduce(0) { $0 + $1.pausedMilliseconds }
        return Int(100 * sum / milliseconds)
    }
}
