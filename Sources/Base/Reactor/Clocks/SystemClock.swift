package import ClusterCore
import Glibc

/// The host's clocks.
package enum SystemClock {
    /// Both clocks, about 30 ns. The wall clock as of the kernel's last tick, some milliseconds ago at most: expiry has
    /// a second's resolution, and versions rise by themselves.
    package static func read() -> Now {
        // The wall clock is read last, so that a pause between the two readings shows.
        let instant = monotonic()
        return Now(instant: instant, unixMilliseconds: wallMilliseconds())
    }

    /// The wall clock as of the kernel's last tick, about 5 ns.
    package static func wallMilliseconds() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME_COARSE, &time)
        // A wall clock set before 1970 reads as 1970.
        return UInt64(max(time.tv_sec, 0)) * 1000 + UInt64(time.tv_nsec) / 1_000_000
    }

    /// CLOCK_REALTIME to the nanosecond, since 1970: comparable with the kernel's times of arrival. It may jump.
    static func unixNanoseconds() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(max(time.tv_sec, 0)) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
    }

    /// CLOCK_BOOTTIME, which setting the time does not affect. It advances while the host is suspended, as the leases
    /// do at the other nodes.
    package static func monotonic() -> Instant {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Instant(nanoseconds: UInt64(time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec))
    }
}
