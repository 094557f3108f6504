import ClusterCore

/// A machine's monotonic clock and wall clock, as functions of virtual time in nanoseconds.
struct MachineClock {
    /// The fastest slewing, in thousandths: chrony's default limit.
    static let slewThousandthsMax: Int64 = 83
    /// The largest error of the wall clock, in milliseconds: ten years.
    static let errorMillisecondsMax: Int64 = 10 * 365 * 86_400_000
    private static let unixMillisecondsAtStart: Int64 = 1_800_000_000_000

    /// The wall clock's error without any fault.
    let skewMilliseconds: Int64
    private let driftMillionths: Int64
    private var slewMillionths: Int64 = 0
    private(set) var isFrozen = false
    /// Whether the wall clock stands still too while `isFrozen`.
    private var isWallFrozen = false
    /// When the rate last changed, with the monotonic clock's reading and the wall clock's added error at that time.
    private var anchorTime: UInt64 = 0
    private var anchorNanoseconds: UInt64
    private var errorMilliseconds: Int64 = 0

    init(skewMillisecondsMax: Int64, using random: inout Xoshiro256) {
        anchorNanoseconds = UInt64.random(in: 1_000_000_000...1_000_000_000_000, using: &random)
        driftMillionths = Int64.random(in: -5000...5000, using: &random)
        skewMilliseconds = Int64.random(in: -skewMillisecondsMax...skewMillisecondsMax, using: &random)
    }

    /// Whether it is slewed or stands still.
    var isDisturbed: Bool { slewMillionths != 0 || isFrozen }

    func instant(at time: UInt64) -> Instant {
        let elapsed = isFrozen ? 0 : Int64(time) - Int64(anchorTime)
        let measured = elapsed + elapsed * (driftMillionths + slewMillionths) / 1_000_000
        return Instant(nanoseconds: UInt64(Int64(anchorNanoseconds) + measured))
    }

    func unixMilliseconds(at time: UInt64) -> UInt64 {
        UInt64(Self.unixMillisecondsAtStart + skewMilliseconds + error(at: time) + Int64(time / 1_000_000))
    }

    /// The host's clock keeps the virtual time.
    func hostReading(at time: UInt64) -> HostReading {
        HostReading(leadMilliseconds: (Int64(time) - Int64(instant(at: time).nanoseconds)) / 1_000_000)
    }

    /// The virtual time at which the monotonic clock shows `instant`, or a little later.
    func time(of instant: Instant) -> UInt64 {
        guard instant.nanoseconds > anchorNanoseconds else { return 0 }
        let elapsed = instant.nanoseconds - anchorNanoseconds
        // Beyond an hour or so the product would overflow; no run is so long.
        guard elapsed < 1 << 42 else { return .max }
        return anchorTime + UInt64(Int64(elapsed) * 1_000_000 / (1_000_000 + driftMillionths + slewMillionths)) + 2
    }

    /// Steps the wall clock, so that it is this far ahead of its usual reading.
    mutating func setError(milliseconds: Int64, at time: UInt64) {
        moveAnchor(to: time)
        errorMilliseconds = milliseconds
    }

    /// Makes both clocks run faster by so many thousandths, or slower if negative.
    mutating func slew(thousandths: Int64, at time: UInt64) {
        moveAnchor(to: time)
        slewMillionths = thousandths * 1000
    }

    /// Stops or continues the monotonic clock. The wall clock keeps time, so a paused process sees it jump,
    /// unless it is included.
    mutating func setFrozen(_ isFrozen: Bool, includingWall: Bool = false, at time: UInt64) {
        guard isFrozen != self.isFrozen else { return }
        moveAnchor(to: time)
        (self.isFrozen, isWallFrozen) = (isFrozen, isFrozen && includingWall)
    }

    private func error(at time: UInt64) -> Int64 {
        if isWallFrozen { return errorMilliseconds - Int64(time / 1_000_000) + Int64(anchorTime / 1_000_000) }
        return errorMilliseconds + (Int64(time) - Int64(anchorTime)) * slewMillionths / 1_000_000_000_000
    }

    private mutating func moveAnchor(to time: UInt64) {
        anchorNanoseconds = instant(at: time).nanoseconds
        errorMilliseconds = error(at: time)
        anchorTime = time
    }
}
