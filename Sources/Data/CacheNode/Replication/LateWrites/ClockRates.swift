/// Bounds for a duration on another node's clock. Leases allow the rates of two clocks to differ by 18%.
enum ClockRates {
    /// A thread's last reading of its clock may be a kernel tick old.
    static var tickMilliseconds: UInt64 { 10 }

    @inline(__always)
    static func atLeast(_ milliseconds: UInt64) -> UInt64 { milliseconds &* 4 / 5 }

    @inline(__always)
    static func atMost(_ milliseconds: UInt64) -> UInt64 { milliseconds &* 5 / 4 }
}
