import ClusterCore

/// What a worker measures of its clients' requests. Each part has a stable address, so sessions can point to their counters.
struct ClientMetrics: ~Copyable {
    /// Counts of this worker, but for tenants' requests.
    let counts = UnsafeMutablePointer<CommandCounters>.allocate(capacity: 1)
    /// How long requests took.
    let latencies = UnsafeMutablePointer<Latencies>.allocate(capacity: 1)
    let sampler = UnsafeMutablePointer<RequestSampler>.allocate(capacity: 1)
    /// Counts for each tenant, by number; they stay, since sessions point to them.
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

    /// What has been counted for one tenant or, where that is 0, for everybody.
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

    /// Begins to count anew, for one tenant or, where that is 0, for everybody.
    func resetCounters(tenant: UInt32) {
        if tenant == 0 { counts.pointee = CommandCounters() }
        for (number, account) in accounts where tenant == 0 || number == tenant { account.pointee = CommandCounters() }
    }
}
