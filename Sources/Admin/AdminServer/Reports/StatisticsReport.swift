/// A node's statistics: the response to `GET /v1/figures`. Counts are since its start. It contains no cache keys.
package struct StatisticsReport: Codable, Hashable, Sendable {
    /// Requests of one operation and place.
    package struct Latency: Codable, Hashable, Sendable {
        /// `read` or `write`.
        package var operation = ""
        /// `local`, or `forwarded` to the node that has the key.
        package var place = ""
        /// Requests per bucket of `bounds`, plus one bucket beyond the last. The counts are not cumulative.
        package var counts: [UInt64] = []
        /// Gets that found an item; 0 for writes.
        @Reported package var hits: UInt64 = 0
        /// Requests that timed out, were refused for lack of room, or have an unknown outcome.
        @Reported package var errors: UInt64 = 0

        package static let empty = Self()
    }

    /// The traffic between this node and a member, since the later of their starts.
    package struct Peer: Codable, Hashable, Sendable {
        package var name: String
        /// How long writes waited for this member when it was their slowest replica, in the buckets of `bounds`.
        @Reported package var waits: [UInt64]
        /// The bytes of slices that the member resynced from this node.
        @Reported package var sentBytes: UInt64

        package init(name: String, waits: [UInt64], sentBytes: UInt64) {
            self.name = name
            self.waits = waits
            self.sentBytes = sentBytes
        }
    }

    /// Requests of gateways' clients. They are in no other count of the report.
    package struct Gateways: Codable, Hashable, Sendable {
        /// Those that this node executed.
        package var hits: UInt64 = 0
        package var misses: UInt64 = 0
        package var writes: UInt64 = 0
        /// The bytes of values that the gateways' near caches had.
        @Reported package var savedBytes: UInt64 = 0
        /// Of `hits` and `misses`, those that gateways answered by themselves.
        @Reported package var localReads: UInt64 = 0
        /// As reported by the gateways that follow this node, whichever node executed them: failures, and all requests in
        /// the buckets of `bounds`.
        package var errors: UInt64 = 0
        package var counts: [UInt64] = []
        /// The client connections of those gateways.
        @Reported package var connections: UInt64 = 0

        package init() {}
    }

    package var node: String
    /// By the node's clock.
    package var unixMilliseconds: UInt64
    @Reported package var uptimeSeconds: UInt64 = 0
    @Reported package var processorMicroseconds: UInt64 = 0
    @Reported package var connections: UInt64 = 0
    @Reported package var items: UInt64 = 0
    /// Bytes in use, and their limit.
    @Reported package var bytes: UInt64 = 0
    @Reported package var memory: UInt64 = 0
    @Reported package var evictions: UInt64 = 0
    /// The sum of the evicted items' ages since their writes.
    @Reported package var evictedSeconds: UInt64 = 0
    @Reported package var hits: UInt64 = 0
    @Reported package var misses: UInt64 = 0
    /// Of `hits` and `misses`, those from this node's near cache without a round trip; nil if there were none.
    package var localReads: UInt64?
    /// In microseconds.
    @Reported package var bounds: [UInt64] = []
    @Reported package var latencies: [Latency] = []
    package var gateways: Gateways?
    /// By prefix; nil while cache-aside is off.
    package var cacheAside: [CacheAsideReport]?
    /// By prefix; nil while none is observed.
    package var observations: [ObservationReport]?
    /// The exceptions of cache-aside that a miss or write has matched here.
    package var matchedExceptions: [String]?
    /// By name.
    @Reported package var peers: [Peer] = []
    /// Nil without a disk tier.
    package var diskTier: DiskTierCounts?
    /// Over the last seconds; nil in a node's first second.
    package var rates: Rates?
    /// Slices that this node has sent in the last seconds.
    @Reported package var transfers: [Transfer] = []

    package init(node: String, unixMilliseconds: UInt64) {
        self.node = node
        self.unixMilliseconds = unixMilliseconds
    }
}

