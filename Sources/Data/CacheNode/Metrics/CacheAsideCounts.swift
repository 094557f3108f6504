import ClusterCore

/// What primaries have done for the keys of one cache-aside prefix.
package struct CacheAsideCounts: Counts, Hashable {
    /// Refills that were accepted, and those of them that live for at most a second.
    package var refills: UInt64 = 0
    package var shortenedRefills: UInt64 = 0
    /// Writes whose expiry time a hold-off has shortened.
    package var heldSets: UInt64 = 0
    /// Refills that were stopped because their key was invalidated after the miss.
    package var staleSets: UInt64 = 0
    /// Writes that were stopped because that could not be ruled out.
    package var unverifiedSets: UInt64 = 0
    /// Reads that waited for another client's refill, and then hit.
    package var queriesSaved: UInt64 = 0
    package var waitTimeouts: UInt64 = 0
    /// All misses and writes.
    package var matches: UInt64 = 0

    package init() {}
}
