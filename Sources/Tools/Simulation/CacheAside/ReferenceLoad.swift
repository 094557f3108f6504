import ClusterCore

/// A steady cache-aside load, for comparing the database queries with the setting on and off.
///
/// Reads arrive at 4,000 a second, on 2,000 keys with Zipf exponent 1. There is one delete for 100 reads, a query takes
/// 10 to 30 ms, and 2% of the misses are never refilled. Each node has one host, with as many threads as it needs.
final class ReferenceLoad {
    private static let keyCount = 2000
    private static let intervalNanoseconds: UInt64 = 250_000
    private static let readsPerUpdate = 100

    private unowned let applications: Applications
    private let hosts: [ApplicationHost]
    /// For each host, how many threads it has, and those that are idle.
    private var threads: [(count: Int, idle: [ApplicationThread])]
    /// The arrivals have a stream of their own, so that they are the same with the setting on and off.
    private var random: Xoshiro256
    /// For each key, the sum of the weights up to it.
    private var weights: [UInt64] = []

    init(_ applications: Applications) {
        self.applications = applications
        let world = applications.world
        hosts = world.members.enumerated().map {
            ApplicationHost(world, at: $1, style: applications.style(of: $0), seed: applications.newSeed())
        }
        threads = hosts.map { _ in (0, []) }
        random = Xoshiro256(seed: applications.newSeed())
        for rank in 1...UInt64(Self.keyCount) { weights.append((weights.last ?? 0) + (1 << 32) / rank) }
    }

    /// Runs until so many reads have ended.
    func run(reads: UInt64) {
        let world = applications.world
        var isSent = false
        func arrive(_ left: UInt64) {
            isSent = left == 0
            guard !isSent else { return }
            start { $0.fetch([$1], then: $2) }
            if Int.random(in: 0..<Self.readsPerUpdate, using: &random) == 0 { start { $0.update($1, then: $2) } }
            world.after(UInt64.random(in: 0...(2 * Self.intervalNanoseconds), using: &random)) { arrive(left - 1) }
        }
        arrive(reads)
        let limit = reads * 2 * Self.intervalNanoseconds / 1_000_000 + 2 * World.clientPatienceMilliseconds
        if !world.run(atMostMilliseconds: limit, until: { isSent && threads.allSatisfy { $0.count == $0.idle.count } })
        {
            world.fail(.liveness, "the reference load has not ended")
        }
        for host in hosts { host.closeAll() }
    }

    private func start(_ operation: (ApplicationThread, _ key: Int, _ then: @escaping () -> Void) -> Void) {
        let (index, key) = (Int.random(in: hosts.indices, using: &random), drawKey())
        let thread = threads[index].idle.popLast() ?? addThread(to: index)
        operation(thread, key) { [self] in threads[index].idle.append(thread) }
    }

    private func addThread(to index: Int) -> ApplicationThread {
        defer { threads[index].count += 1 }
        return ApplicationThread(
            applications,
            on: hosts[index],
            number: threads[index].count,
            ApplicationThread.Habits(neverRefilledOneIn: 50),
            seed: applications.newSeed()
        )
    }

    private func drawKey() -> Int {
        let point = UInt64.random(in: 0..<weights[Self.keyCount - 1], using: &random)
        return weights.firstIndex { $0 > point } ?? 0
    }
}
