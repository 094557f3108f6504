import AdminServer
import CacheNode
import ClusterCore
import FoundationEssentials
import PeerProtocol

/// A tenant's counts over some time, in 32 bytes.
struct TenantRow: Codable, Hashable, BitwiseCopyable, Sendable {
    var tenant: UInt32
    var hits: Float = 0
    var misses: Float = 0
    var writes: Float = 0
    var errors: Float = 0
    var evictions: Float = 0
    /// The highest of its parts, in microseconds; 0 without requests.
    var p99: UInt32 = 0
    /// What it had stored at the end.
    var bytes: Float = 0

    init(tenant: UInt32, _ counts: TenantCounts = TenantCounts()) {
        self.tenant = tenant
        (hits, misses, writes) = (Float(counts.hits), Float(counts.misses), Float(counts.writes))
        (errors, evictions) = (Float(counts.failures &+ counts.tooLarge), Float(counts.evictions))
        let buckets = counts.buckets.indices.map { Double(counts.buckets[$0]) }
        p99 = UInt32(clamping: Rates.p99(of: buckets, bounds: LatencyHistogram.bounds) ?? 0)
    }

    /// One row for each tenant, with the sums.
    static func sum(_ rows: some Sequence<TenantRow>) -> [TenantRow] {
        let sums = Dictionary(rows.map { ($0.tenant, $0) }) { sum, row in
            var sum = sum
            (sum.hits, sum.misses, sum.writes) = (sum.hits + row.hits, sum.misses + row.misses, sum.writes + row.writes)
            (sum.errors, sum.evictions) = (sum.errors + row.errors, sum.evictions + row.evictions)
            (sum.p99, sum.bytes) = (max(sum.p99, row.p99), sum.bytes + row.bytes)
            return sum
        }
        return sums.values.sorted { $0.tenant < $1.tenant }
    }

    func rates(seconds: Double) -> Rates {
        var rates = Rates()
        (rates.reads, rates.writes) = (Double(hits + misses) / seconds, Double(writes) / seconds)
        (rates.errors, rates.evictions) = (Double(errors) / seconds, Double(evictions) / seconds)
        if hits + misses > 0 { rates.hitRatio = Double(hits / (hits + misses)) }
        if p99 > 0 { rates.p99 = UInt64(p99) }
        rates.shorten()
        return rates
    }
}

/// The history that a node keeps: an hour of its own samples and of the cluster's sums, and a day of the tenants' sums.
struct HistoryArchive: Sendable {
    /// A member's share of one interval.
    struct Part: Codable, Sendable {
        var sample: HistoryReport.Sample
        var tenants: [TenantRow]
    }

    private struct Minute: Sendable {
        /// Its end.
        var unixSeconds: UInt64
        /// How many intervals it has so far, and the sums of their `members` and `told`.
        var intervals: UInt32 = 0
        var members: UInt32 = 0
        var told: UInt32 = 0
        var rows: [TenantRow] = []
    }

    /// The first byte of a record. A sample follows as JSON, a minute as its fields and rows.
    private enum Kind: UInt8 {
        case own = 1
        case sum
        case minute
    }

    private static let sampleSeconds: UInt64 = 3600
    private static let tenantSeconds: UInt64 = 86_400
    /// The most rows of a minute: as many as there can be tenants.
    private static let rowsMax = 512

    private var own: [HistoryReport.Sample] = []
    private var sums: [HistoryReport.Sample] = []
    private var minutes: [Minute] = []

    init() {}

    /// Skips the records that it cannot read.
    init(records: [[UInt8]]) {
        for record in records {
            let kind = record.first.flatMap(Kind.init)
            if kind == .minute {
                if let minute = try? Self.minute(record) { put(minute) }
            } else if let sample = try? JSONDecoder().decode(HistoryReport.Sample.self, from: Data(record.dropFirst()))
            {
                if kind == .own { Self.put(sample, into: &own) }
                if kind == .sum { Self.put(sample, into: &sums) }
            }
        }
    }

    /// All of its content, as `init` takes it.
    var records: [[UInt8]] {
        own.map { Self.record(.own, $0) } + sums.map { Self.record(.sum, $0) } + minutes.map(Self.record)
    }

    /// The last minute, which `add` does not return before it is over.
    var openRecords: [[UInt8]] { minutes.suffix(1).map(Self.record) }

