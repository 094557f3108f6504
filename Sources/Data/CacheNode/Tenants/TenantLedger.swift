package import ClusterCore
package import PeerProtocol

// A request is counted by the process to which its client is connected. Workers drain their `ClientAccounts` into the
// ledger each second, and a gateway passes its ledger's counts on to the node that it follows. So a sum over the nodes has
// each request once.

/// A process's counts by tenant, and by the host that they came from.
package struct TenantLedger: Sendable {
    package enum Source: Hashable, Sendable {
        /// Clients of this process; nil for a Unix socket.
        case clients(IPAddress?)
        case gateway(GatewayCaller)
        /// Evictions and flushes, which belong to no host.
        case node
    }

    package struct Key: Hashable, Sendable {
        package var tenant: UInt32
        package var source: Source

        package init(tenant: UInt32, source: Source) { (self.tenant, self.source) = (tenant, source) }
    }

    /// Stands for the hosts beyond a limit.
    package static let otherAddresses = IPAddress.v4(0)
    /// The most pairs of a tenant and a host in a window.
    static let keysMax = 8192
    /// Rates cover the last full window of this length, and the present one.
    private static let windowMilliseconds: UInt64 = 10_000

    /// Since the start.
    package private(set) var totals: [UInt32: TenantCounts] = [:]
    /// Counts that went to `otherAddresses`.
    package private(set) var overflows: UInt64 = 0
    private var untaken: [UInt32: TenantCounts] = [:]
    private var windows: [(counts: [Key: TenantCounts], since: Instant)]
    private var connectionsByWorker: [Int: [(key: Key, count: Int)]] = [:]

    package init(now: Instant) { windows = [([:], now)] }

    /// The open connections of this process's clients.
    package var connections: [Key: Int] {
        Dictionary(connectionsByWorker.values.joined().map { ($0, $1) }, uniquingKeysWith: +)
    }

    package mutating func add(_ usages: [ClientUsage], worker: Int, now: Instant) {
        let keys = usages.map { Key(tenant: $0.tenant, source: .clients($0.address)) }
        connectionsByWorker[worker] = zip(keys, usages).map { ($0, $1.connections) }
        for (key, usage) in zip(keys, usages) { add(usage.counts, to: key, now: now) }
    }

    package mutating func add(_ counts: TenantCounts, to key: Key, now: Instant) {
        if counts.isEmpty { return }
        advance(to: now)
        var (key, last) = (key, windows.count - 1)
        if key.source != .node, windows[last].counts.count >= Self.keysMax, windows[last].counts[key] == nil {
            key.source = .clients(Self.otherAddresses)
        }
        if key.source == .clients(Self.otherAddresses) { overflows += 1 }
        windows[last].counts[key, default: .init()].add(counts)
        totals[key.tenant, default: .init()].add(counts)
        untaken[key.tenant, default: .init()].add(counts)
    }

    /// The counts since the last call.
    package mutating func take() -> [UInt32: TenantCounts] { exchange(&untaken, with: [:]) }

    /// The counts of the last 10 to 20 seconds, and their exact duration.
    package mutating func recent(now: Instant) -> (counts: [Key: TenantCounts], seconds: Double) {
        advance(to: now)
        var sum: [Key: TenantCounts] = [:]
        for (key, counts) in windows.lazy.flatMap(\.counts) { sum[key, default: .init()].add(counts) }
        return (sum, Double(max(1000, now.milliseconds(since: windows[0].since))) / 1000)
    }

    /// Forgets the totals of the tenants that no longer exist.
    package mutating func keep(_ names: [UInt32: String]) { totals = totals.filter { names[$0.key] != nil } }

    private mutating func advance(to now: Instant) {
        let last = windows[windows.count - 1]
        let end = last.since.advanced(byMilliseconds: Self.windowMilliseconds)
        guard end <= now else { return }
        let isRecent = now < end.advanced(byMilliseconds: Self.windowMilliseconds)
        let lastStart = Instant(nanoseconds: now.nanoseconds - Self.windowMilliseconds * 1_000_000)
        windows = isRecent ? [last, ([:], end)] : [([:], lastStart), ([:], now)]
    }
}
