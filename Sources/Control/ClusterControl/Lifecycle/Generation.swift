/// How a node numbers its generations.
package enum Generation {
    /// The generation after a stored one: the wall clock in milliseconds, so that a restored directory does not repeat one.
    ///
    /// After a start with a clock that was ahead, the stored generation is above the clock. The step then depends on the
    /// clock, for the same reason.
    package static func next(after stored: UInt64, unixMilliseconds now: UInt64) -> UInt64 {
        stored > now + 1000 ? stored + 1 + now % (1 << 24) : max(stored + 1, now)
    }
}
