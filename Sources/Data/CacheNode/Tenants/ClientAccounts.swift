package import ClusterCore
package import PeerProtocol

/// What a tenant's clients at one address have done since the last `ClientAccounts.drain`.
package struct ClientUsage: Sendable {
    package var tenant: UInt32
    /// Nil for a Unix socket.
    package var address: IPAddress?
    package var connections: Int
    package var counts: TenantCounts
}

/// Counts a worker's requests by tenant and client address. A session points to its account, so a request needs no lookup.
struct ClientAccounts {
    /// What requests write, in memory of its own; see `ClientSession.Storage`.
    struct Counters {
        /// The first field; see `commands(in:)`.
        var commands = CommandCounters()
        /// Requests that were answered at once in this event-loop iteration; see `Latencies`.
        var answered: UInt64 = 0
        /// The accounts with such requests form a list.
        fileprivate var isListed = false
        fileprivate var next: UnsafeMutablePointer<Counters>?
        var latency = LatencyHistogram()
        var failures: UInt64 = 0
    }

    /// Sessions keep their account alive, because their requests can end after they have closed.
    final class Account {
        let counters = UnsafeMutablePointer<Counters>.allocate(capacity: 1)
        var connections = 0
        /// What is counted outside of requests: old passwords and refusals.
        var rare = TenantCounts()

        fileprivate init() { counters.initialize(to: Counters()) }
        deinit { counters.deallocate() }
    }

    /// A class, because `stats reset` has only borrowed the accounts.
    private final class Totals {
        var byTenant: [UInt32: CommandCounters] = [:]
    }

    private struct Key: Hashable {
        var tenant: UInt32
        var address: IPAddress?
    }

    /// With this many accounts, further addresses of a tenant share that of `TenantLedger.otherAddresses`.
    static let accountsMax = 256

    private var accounts: [Key: Account] = [:]
    private let drained = Totals()
    private var firstListed: UnsafeMutablePointer<Counters>?

    /// What has been counted so far, by tenant.
    var commands: [UInt32: CommandCounters] {
        accounts.reduce(into: drained.byTenant) {
            $0[$1.key.tenant, default: .init()].add($1.value.counters.pointee.commands)
        }
    }

    /// The address of the command counters. `pointer(to:)` would take a key path, which is not always optimized away.
    @inline(__always)
    static func commands(in counters: UnsafeMutablePointer<Counters>) -> UnsafeMutablePointer<CommandCounters> {
        UnsafeMutableRawPointer(counters).assumingMemoryBound(to: CommandCounters.self)
    }

    /// Nil for tenant 0, which is no tenant.
    mutating func account(tenant: UInt32, address: IPAddress?) -> Account? {
        if tenant == 0 { return nil }
        var key = Key(tenant: tenant, address: address)
        if accounts[key] == nil, accounts.count >= Self.accountsMax { key.address = TenantLedger.otherAddresses }
        if accounts[key] == nil { accounts[key] = Account() }
        return accounts[key]
    }

    /// Counts a request as answered in this iteration.
    @inline(__always)
    mutating func take(in counters: UnsafeMutablePointer<Counters>) {
        counters.pointee.answered &+= 1
        if counters.pointee.isListed { return }
        (counters.pointee.isListed, counters.pointee.next, firstListed) = (true, firstListed, counters)
    }

    /// Records the iteration's duration for the requests that `take` has counted.
    mutating func endTurn(nanoseconds: UInt64) {
        while let counters = firstListed {
            counters.pointee.latency.record(nanoseconds: nanoseconds, times: counters.pointee.answered)
            (counters.pointee.answered, counters.pointee.isListed, firstListed) = (0, false, counters.pointee.next)
        }
    }

    /// Takes the counts since the last call, and frees the accounts that no session has.
    mutating func drain() -> [ClientUsage] {
        var all: [ClientUsage] = []
        for key in Array(accounts.keys) {
            guard let (counters, connections) = accounts[key].map({ ($0.counters, $0.connections) }) else { continue }
            var counts = TenantCounts(counters.pointee)
            if let account = accounts[key] { counts.add(exchange(&account.rare, with: TenantCounts())) }
            drained.byTenant[key.tenant, default: .init()].add(exchange(&counters.pointee.commands, with: .init()))
            (counters.pointee.latency, counters.pointee.failures) = (LatencyHistogram(), 0)
            if connections > 0 || !counts.isEmpty {
                all.append(.init(tenant: key.tenant, address: key.address, connections: connections, counts: counts))
            }
            if !counters.pointee.isListed, isKnownUniquelyReferenced(&accounts[key]) { accounts[key] = nil }
        }
        return all
    }

    /// Resets the command counters of one tenant, or of all if `tenant` is 0.
    func reset(tenant: UInt32) {
        drained.byTenant = drained.byTenant.filter { tenant != 0 && $0.key != tenant }
        for (key, account) in accounts where tenant == 0 || key.tenant == tenant {
            account.counters.pointee.commands = CommandCounters()
        }
    }
}

extension TenantCounts {
    fileprivate init(_ counters: ClientAccounts.Counters) {
        self.init()
        let commands = counters.commands
        (buckets, nanoseconds) = (SIMD16(counters.latency.buckets), counters.latency.nanoseconds)
        (hits, misses, failures, tooLarge) = (
            commands.getHits, commands.getMisses, counters.failures, commands.tooLarge
        )
        writes = [
            commands.sets, commands.deleteHits, commands.deleteMisses, commands.touchHits, commands.touchMisses,
            commands.incrementHits, commands.incrementMisses, commands.decrementHits, commands.decrementMisses,
        ].reduce(0, &+)
    }
}
