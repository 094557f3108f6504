import CacheNode
import ClusterControl
import ClusterCore

/// The applications that use cache-aside in a run: it starts their hosts and threads, and checks what they see.
///
/// All of its choices come from a random stream of its own.
final class Applications {
    /// Updates go to one key for a while, and then to the next. A stale value that is left stays long enough to be seen.
    private static let keyCount = 5
    private static let hotKeyMilliseconds: UInt64 = 700
    private static let pauseMilliseconds: ClosedRange<UInt64> = 1...200
    private static let hostLifeMilliseconds: ClosedRange<UInt64> = 4000...20_000
    private static let checkMilliseconds: UInt64 = 100
    /// What a read may take in a calm cluster, apart from its wait for a refill.
    private static let readMillisecondsMax: UInt64 = 150
    /// A second, and what the nodes' clocks differ by.
    private static let staleMillisecondsMax: UInt64 = 1250
    private static let crowdCount = 8

    unowned let world: World
    let load: AsideLoad
    var rows = RowHistory()
    /// Whether the machines are configured with the prefix.
    private(set) var isOn = true
    private var random: Xoshiro256
    /// Since when all processes have had the setting; nil while they have not.
    private var onSince: UInt64?
    /// The same for the hold-off.
    private var holdOffSince: UInt64?
    /// See `RowHistory.Promises`.
    private var timeHeldUntil: UInt64 = 0
    private var isRunning = false
    /// Threads that have not ended.
    private var threadCount = 0
    /// The `Monitor.calmSince` of the last crowd.
    private var crowdCalmSince: UInt64?
    private var lastKey = 1_000_000

    init(_ world: World, _ load: AsideLoad) {
        (self.world, self.load) = (world, load)
        random = Xoshiro256(seed: world.options.seed ^ 0x6170_7073)
    }

    /// A key that nobody has used.
    func newKey() -> Int {
        lastKey += 1
        return lastKey
    }

    func newSeed() -> UInt64 { random.next() }

    /// The style of the host with that number.
    func style(of number: Int) -> AsideLoad.Style {
        load.style == .mixed ? [.dedicated, .pooled, .shared][number % 3] : load.style
    }

    func start() {
        isRunning = true
        check()
        guard load.threads > 0 else { return }
        for number in 0..<3 { startHost(style(of: number), threads: load.threads) }
        startHost(style(of: 0), threads: 1)
    }

    /// Lets each thread end its operation. Fails if one cannot, or if a node still has a waiting read then.
    func finish() {
        isRunning = false
        // Until then no stale row counts as a failure. Settings change only while all members are alive.
        if isOn, onSince == nil, !world.nodes.contains(where: \.isRetired) {
            world.fail("SETTINGS: cache-aside has not come on at all nodes and gateways")
        }
        let limit = 2 * World.clientPatienceMilliseconds
        if !world.run(atMostMilliseconds: limit, until: { threadCount == 0 }) {
            world.fail(.liveness, "\(threadCount) application threads wait for ever")
        }
        func hasWaitingRead(_ process: Process) -> Bool {
            zip(process.workers, process.threads.dropFirst()).contains {
                $0.plane.bufferStatistics($1.turn).pendingLookupBytes > 0
            }
        }
        if !world.run(atMostMilliseconds: limit, until: { !coordinators.contains(where: hasWaitingRead) }) {
            world.fail(.liveness, "a read waits for a refill for ever")
        }
    }

    /// The world then reloads all machines.
    func switchSetting(on isOn: Bool) {
        self.isOn = isOn
        if !isOn { (onSince, holdOffSince) = (nil, nil) }
    }

    private var coordinators: [Process] { world.runningMembers + world.gatewayMachines.compactMap(\.process) }

    private func check() {
        guard isRunning else { return }
        world.after(Self.checkMilliseconds * 1_000_000) { [self] in check() }
        for process in world.runningMembers
        where world.now(process).unixMilliseconds == process.clockSetting.floorMilliseconds {
            world.log("the cluster time stands still at \(process.node.name)")
            timeHeldUntil = world.time + Self.checkMilliseconds * 1_000_000
        }
        onSince = onSince ?? adoptionTime { $0.isProtecting }
        holdOffSince = holdOffSince ?? adoptionTime { $0.holdOffMilliseconds > 0 }
        if load.threads > 0, crowdCalmSince != world.monitor.calmSince, promisesFewQueries(since: world.time),
            world.applies(.stampede, since: world.time)
        {
            crowdCalmSince = world.monitor.calmSince
            startCrowd(of: Self.crowdCount) {}
        }
    }

    /// Nil unless all workers have such settings.
    private func adoptionTime(_ isAdopted: (CacheAsideSettings) -> Bool) -> UInt64? {
        guard isOn, !world.runningMembers.isEmpty,
            coordinators.allSatisfy({ $0.workers.allSatisfy { isAdopted($0.plane.topology.cacheAside) } })
        else { return nil }
        // The shards get them from the replication thread.
        return world.time + (world.options.load.lagMillisecondsMax + 10) * 1_000_000
    }

    // MARK: - Hosts and threads

    /// A gateway in half of the calls, if there are any.
    private func drawMachine() -> SimulatedNode {
        let members = world.members.filter { world.weight(of: $0.index) > 0 }
        let machines = !world.gatewayMachines.isEmpty && Bool.random(using: &random) ? world.gatewayMachines : members
        return machines[Int.random(in: machines.indices, using: &random)]
    }

