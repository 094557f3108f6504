import ClusterCore

/// What primaries have seen of the keys of one observed prefix; see `RefillObserver`.
package struct ObservedCounts: Counts {
    package var misses: UInt64 = 0
    /// Misses without a refill within the window, and those that left a full table before its end.
    package var unrefilledMisses: UInt64 = 0
    package var droppedMisses: UInt64 = 0
    /// From a miss to its refill.
    package var refillTimes = LatencyHistogram()
    /// Refills that were stored although their key was invalidated after the miss.
    package var staleSets: UInt64 = 0
    /// Refills whose key was invalidated more than once after the miss.
    package var busyRefills: UInt64 = 0
    /// Refills whose key another client had refilled since the miss.
    package var duplicateQueries: UInt64 = 0
    /// Values that a connection has extended and then replaced, without a miss.
    package var earlyRefreshes: UInt64 = 0
    /// The writes that are no refills, by kind.
    package var updates: UInt64 = 0
    package var adds: UInt64 = 0
    package var increments: UInt64 = 0
    package var deletes: UInt64 = 0

    package init() {}
}
