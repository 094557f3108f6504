import ClusterControl
import ClusterCore

/// Runs the `OutageRace`s about what becomes of the items after an outage. `World.checkOutageFlush` and `History` judge
/// flushes and misses; this script adds that a flush must happen, and before any read.
struct OutageEndScript {
    private let world: World
    private let race: OutageRace
    private let keys: [Int]
    private let machine: SimulatedNode

    /// Nil for the other races.
    init?(_ world: World, _ race: OutageRace) {
        guard [.lostMemory, .oneReturns, .blip, .noLostMemory].contains(race) else { return nil }
        let first = world.options.load.registerKeys
        (self.world, self.race, keys) = (world, race, Array(first..<(first + 80)))
        machine = world.gatewayMachines.first ?? world.nodes[0]
    }

    func run() {
        let client = ScriptedClient(world, at: 0)
        for key in keys where client.set(key).wait()?.line != "STORED" { world.fail(.setUp, "r\(key) was not stored") }
        let isFlushed: Bool
        if race == .noLostMemory {
            interruptAll()
            isFlushed = world.options.load.afterOutage == .flush
        } else {
            isFlushed = race != .blip && world.options.load.afterOutage != .keep
            crashTwo(expectsFlush: isFlushed)
        }
        world.settle(within: 60_000)
        world.run(milliseconds: 1000)
        let reply = ScriptedClient(world, at: 2).get(keys).wait()
        if isFlushed { expectOnlySessions(in: reply) }
    }

    private func interruptAll() {
        for index in 0..<3 { world.pause(index) }
        world.run(milliseconds: OutageRaceScript.outageMilliseconds)
        for index in 0..<3 { world.resume(index) }
        world.settle(within: 60_000)
        world.partition([0], [1, 2])
        world.partition([1], [2])
        world.run(milliseconds: OutageRaceScript.outageMilliseconds)
        world.heal()
    }

    private func crashTwo(expectsFlush: Bool) {
        for index in [1, 2] { world.crash(index) }
        world.run(milliseconds: race == .blip ? 1500 : OutageRaceScript.outageMilliseconds)
        let flushes = world.outageFlushes.count
        world.start(1)
        if race != .oneReturns { world.start(2) }
        guard expectsFlush else { return world.start(2) }
        if race == .oneReturns {
            _ = world.run(atMostMilliseconds: 5000) { world.outageFlushes.count > flushes }
            world.crash(1)
            world.run(milliseconds: 500)
            world.start(1)
        }
        readWhileServiceReturns()
        world.start(2)
    }

    private func readWhileServiceReturns() {
        world.keepReading(
            keys,
            at: machine,
            clients: min(8, keys.count),
            milliseconds: 4000,
            pause: 5,
            check: expectOnlySessions
        )
    }

    private func expectOnlySessions(in reply: Answer?) {
        guard case .values(let values) = reply, let old = values.first(where: { !world.sessions.matches($0.key) })
        else {
            return
        }
        world.fail("STALE: \(old.key) has its value from before an outage that calls for a flush")
    }
}
