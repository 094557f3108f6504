import ClusterCore

/// What a worker measures of its clients' requests. Each part has a stable address, so sessions can point to their counters.
struct ClientMetrics: ~Copyable {
    /// This worker's counters, excluding tenants' requests.
    let counts = UnsafeMutablePointer<CommandCounters>.allocate(capacity: 1)
    /// How long requests took.
    let latencies = UnsafeMutablePointer<Latencies>.allocate(capacity: 1)
    let sampler = UnsafeMutablePointer<RequestSampler>.allocate(capacity: 1)
    /// Counters by tenant number. They are never removed, because sessions point to them.
    private var accounts: [UInt32: UnsafeMutablePointer<CommandCounters>] = [:]

    init(worker: UInt16) {
        counts.initialize(to: CommandCounters())
        latencies.initialize(to: Latencies())
        sampler.initialize(to: RequestSampler(seed: KeyHash.mix(UInt64(worker) + 1)))
    }

    deinit {
        counts.deallocate()
        latencies.deallocate()
        sampler.deinitialize(count: 1)
        sampler.deallocate()
        for account in accounts.values { account.deallocate() }
    }

    /// What has been counted for tenants so far, by number.
    var tenantCounters: [UInt32: CommandCounters] { accounts.mapValues(\.pointee) }

    /// The counters of one tenant, or the totals if `tenant` is 0.
    func counters(tenant: UInt32) -> CommandCounters {
        guard tenant == 0 else { return accounts[tenant]?.pointee ?? CommandCounters() }
        var sum = counts.pointee
        for account in accounts.values { sum.add(account.pointee) }
        return sum
    }

    /// Where a tenant's requests are counted; nil for 0, which is no tenant.
    mutating func account(of tenant: UInt32) -> UnsafeMutablePointer<CommandCounters>? {
        if tenant == 0 { return nil }
        if let known = accounts[tenant] { return known }
        let account = UnsafeMutablePointer<CommandCounters>.allocate(capacity: 1)
        account.initialize(to: CommandCounters())
        accounts[tenant] = account
        return account
    }

    /// Resets the counters of one tenant, or all counters if `tenant` is 0.
    func resetCounters(tenant: UInt32) {
        if tenant == 0 { counts.pointee = CommandCounters() }
        for (number, account) in accounts where tenant == 0 || number == tenant { account.pointee = CommandCounters() }
    }
}