/// Slices on their way from one node to another.
package struct Transfer: Codable, Hashable, Sendable {
    package var from: String
    package var to: String
    package var bytesPerSecond: Int

    /// What a node sent between two of its reports, so many seconds apart.
    package static func all(from old: StatisticsReport, to new: StatisticsReport, seconds: Double) -> [Transfer] {
        new.peers.compactMap { peer in
            let before = old.peers.first { $0.name == peer.name }?.sentBytes ?? 0
            guard peer.sentBytes > before else { return nil }
            let rate = Double(peer.sentBytes - before) / seconds
            return Transfer(from: new.node, to: peer.name, bytesPerSecond: Int(rate.rounded(.up)))
        }
    }
}

/// Average rates per second, of one node or of several together. They include gateways' clients.
package struct Rates: Codable, Hashable, Sendable {
    package var reads = 0.0
    package var writes = 0.0
    package var errors = 0.0
    package var evictions = 0.0
    /// Cores that were busy.
    package var processor = 0.0
    /// The share of the gets that hit, 0 to 1; nil if there were none.
    package var hitRatio: Double?
    /// The bucket bound of the 99th percentile latency in microseconds, capped at the last bound. For several nodes,
    /// the highest. Nil without requests.
    package var p99: UInt64?
    /// The mean age of the evicted items since their writes; nil without evictions.
    package var evictedAgeSeconds: Double?
    /// Reads that the disk tier answered, and bytes written to it; nil without one.
    package var diskHits: Double?
    package var diskWrittenBytes: Double?
    /// Bytes that gateways' near caches kept off the network; nil if there have never been any.
    package var nearSavedBytes: Double?
    /// Of `reads`, those that gateways and nodes answered from their near caches; nil if there have never been any.
    package var localReads: Double?

    package init() {}

    /// Between two reports of one process, so many seconds apart. What `stats reset` has set back counts as 0.
    package init(from old: StatisticsReport, to new: StatisticsReport, seconds: Double) {
        func rate(_ old: UInt64, _ new: UInt64) -> Double { new >= old ? Double(new - old) / seconds : 0 }
        var buckets = [Double](repeating: 0, count: new.bounds.count + 1)
        for (before, after) in zip(old.latencies, new.latencies) {
            let counts = zip(before.counts, after.counts).map(rate)
            buckets = zip(buckets, counts).map(+)
            if after.operation == "read" { reads += counts.reduce(0, +) } else { writes += counts.reduce(0, +) }
            errors += rate(before.errors, after.errors)
        }
        evictions = rate(old.evictions, new.evictions)
        processor = rate(old.processorMicroseconds, new.processorMicroseconds) / 1e6
        var (hits, misses) = (rate(old.hits, new.hits), rate(old.misses, new.misses))
        localReads = new.localReads.map { rate(old.localReads ?? 0, $0) }
        if let before = old.gateways, let after = new.gateways {
            let (found, missed) = (rate(before.hits, after.hits), rate(before.misses, after.misses))
            (hits, misses, reads) = (hits + found, misses + missed, reads + found + missed)
            writes += rate(before.writes, after.writes)
            if after.savedBytes > 0 { nearSavedBytes = rate(before.savedBytes, after.savedBytes) }
            if after.localReads > 0 { localReads = (localReads ?? 0) + rate(before.localReads, after.localReads) }
            errors += rate(before.errors, after.errors)
            for (bucket, count) in zip(buckets.indices, zip(before.counts, after.counts).map(rate)) {
                buckets[bucket] += count
            }
        }
        if let before = old.diskTier, let after = new.diskTier {
            (diskHits, diskWrittenBytes) = (
                rate(before.hits, after.hits), rate(before.writtenBytes, after.writtenBytes)
            )
        }
        if hits + misses > 0 { hitRatio = hits / (hits + misses) }
        if evictions > 0 { evictedAgeSeconds = rate(old.evictedSeconds, new.evictedSeconds) / evictions }
        p99 = Self.p99(of: buckets, bounds: new.bounds)
        shorten()
    }

    /// See the field `p99`.
    package static func p99(of buckets: [Double], bounds: [UInt64]) -> UInt64? {
        var (left, p99): (Double, UInt64?) = (buckets.reduce(0, +) * 0.99, nil)
        for (bound, count) in zip(bounds, buckets) where left > 0 {
            p99 = bound
            left -= count
        }
        return p99
    }

    /// Adds up the rates of several nodes; nil if there are none.
    package init?(sum parts: [Rates]) {
        if parts.isEmpty { return nil }
        func mean(_ value: (Rates) -> Double?, by weight: (Rates) -> Double) -> Double? {
            let weights = parts.reduce(0) { $0 + (value($1) == nil ? 0 : weight($1)) }
            return weights > 0 ? parts.reduce(0) { $0 + (value($1) ?? 0) * weight($1) } / weights : nil
        }
        for part in parts {
            reads += part.reads
            writes += part.writes
            errors += part.errors
            evictions += part.evictions
            processor += part.processor
            if let hits = part.diskHits { diskHits = (diskHits ?? 0) + hits }
            if let bytes = part.diskWrittenBytes { diskWrittenBytes = (diskWrittenBytes ?? 0) + bytes }
            if let bytes = part.nearSavedBytes { nearSavedBytes = (nearSavedBytes ?? 0) + bytes }
            if let local = part.localReads { localReads = (localReads ?? 0) + local }
        }
        hitRatio = mean(\.hitRatio, by: \.reads)
        evictedAgeSeconds = mean(\.evictedAgeSeconds, by: \.evictions)
        p99 = parts.compactMap(\.p99).max()
        shorten()
    }

    package mutating func shorten() {
        for path in [\Self.reads, \.writes, \.errors, \.evictions, \.processor] {
            self[keyPath: path] = self[keyPath: path].shortened
        }
        hitRatio = hitRatio?.shortened
        nearSavedBytes = nearSavedBytes?.shortened
        localReads = localReads?.shortened
        evictedAgeSeconds = evictedAgeSeconds?.shortened
        (diskHits, diskWrittenBytes) = (diskHits?.shortened, diskWrittenBytes?.shortened)
    }
}

