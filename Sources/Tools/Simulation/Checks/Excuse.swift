/// Why the checker has accepted a miss, an error or a stale value. Anything without an excuse fails the run.
package enum Excuse: String, CaseIterable, Sendable {
    // Misses of keys that the clients' own requests have left empty.
    case neverStored = "miss: no write of the key was acknowledged"
    case deleted = "miss: the key was deleted"
    case expired = "miss: the item may have expired"
    case flushed = "miss: the item was flushed"
    case failedDelete = "miss: a delete of the key has failed, and may have been executed"
    case abandonedWrite = "miss: an abandoned write may have deleted the key"
    case oversizedWrite = "miss: a later value of the key may have found no room"

    // Misses of items that the cluster has lost.
    case evicted = "miss: a node has evicted the item for lack of room"
    case lostOnDisk = "miss: a faulty disk has lost the item, and no in-sync node could supply it"
    case sharedHash = "miss: the disk tier keeps only one of two keys with the same hash"
    case emptiedSlice = "miss: the key's slice started empty after more faults than replicas, or after a split"
    case lostLog = "miss: the cluster log was lost with the voters' directories"
    case flushedAfterOutage = "miss: the item is no session, and the policy has flushed it after an outage"
    case missInSplit = "miss: both sides of a split were serving"

    // Requests that were not served.
    case readTimeout = "miss: the read timed out during a fault that affects its slice or node"
    case slowDisk = "miss: the read timed out on a slow disk of the key's slice"
    case outage = "miss: the key's slice had been out of reach for longer than a failover takes"
    case cutOffGateway = "miss: a fault had cut the gateway off"
    case errorInFault = "error: a request failed during a fault that affects its slice or node"
    case clientTimeout = "error: a client gave up during a fault that affects its slice or node"
    case shortTimeout = "error: a timeout below 0.5 s ran out while a planned change moved the slice or paused the node"
    case refillWait = "error: a client's timeout is too short for cache-aside.wait"
    case noRoom = "error: a large value found no room"

    case staleInSplit = "stale: both sides of a split were serving"
    case doubtfulDelete = "stale: a kept delete has spared an item whose age was in doubt"
    case droppedDelete = "stale: below cluster version 4, a failed delete was dropped and counted"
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
