package import ClusterCore

/// Hot keys and prefixes of the last minute, from workers' samples.
///
/// The minute has parts of ten seconds. A part keeps its most requested names and drops the others whenever it has too many,
/// as in lossy counting (Manku, Motwani, "Approximate frequency counts over data streams", 2002). So memory is bounded whatever
/// clients send, and no name is credited with another's requests.
package struct Traffic: Sendable {
    /// Requests, as estimated from the samples.
    package struct Tally: Counts, Hashable {
        package var reads: UInt64 = 0
        package var writes: UInt64 = 0
        package var hits: UInt64 = 0
        /// Of values.
        package var bytes: UInt64 = 0
        var samples: UInt64 = 0
    }

    /// A key, or a prefix without its separator.
    package struct Name: Hashable, Sendable {
        /// 0 for keys without a tenant.
        package var tenant: UInt32
        package var bytes: [UInt8]
    }

    /// The requests of one time interval.
    package struct Part: Sendable {
        package var keys: [Name: Tally] = [:]
        package var prefixes: [Name: Tally] = [:]
        /// Only reads; see `PrefixRule.subprefixes`.
        package var subprefixes: [Name: Tally] = [:]
        /// Requests whose key has no prefix, or a prefix that was dropped.
        package var other = Tally()
        /// Bounded by the number of tenants in the users file.
        package var tenants: [UInt32: Tally] = [:]
        /// When its first samples were reported.
        var since: Instant

        mutating func trim() {
            _ = Self.trim(&keys)
            _ = Self.trim(&subprefixes)
            other.add(Self.trim(&prefixes))
        }

        /// Keeps the top entries, and returns the sum of the rest. Ties are treated alike, which is deterministic.
        private static func trim(_ tallies: inout [Name: Tally]) -> Tally {
            var dropped = Tally()
            guard tallies.count > Traffic.namesKept else { return dropped }
            let bound = tallies.values.map { $0.reads + $0.writes }.sorted(by: >)[Traffic.namesKept]
            tallies = tallies.filter { _, tally in
                if tally.reads + tally.writes > bound { return true }
                dropped.add(tally)
                return false
            }
            return dropped
        }
    }

    /// A part that is over, or has more than `namesMax` keys or prefixes, keeps so many of each.
    static let namesKept = 256
    static let namesMax = 2048
    /// A key with fewer samples may have been sampled by chance, and does not count as hot.
    static let hotSamplesMin: UInt64 = 3
    private static let partMilliseconds: UInt64 = 10_000
    private static let windowMilliseconds: UInt64 = 60_000

    private let rule: PrefixRule
    private(set) var parts: [Part] = []

    /// - Parameter separator: what ends a key's prefix.
    package init(separator: UInt8) {
        rule = PrefixRule(separator: separator)
    }

    /// Takes what workers have sampled since the last call.
    package mutating func add(_ batches: [RequestSamples]) {
        for batch in batches.sorted(by: { $0.at < $1.at }) where !batch.samples.isEmpty {
            var part = parts.popLast() ?? Part(since: batch.at)
            if batch.at.milliseconds(since: part.since) >= Self.partMilliseconds {
                part.trim()
                parts.append(part)
                parts = recent(batch.at)
                part = Part(since: batch.at)
            }
            batch.keys.withUnsafeBytes { keys in
                var rest = keys[...]
                for sample in batch.samples {
                    count(
                        sample,
                        UnsafeRawBufferPointer(rebasing: rest.prefix(Int(sample.keyBytes))),
                        batch.weight,
                        &part
                    )
                    rest = rest.dropFirst(Int(sample.keyBytes))
                }
            }
            if max(part.keys.count, part.prefixes.count, part.subprefixes.count) > Self.namesMax { part.trim() }
            parts.append(part)
        }
    }

    private func count(
        _ sample: RequestSamples.Sample,
        _ stored: UnsafeRawBufferPointer,
        _ weight: UInt64,
        _ part: inout Part
    ) {
        var tally = Tally(bytes: weight * UInt64(sample.valueBytes), samples: 1)
        if sample.outcome == .write { tally.writes = weight } else { tally.reads = weight }
        if sample.outcome == .hit { tally.hits = weight }
        let (tenant, key) = (StoredKey.tenant(of: stored), StoredKey.shown(stored))
        part.keys[Name(tenant: tenant, bytes: Array(key)), default: Tally()].add(tally)
        if tenant != 0 { part.tenants[tenant, default: Tally()].add(tally) }
        if let prefix = rule.prefix(of: key) {
            part.prefixes[Name(tenant: tenant, bytes: prefix), default: Tally()].add(tally)
            for longer in tally.reads > 0 ? rule.subprefixes(of: key, after: prefix) : [] {
                part.subprefixes[Name(tenant: tenant, bytes: longer), default: Tally()].add(tally)
            }
        } else {
            part.other.add(tally)
        }
    }

    private func recent(_ now: Instant) -> [Part] {
        parts.filter { now.milliseconds(since: $0.since) < Self.windowMilliseconds }
    }

    /// The totals of the last minute, and the seconds that they cover: fewer if the requests began later.
    package func sum(now: Instant) -> (sum: Part, seconds: Double) {
        let parts = recent(now)
        var sum = Part(since: parts.first?.since ?? now)
        for part in parts {
            for (name, tally) in part.keys { sum.keys[name, default: Tally()].add(tally) }
            for (name, tally) in part.prefixes { sum.prefixes[name, default: Tally()].add(tally) }
            for (name, tally) in part.subprefixes { sum.subprefixes[name, default: Tally()].add(tally) }
            for (tenant, tally) in part.tenants { sum.tenants[tenant, default: Tally()].add(tally) }
            sum.other.add(part.other)
        }
        sum.keys = sum.keys.filter { $0.value.samples >= Self.hotSamplesMin }
        // Samples are reported at the end of their second.
        return (sum, Double(now.milliseconds(since: sum.since) / 1000 + 1))
    }
}