extension Double {
    /// Rounded, because insignificant digits would be half of the data sent to the dashboard.
    var shortened: Double {
        let scale: Double = self < 1 ? 1000 : self < 100 ? 10 : 1
        return (self * scale).rounded() / scale
    }
}

/// The cluster's last hour with a sample each ten seconds, or a tenant's last day by minutes: the answer to `GET /v1/history`.
package struct HistoryReport: Codable, Hashable, Sendable {
    package struct Sample: Codable, Hashable, Sendable {
        /// The end of the sample; a multiple of the interval.
        package var unixSeconds: UInt64
        package var rates: Rates
        /// How many members were alive then, and how many reported this sample. Fewer report if one was restarting
        /// or did not respond. `rates` are then too low, and must not be shown as complete. A tenant's sample has the sums
        /// of both numbers over its ten-second intervals.
        package var members: Int
        package var told = 1
        /// Bytes of memory in use at the end of the sample.
        package var bytes: UInt64?

        package init(unixSeconds: UInt64, rates: Rates, members: Int) {
            self.unixSeconds = unixSeconds
            self.rates = rates
            self.members = members
        }
    }

    package static let intervalSeconds: UInt64 = 10

    /// The node that answers.
    package var node: String
    package var intervalSeconds = Self.intervalSeconds
    /// Oldest first. An interval for which no node has data has no sample.
    @Reported package var samples: [Sample]

    package init(node: String, samples: [Sample]) {
        self.node = node
        self.samples = samples
    }

    /// Takes the samples of `others` for which more members have reported.
    package mutating func complete(from others: [HistoryReport]) {
        let all = (samples + others.flatMap(\.samples)).map { ($0.unixSeconds, $0) }
        samples = Dictionary(all) { $1.told > $0.told ? $1 : $0 }.values.sorted { $0.unixSeconds < $1.unixSeconds }
    }

    /// Adds up the histories of several nodes.
    package init(node: String, sum parts: [HistoryReport]) {
        self.node = node
        samples = Dictionary(grouping: parts.flatMap(\.samples), by: \.unixSeconds).map { seconds, samples in
            let rates = Rates(sum: samples.map(\.rates)) ?? Rates()
            var sum = Sample(unixSeconds: seconds, rates: rates, members: samples.map(\.members).min() ?? 0)
            sum.told = samples.count
            if samples.allSatisfy({ $0.bytes != nil }) { sum.bytes = samples.compactMap(\.bytes).reduce(0, &+) }
            return sum
        }
        .sorted { $0.unixSeconds < $1.unixSeconds }
    }
}