    /// Adds this node's sample, and returns the records to append.
    mutating func add(own sample: HistoryReport.Sample) -> [[UInt8]] {
        Self.put(sample, into: &own)
        return [Self.record(.own, sample)]
    }

    /// The same for the sum of the members' parts of one interval.
    mutating func add(parts: [Part]) -> [[UInt8]] {
        let reports = parts.map { HistoryReport(node: "", samples: [$0.sample]) }
        guard let sum = HistoryReport(node: "", sum: reports).samples.first else { return [] }
        Self.put(sum, into: &sums)
        var records = [Self.record(.sum, sum)]
        var minute = Minute(unixSeconds: (sum.unixSeconds + 59) / 60 * 60)
        if let last = minutes.last, last.unixSeconds == minute.unixSeconds {
            minute = last
        } else {
            records += openRecords
        }
        for index in minute.rows.indices { minute.rows[index].bytes = 0 }
        minute.rows = Array(TenantRow.sum(minute.rows + parts.flatMap(\.tenants)).prefix(Self.rowsMax))
        minute.intervals += 1
        minute.members &+= UInt32(clamping: sum.members)
        minute.told &+= UInt32(clamping: sum.told)
        if !minute.rows.isEmpty || !minutes.isEmpty { put(minute) }
        return records
    }

    func ownSamples(since: UInt64, now: UInt64) -> [HistoryReport.Sample] { Self.recent(own, since, now) }

    /// The cluster's samples, or a tenant's.
    func sums(tenant: UInt32?, since: UInt64, now: UInt64) -> [HistoryReport.Sample] {
        guard let tenant else { return Self.recent(sums, since, now) }
        return minutes.filter { $0.unixSeconds > since && $0.unixSeconds + Self.tenantSeconds > now }.map { minute in
            let row = minute.rows.first { $0.tenant == tenant } ?? TenantRow(tenant: tenant)
            let rates = row.rates(seconds: Double(max(1, minute.intervals)) * Double(HistoryReport.intervalSeconds))
            var sample = HistoryReport.Sample(
                unixSeconds: minute.unixSeconds,
                rates: rates,
                members: Int(minute.members)
            )
            (sample.told, sample.bytes) = (Int(minute.told), UInt64(exactly: row.bytes.rounded()))
            return sample
        }
    }

    private static func recent(
        _ samples: [HistoryReport.Sample],
        _ since: UInt64,
        _ now: UInt64
    ) -> [HistoryReport.Sample] {
        samples.filter { $0.unixSeconds > since && $0.unixSeconds + sampleSeconds > now }
    }

    /// Later samples are removed too, because the clock may have been set back.
    private static func put(_ sample: HistoryReport.Sample, into samples: inout [HistoryReport.Sample]) {
        samples.removeAll { sample.unixSeconds &- $0.unixSeconds &- 1 >= sampleSeconds - 1 }
        samples.append(sample)
    }

    private mutating func put(_ minute: Minute) {
        minutes.removeAll { minute.unixSeconds &- $0.unixSeconds &- 1 >= Self.tenantSeconds - 1 }
        minutes.append(minute)
    }

    private static func record(_ kind: Kind, _ sample: HistoryReport.Sample) -> [UInt8] {
        [kind.rawValue] + ((try? JSONEncoder().encode(sample)) ?? Data())
    }

    private static func record(_ minute: Minute) -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(Kind.minute.rawValue)
        buffer.appendInteger(minute.unixSeconds)
        for number in [minute.intervals, minute.members, minute.told] { buffer.appendInteger(number) }
        minute.rows.withUnsafeBytes { buffer.append($0) }
        return buffer.array()
    }

    private static func minute(_ record: [UInt8]) throws(MalformedBytes) -> Minute {
        try ByteReader.read(record) { reader throws(MalformedBytes) in
            _ = try reader.integer(UInt8.self)
            var minute = Minute(unixSeconds: try reader.version())
            (minute.intervals, minute.members, minute.told) = (
                try reader.integer(), try reader.integer(), try reader.integer()
            )
            while reader.remaining > 0 {
                minute.rows.append(try reader.bytes(MemoryLayout<TenantRow>.stride).loadUnaligned(as: TenantRow.self))
            }
            return minute
        }
    }
}