    /// After some seconds another host takes its place, at any node.
    private func startHost(_ style: AsideLoad.Style, threads: Int) {
        let timeout = [200, 1000, World.clientPatienceMilliseconds][Int.random(in: 0..<3, using: &random)]
        let host = ApplicationHost(
            world,
            at: drawMachine(),
            style: style,
            timeoutMilliseconds: timeout,
            seed: newSeed()
        )
        let end = world.time + UInt64.random(in: Self.hostLifeMilliseconds, using: &random) * 1_000_000
        let habits = ApplicationThread.Habits(queryMilliseconds: 1...150, neverRefilledOneIn: 15, isVaried: true)
        var left = threads
        threadCount += threads
        for number in 0..<threads {
            run(ApplicationThread(self, on: host, number: number, habits, seed: newSeed()), until: end) { [self] in
                (left, threadCount) = (left - 1, threadCount - 1)
                guard left == 0 else { return }
                host.closeAll()
                if isRunning { startHost(style, threads: threads) }
            }
        }
    }

    private func run(_ thread: ApplicationThread, until end: UInt64, then: @escaping () -> Void) {
        world.after(UInt64.random(in: Self.pauseMilliseconds, using: &random) * 1_000_000) { [self] in
            guard isRunning, world.time < end else { return then() }
            let next = { [self] in run(thread, until: end, then: then) }
            let turn = Int(world.time / 1_000_000 / Self.hotKeyMilliseconds)
            let pattern = AsidePattern.turns[load.hasAllPatterns ? turn % AsidePattern.turns.count : 0]
            let distance = Int.random(in: 1..<Self.keyCount, using: &random)
            let hot = pattern.firstKey + turn % Self.keyCount
            let other = pattern.firstKey + (turn + distance) % Self.keyCount
            switch Int.random(in: 0..<300, using: &random) {
            case 0 where load.flushes: thread.flush(then: next)
            case 0..<40 where pattern == .updateBySet: thread.updateBySet(hot, then: next)
            case 0..<60: thread.update(hot, then: next)
            case 60..<105: thread.fetch([hot, other], pattern, then: next)
            case 105..<150: thread.fetch([other], pattern, then: next)
            default: thread.fetch([hot], pattern, then: next)
            }
        }
    }

    /// So many readers, each on a host of its own, fetch one missing key at once.
    func startCrowd(of count: Int, then: @escaping () -> Void) {
        let (key, began) = (newKey(), world.time)
        var (left, queries) = (count, 0)
        threadCount += count
        for _ in 0..<count {
            let host = ApplicationHost(world, at: drawMachine(), style: .dedicated, seed: newSeed())
            let thread = ApplicationThread(self, on: host, number: 0, ApplicationThread.Habits(), seed: newSeed())
            thread.fetch([key]) { [self] in
                host.closeAll()
                (left, queries, threadCount) = (left - 1, queries + thread.queries, threadCount - 1)
                guard left == 0 else { return }
                if promisesFewQueries(since: began), world.applies(.stampede, since: began), queries > 2 {
                    world.fail(
                        .quality(.stampede),
                        "STAMPEDE: \(count) readers of \(RowHistory.name(key)) made \(queries) queries"
                    )
                }
                then()
            }
        }
    }

    // MARK: - Checks

    /// The window as the fastest clock measures it.
    private var windowNanoseconds: UInt64 { load.windowMilliseconds * 900_000 }

    func isLate(missedAt: UInt64) -> Bool { world.time - missedAt > windowNanoseconds }

    /// Whether a read that waits for a refill may take so long.
    func mayWait(nanoseconds: UInt64) -> Bool {
        nanoseconds <= (load.waitMilliseconds + Self.readMillisecondsMax) * 1_000_000
    }

    /// Checks a read that has just been answered. `value` is nil for a miss.
    func judge(_ key: Int, _ value: String?, sentAt: UInt64) {
        let clockError = world.quality.hasClockFault(since: sentAt) ? world.expiryTolerance : 0
        let promises = RowHistory.Promises(
            since: max(onSince ?? .max, world.oneClusterSince),
            windowNanoseconds: windowNanoseconds,
            staleNanosecondsMax: Self.staleMillisecondsMax * 1_000_000 + clockError,
            timeHeldUntil: timeHeldUntil,
            holdOffNanoseconds: load.holdOffMilliseconds * 1_000_000,
            holdOffSince: max(holdOffSince ?? .max, world.oneClusterSince)
        )
        let staleReads = rows.staleReads
        if let failure = rows.read(key, value, during: sentAt...world.time, promises) { world.fail(failure) }
        if rows.staleReads > staleReads { world.log("refill \(value ?? "") of \(RowHistory.name(key)) is stale") }
        let milliseconds = (world.time - sentAt) / 1_000_000
        if isPrompt(since: sentAt), world.applies(.wait, since: sentAt),
            milliseconds > load.waitMilliseconds + Self.readMillisecondsMax
        {
            world.fail(.quality(.wait), "LONG WAIT: a read of \(RowHistory.name(key)) took \(milliseconds) ms")
        }
    }

    /// Whether nothing but a refill has held up reads. Small buffers defer them, and end their waits.
    private func isPrompt(since time: UInt64) -> Bool {
        let others = world.options.load
        return world.isCalm(since: time) && others.bufferBytes == nil && (others.disk?.delayMillisecondsMax ?? 0) <= 20
    }

    /// A refill whose miss was dropped from a full table, or whose item was evicted, is repeated.
    private func promisesFewQueries(since time: UInt64) -> Bool {
        load.waitMilliseconds >= 100 && load.openMissesMax == OpenMisses.countMaxDefault && onSince ?? .max <= time
            && isPrompt(since: time) && !world.monitor.hasEvicted
    }
}
