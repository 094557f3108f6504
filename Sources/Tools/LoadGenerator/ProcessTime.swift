import Glibc

/// What processes have used, as the kernel counts it.
package enum ProcessTime {
    /// The CPU time of a process, including its threads that have exited. Nil if there is no such process.
    package static func nanoseconds(of process: Int32) -> UInt64? {
        var (clock, time) = (clockid_t(), timespec())
        guard process > 0, clock_getcpuclockid(process, &clock) == 0, clock_gettime(clock, &time) == 0 else {
            return nil
        }
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }
}
