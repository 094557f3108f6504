/// The cache-aside settings that the cluster has adopted.
package struct CacheAsideStatus: Codable, Hashable, Sendable {
    /// The protected prefixes, sorted; `*` stands for all keys.
    package var prefixes: [String]
    @Reported package var waitMilliseconds: UInt64
    @Reported package var windowMilliseconds: UInt64
    @Reported package var holdOffMilliseconds: UInt64 = 0
    @Reported package var exceptions: [String] = []
    @Reported package var observed: [String] = []
    @Reported package var noWaitPrefixes: [String] = []

    package init(prefixes: [String], waitMilliseconds: UInt64, windowMilliseconds: UInt64) {
        self.prefixes = prefixes
        self.waitMilliseconds = waitMilliseconds
        self.windowMilliseconds = windowMilliseconds
    }
}

/// What cache-aside did for the keys of one configured prefix, at their primaries, since those started.
package struct CacheAsideReport: Codable, Hashable, Sendable {
    package var prefix: String
    /// The prefix's misses and writes.
    @Reported package var matches: UInt64 = 0
    /// Refills that were stored, and those of them that were stored for at most a second.
    @Reported package var refills: UInt64 = 0
    @Reported package var shortenedRefills: UInt64 = 0
    /// Writes whose expiry time the hold-off has shortened.
    @Reported package var heldSets: UInt64 = 0
    /// Refills that were stopped because their key was invalidated after the miss.
    @Reported package var staleSets: UInt64 = 0
    /// Writes that were stopped because that could not be ruled out.
    @Reported package var unverifiedSets: UInt64 = 0
    /// Reads that waited for another client's refill, and then hit.
    @Reported package var queriesSaved: UInt64 = 0
    @Reported package var waitTimeouts: UInt64 = 0

    package init(prefix: String) { self.prefix = prefix }

    /// The sum of those parts that have this prefix.
    package init(prefix: String, sum parts: [CacheAsideReport]) {
        self.prefix = prefix
        for part in parts where part.prefix == prefix {
            matches &+= part.matches
            refills &+= part.refills
            shortenedRefills &+= part.shortenedRefills
            heldSets &+= part.heldSets
            staleSets &+= part.staleSets
            unverifiedSets &+= part.unverifiedSets
            queriesSaved &+= part.queriesSaved
            waitTimeouts &+= part.waitTimeouts
        }
    }
}
