/// Why the checker has accepted a miss, an error or a stale value. Anything without an excuse fails the run.
package enum Excuse: String, CaseIterable, Sendable {
    // Misses of keys that the clients' own requests have left empty.
    case neverStored = "miss: no write of the key was acknowledged"
    case deleted = "miss: the key was deleted"
    case expired = "miss: the item may have expired"
    case flushed = "miss: the item was flushed"
    case lateRemoval = "miss: a failed delete or an abandoned write may have deleted the key"
    case noRoom = "miss or error: a large value of the key found no room"

    // Misses of items that the cluster has lost.
    case evicted = "miss: a node has evicted the item for lack of room"
    case lostOnDisk = "miss: a faulty disk has lost the item, and no in-sync node could supply it"
    case sharedHash = "miss: the disk tier keeps only one of two keys with the same hash"
    case emptiedSlice = "miss: the key's slice started empty after more faults than replicas, or after a split"
    case lostLog = "miss: the cluster log was lost with the voters' directories"
    case flushedAfterOutage = "miss: the item is no session, and the policy has flushed it after an outage"
    case missInSplit = "miss: both sides of a split were serving"

    // Requests that were not served.
    case unservedInFault = "miss or error: a fault has affected the request's slice, node or disk"
    case shortTimeout = "error: a timeout was too short for a planned change, or for cache-aside.wait"

    case staleInSplit = "stale: both sides of a split were serving"
    case evictedItemReturns = "return: a replica has answered before it heard of the item's eviction"
}

/// How often each excuse was used.
package struct ExcuseCounts: Sendable {
    /// Looked up only.
    private var counts: [Excuse: Int] = [:]

    package init() {}

    package subscript(excuse: Excuse) -> Int { counts[excuse] ?? 0 }

    mutating func count(_ excuse: Excuse) { counts[excuse, default: 0] += 1 }

    package mutating func add(_ other: ExcuseCounts) { counts.merge(other.counts, uniquingKeysWith: +) }

    /// One line for each excuse, used or not.
    package var table: [String] {
        func gap(after text: String, _ width: Int) -> String {
            String(repeating: " ", count: max(1, width - text.count))
        }
        return Excuse.allCases.map { excuse in
            let (count, name) = ("\(self[excuse])", "\(excuse)")
            return "\(gap(after: count, 10))\(count) \(name)\(gap(after: name, 30))\(excuse.rawValue)"
        }
    }
}
