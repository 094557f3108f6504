import ClusterCore
import PeerProtocol

/// What a worker measures of its clients' requests. Each part has a stable address, so sessions can point to their counters.
struct ClientMetrics: ~Copyable {
    /// More flushes do not end in one iteration, but a simulated worker never takes them.
    private static let flushesMax = 4096

    /// This worker's counters, excluding tenants' requests.
    let counts = UnsafeMutablePointer<CommandCounters>.allocate(capacity: 1)
    /// How long requests took.
    let latencies = UnsafeMutablePointer<Latencies>.allocate(capacity: 1)
    let sampler = UnsafeMutablePointer<RequestSampler>.allocate(capacity: 1)
    var accounts = ClientAccounts()
    private(set) var flushes: [ClientFlush] = []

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
    }

    /// The counters of one tenant, or the totals if `tenant` is 0.
    func counters(tenant: UInt32) -> CommandCounters {
        guard tenant == 0 else { return accounts.commands[tenant] ?? CommandCounters() }
        return accounts.commands.values.reduce(into: counts.pointee) { $0.add($1) }
    }

    /// Resets the counters of one tenant, or all counters if `tenant` is 0.
    func resetCounters(tenant: UInt32) {
        if tenant == 0 { counts.pointee = CommandCounters() }
        accounts.reset(tenant: tenant)
    }

    /// Keeps a flush until the shell takes it, which it does in the same iteration.
    mutating func note(_ flush: ClientFlush) {
        if flushes.count < Self.flushesMax { flushes.append(flush) }
    }

    mutating func takeFlushes() -> [ClientFlush] { exchange(&flushes, with: []) }
}