/// The cluster with what each node does now: the answer to `GET /v1/overview`.
package struct OverviewReport: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package var name: String
        /// The node has not answered within 300 ms: its statistics are its last ones, if there are any.
        @Reported package var silent: Bool
        /// How old those are; nil where it is not silent, or has never answered.
        package var ageMilliseconds: UInt64?
        package var uptimeSeconds: UInt64?
        /// Its own clients, and those of the gateways that follow it.
        package var connections: UInt64?
        /// Of `connections`, those of the gateways; nil if there are none.
        package var gatewayConnections: UInt64?
        package var rates: Rates?

        package var ownConnections: UInt64? { connections.map { $0 - min($0, gatewayConnections ?? 0) } }

        /// - Parameter ageMilliseconds: nil where `statistics` are fresh.
        package init(name: String, statistics: StatisticsReport?, ageMilliseconds: UInt64? = nil) {
            self.name = name
            silent = statistics == nil || ageMilliseconds != nil
            self.ageMilliseconds = ageMilliseconds
            uptimeSeconds = statistics?.$uptimeSeconds
            connections = statistics?.$connections.map { $0 &+ (statistics?.gateways?.connections ?? 0) }
            if let count = statistics?.gateways?.connections, count > 0 { gatewayConnections = count }
            rates = statistics?.rates
        }
    }

    /// The most transfers in a report.
    package static let transfersMax = 16

    /// By the clock of the node that answers.
    package var unixMilliseconds: UInt64
    package var status: ClusterStatus
    /// By name.
    @Reported package var nodes: [Node]
    /// The sum over the nodes that responded.
    package var total: Rates?
    /// The fastest first.
    @Reported package var transfers: [Transfer]
    /// The sums of all members, for each prefix of `status`; nil while cache-aside is off.
    package var cacheAside: [CacheAsideReport]?
    /// The same for the observed prefixes.
    package var observations: [ObservationReport]?

    /// - Parameter cacheAside: the members' own counts.
    package init(
        unixMilliseconds: UInt64,
        status: ClusterStatus,
        nodes: [Node],
        transfers: [Transfer] = [],
        cacheAside: [CacheAsideReport] = []
    ) {
        let prefixes = status.cacheAside?.prefixes ?? []
        self.cacheAside = prefixes.isEmpty ? nil : prefixes.map { CacheAsideReport(prefix: $0, sum: cacheAside) }
        self.unixMilliseconds = unixMilliseconds
        self.status = status
        self.nodes = nodes
        total = Rates(sum: nodes.filter { !$0.silent }.compactMap(\.rates))
        self.transfers = Array(transfers.sorted { $0.bytesPerSecond > $1.bytesPerSecond }.prefix(Self.transfersMax))
    }
}

/// The end of a node's log: the answer to `GET /v1/log`.
package struct LogReport: Codable, Hashable, Sendable {
    package var node: String
    /// In logfmt, the newest last.
    @Reported package var lines: [String]

    package init(node: String, lines: [String]) {
        self.node = node
        self.lines = lines
    }
}
