import ClusterControl
import ClusterCore
import Testing

@Suite struct ClusterClockTests {
    private static let epoch: Int64 = 1_800_000_000_000
    private static let year: Int64 = 365 * 86_400_000

    /// Voters that exchange stamps five times a second. Each has a lease after its first exchange.
    private struct Voters {
        var clocks: [ClusterClock]
        /// How far each wall clock is off.
        var errors: [Int64]
        var leases: [Instant]
        var rules: ClusterRules = .all
        var latency: UInt64 = 0
        /// If set, only this many nodes vote, starting with the first.
        var voterCount: Int?
        var steps = 0
        var elapsed: Int64 = 1000
        var instant: Instant { Instant(nanoseconds: UInt64(elapsed) * 1_000_000) }
        /// How far each cluster time is off.
        var offsets: [Int64] { clocks.map { Int64($0.now.unixMilliseconds) - epoch - elapsed } }

        init(_ errors: [Int64]) {
            self.errors = errors
            clocks = errors.map { _ in ClusterClock() }
            leases = errors.map { _ in Instant(nanoseconds: 0) }
        }

        mutating func restart(_ index: Int, error: Int64) {
            (clocks[index], errors[index], leases[index]) = (ClusterClock(), error, Instant(nanoseconds: 0))
        }

        mutating func read(_ index: Int) -> ClusterClock.Action {
            let reading = Now(instant: instant, unixMilliseconds: UInt64(epoch + elapsed + errors[index]))
            return clocks[index].read(reading, leaseUntil: leases[index], rules: rules)
        }

        mutating func run(rounds: Int = 1) {
            for _ in 0..<rounds {
                elapsed += 200 - Int64(latency)
                for index in clocks.indices { _ = read(index) }
                let stamps = clocks.map(\.stamp)
                elapsed += Int64(latency)
                let count = voterCount ?? clocks.count
                for index in clocks.indices {
                    let voters = ClusterClock.Voters(count: count, includesSelf: index < count)
                    _ = read(index)
                    for other in 0..<count where other != index {
                        let node = NodeID(high: 0, low: UInt64(other + 1))
                        let action = clocks[index].hear(
                            stamps[other],
                            from: node,
                            voters: voters,
                            leaseUntil: leases[index]
                        )
                        if case .steppedBack = action { steps += 1 }
                    }
                    leases[index] = instant.advanced(byMilliseconds: 700)
                }
            }
        }
    }

    @Test(arguments: [year, -year], 1...3)
    func `steps of all wall clocks do not move the time`(step: Int64, count: Int) {
        var voters = Voters(Array(repeating: 0, count: count))
        voters.run(rounds: 2)
        voters.errors = voters.errors.map { _ in step }
        voters.run(rounds: 30)
        #expect(voters.offsets.allSatisfy { $0 == 0 })
    }

    @Test(arguments: [year, -year], 2...3)
    func `a node that starts with a wrong clock agrees before it serves`(error: Int64, count: Int) {
        var voters = Voters(Array(repeating: 0, count: count))
        voters.run(rounds: 2)
        voters.restart(0, error: error)
        for _ in 0..<30 {
            voters.run()
            #expect(voters.offsets.allSatisfy { $0 == 0 })
        }
    }

    @Test func `a wall clock that gains counts as a pause, and one that loses takes nothing back`() {
        var voters = Voters([0])
        let paused = [0, 400, 0].map { (error: Int64) in
            voters.errors = [error]
            voters.run()
            return voters.clocks[0].setting.pausedMilliseconds
        }
        #expect(paused == [0, 400, 400])
    }

    @Test(arguments: [(1, -4000), (3, -4000), (3, 0), (3, year), (3, -year)] as [(Int, Int64)])
    func `a restart pauses at a checkpoint that is a little ahead`(count: Int, error: Int64) {
        var voters = Voters(Array(repeating: -4000, count: count))
        voters.run(rounds: 2)
        let checkpoint = UInt64(Self.epoch + voters.elapsed)
        voters.restart(0, error: error)
        voters.clocks[0].resume(fromMilliseconds: checkpoint)
        for _ in 0..<20 {
            voters.run()
            #expect(voters.clocks[0].now.unixMilliseconds == checkpoint)
        }
        voters.run()
        #expect(voters.offsets.allSatisfy { $0 == -4000 })
    }

    @Test(arguments: [(1, -31_000), (3, -31_000), (3, -4000)] as [(Int, Int64)])
    func `a restart does not pause at a checkpoint that is far ahead`(count: Int, error: Int64) {
        var voters = Voters(Array(repeating: -31_000, count: count))
        voters.run(rounds: 2)
        voters.restart(0, error: error)
        voters.clocks[0].resume(fromMilliseconds: UInt64(Self.epoch + voters.elapsed))
        voters.run()
        #expect(voters.offsets.allSatisfy { $0 == -31_000 })
    }

    @Test func `a correction forwards counts as a pause`() {
        var voters = Voters([-400, 0, 0])
        voters.run(rounds: 2)
        #expect(voters.clocks[0].setting.pausedMilliseconds == 400)
    }

    @Test(arguments: [(500, 500), (-year, 2000)] as [(Int64, Int64)])
    func `a founder that has heard three of five voters takes the earliest plausible time`(error: Int64, offset: Int64)
    {
        var voters = Voters([3800, 2000, error, -1000, -3600])
        for index in 0..<3 { _ = voters.read(index) }
        for index in 1..<3 {
            _ = voters.clocks[0].hear(
                voters.clocks[index].stamp,
                from: NodeID(high: 0, low: UInt64(index)),
                voters: ClusterClock.Voters(count: 5, includesSelf: true),
                leaseUntil: Instant(nanoseconds: 0)
            )
        }
        #expect(voters.offsets[0] == offset)
    }

    @Test(arguments: [year, -year]) func `founders take the median`(error: Int64) {
        var voters = Voters([error, 0, 0])
        voters.run()
        #expect(voters.offsets == [0, 0, 0])
    }

    @Test(arguments: [year, -year], 2...3)
    func `a rolling restart with correct clocks ends a wrong time`(error: Int64, count: Int) {
        var voters = Voters(Array(repeating: error, count: count))
        voters.run(rounds: 2)
        for index in 0..<count {
            voters.restart(index, error: 0)
            voters.run(rounds: 30)
        }
        #expect(voters.offsets.allSatisfy { $0 == 0 })
        #expect((voters.steps > 0) == (error > 0), "a step back is reported, so that expired items do not return")
    }

    @Test(arguments: [year, -year])
    func `a node follows the cluster time of the only voter, whose own time is wrong`(error: Int64) {
        var nodes = Voters([0, 0, 0])
        nodes.run(rounds: 2)
        nodes.restart(0, error: error)
        nodes.run(rounds: 2)
        (nodes.voterCount, nodes.clocks) = (1, nodes.clocks.dropLast())
        nodes.run(rounds: 30)
        #expect(nodes.offsets == [0, 0])

        nodes.restart(0, error: -5000)
        nodes.run(rounds: 60)
        #expect(nodes.offsets == [-5000, -5000], "a restart of the voter still sets the time")
    }

    @Test func `network delay does not accumulate`() {
        var voters = Voters([0, 0, 0])
        voters.latency = 60
        voters.run(rounds: 3000)
        #expect(voters.offsets.allSatisfy { abs($0) <= 60 })
    }

    @Test func `a small correction backwards holds the time instead of reversing it`() {
        var voters = Voters([3000, 3000, 3000])
        voters.run(rounds: 2)
        voters.restart(1, error: 0)
        voters.restart(2, error: 0)
        for _ in 0..<40 {
            let before = voters.clocks[0].now.unixMilliseconds
            voters.run()
            #expect(voters.clocks[0].now.unixMilliseconds >= before)
        }
        #expect(voters.offsets == [0, 0, 0] && voters.steps == 0)
    }

    @Test(arguments: [true, false]) func `a wall clock that gains on the monotonic one voids the lease`(isOn: Bool) {
        var voters = Voters([0, 0, 0])
        voters.rules = isOn ? .all : .without(\.detectsPauses)
        voters.run(rounds: 2)
        // An earlier step back must not hide the pause.
        voters.errors[0] = -60_000
        #expect(voters.read(0) == .publish)
        voters.errors[0] += 3000
        #expect((voters.read(0) == .voidLease) == isOn)
        #expect((voters.clocks[0].setting.voidLeaseUntil == voters.leases[0]) == isOn)
        #expect(voters.read(0) == .none)
    }

    @Test func `a node that has missed a correction knows that it is ahead, until its time has paused for long enough`()
    {
        var voters = Voters([0, 0, 0])
        var others = Voters([-3000, -3000, -3000])
        voters.run(rounds: 3)
        others.run(rounds: 3)
        (voters.clocks[1], voters.clocks[2], voters.errors) = (others.clocks[1], others.clocks[2], [0, -3000, -3000])
        // The round that it has missed.
        voters.elapsed += 200
        for _ in 0..<20 {
            voters.run()
            #expect(voters.clocks.map(\.isAhead) == [true, false, false])
        }
        voters.run(rounds: 15)
        #expect(voters.clocks.allSatisfy { !$0.isAhead })
    }

    @Test(arguments: [100, 1000])
    func `a node is ahead only if its time pauses well after that of the others`(delay: Int64) {
        var clock = ClusterClock()
        var wasAhead = false
        // From 2 s on, the others' own times are 5 s back. This node has confirmed that at 4 s.
        for elapsed in stride(from: Int64(1000), through: 8000, by: 50) {
            let (instant, time) = (Instant(nanoseconds: UInt64(elapsed) * 1_000_000), UInt64(Self.epoch + elapsed))
            let lease = instant.advanced(byMilliseconds: 700)
            _ = clock.read(Now(instant: instant, unixMilliseconds: time), leaseUntil: lease)
            let stamp = ClockStamp(
                clusterMilliseconds: elapsed < 4000 - delay ? time : time - 5000,
                ownMilliseconds: elapsed < 2000 ? time : time - 5000
            )
            for other: UInt64 in [2, 3] {
                let voters = ClusterClock.Voters(count: 3, includesSelf: true)
                _ = clock.hear(stamp, from: NodeID(high: 0, low: other), voters: voters, leaseUntil: lease)
            }
            wasAhead = wasAhead || clock.isAhead
        }
        #expect(clock.now.unixMilliseconds == UInt64(Self.epoch + 4000))
        #expect(wasAhead == (delay == 1000) && clock.isAhead == wasAhead)
    }

    @Test func `a wall clock that was mended to within seconds does not side with the next wrong one`() {
        var voters = Voters([0, 0, 0])
        voters.run(rounds: 3)
        voters.restart(0, error: -Self.year)
        voters.run(rounds: 3)
        voters.errors[0] = -3000
        voters.run(rounds: 3)
        voters.restart(1, error: -3_600_000)
        voters.run(rounds: 40)
        #expect(voters.steps == 0)
        #expect(voters.offsets == [-3000, -3000, -3000])
    }
}
