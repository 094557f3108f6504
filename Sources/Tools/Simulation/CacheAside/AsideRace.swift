import CacheNode
import ClusterControl
import ClusterCore

/// A scripted interleaving of cache-aside requests. It needs a calm cluster of three nodes with a replica.
///
/// The clients use the first gateway if there is one, and otherwise n1. The key's primary is n2.
package enum AsideRace: String, CaseIterable, Sendable {
    /// A refill arrives after a delete: as `set`, as `add`, or after a flush of all keys or by prefix.
    case lateSet, lateAdd, flush, prefixFlush
    /// An updater's `set` follows an old miss of its connection.
    case updateBySet
    /// A pool sends the refill on another connection, on that of a later miss, or on the one that sent the delete.
    case otherConnection, swappedConnections, lentConnection
    /// The refill times out, and its client repeats it on a new connection.
    case retry
    /// The same, but the first attempt waits behind other requests, and is read after the second.
    case overtaken
    /// The refill is answered, but the reply is lost. Another thread may have missed before the client repeats it.
    case lostReply, lostReplyAndMiss
    /// The primary crashes between the delete and the refill, or is paused during the miss.
    case newPrimary, missAtReplica
    /// The clients' node or gateway has a hot restart between the delete and the refill.
    case hotRestart
    /// The refill is sent in time, but its node or gateway is paused until the window has passed.
    case longStall
    /// An update fails in an outage: a delete between a miss and its refill, or a `set` after the refill.
    case failedDelete, failedSet
    /// A delete fails after the refills of other keys have filled the list of kept deletes.
    case failedRefills
    /// Several `noreply` writes wait for a dead primary, and a read of another node's key follows them.
    case quietWrites
    /// Fifty readers miss one key.
    case crowd
    /// A read need not wait: another request follows it, its own connection has the open miss, the refilling client
    /// has closed, or an earlier wait has timed out.
    case nextRequest, ownMiss, closedRefiller, neverRefilled
    /// A reader that has loaded its row waits across a delete, and then takes over the refill.
    case earlyWaiter
    /// An updater's `set` takes a miss of its host: the reader's, or one that is never refilled while another host refills.
    case takenMiss, takenIdleMiss
    /// Values must last: those of a pool whose refills keep overlapping, and those of a client that looks twice.
    case racingPool, doubleCheck
    /// A row is loaded before a delete and its key is missed after it. Then it is touched, or the primary has crashed.
    case earlyLoad, earlyLoadTouched, earlyLoadAtNewPrimary
    /// Such a row is stored at the end of a hot restart of its primary, which keeps its slices if there are no replicas.
    case earlyLoadInRestart
    /// A pool lends the reader's connection to an updater that sets the key.
    case lentForSet
    /// Many keys are read twice and never set. Reads of their prefix do not wait after this race.
    case absentRows

    /// Without one, nothing is promised in it.
    var needsHoldOff: Bool {
        [.earlyLoad, .earlyLoadTouched, .earlyLoadAtNewPrimary, .earlyLoadInRestart, .lentForSet].contains(self)
    }
}

/// Runs one `AsideRace` on a new key. Each of its requests lets time pass until the reply.
struct AsideRaceScript {
    /// A read that takes longer has waited for a refill.
    private static let promptMilliseconds: UInt64 = 40
    /// A kept delete takes more than 200 bytes. The list still has room for all deletes of the other clients.
    private static let failedRefillCount = 600

    private let applications: Applications
    private let world: World
    private let key: Int
    private let name: String
    private let machine: SimulatedNode
    /// Two connections of one host.
    private let first: ApplicationConnection
    private let second: ApplicationConnection
    /// A connection of another host, at n3.
    private let other: ApplicationConnection
    private let overlap: RowHistory.Overlap

    /// Nil if n2 is the primary of hardly any key.
    init?(_ applications: Applications) {
        let world = applications.world
        guard world.nodes.count >= 3, let topology = world.nodes[1].process?.control.topology else { return nil }
        func isAtPrimary(_ key: Int) -> Bool {
            topology.primaries[Slice.index(of: KeyHash.hash(Array(RowHistory.name(key).utf8)))] == topology.own
        }
        guard let key = (0..<200).map({ _ in applications.newKey() }).first(where: isAtPrimary) else { return nil }
        (self.applications, self.world, self.key, name) = (applications, world, key, RowHistory.name(key))
        machine = world.gatewayMachines.first ?? world.nodes[0]
        let address = applications.newSeed()
        first = ApplicationConnection(world, to: machine, address: address)
        second = ApplicationConnection(world, to: machine, address: address)
        other = ApplicationConnection(world, to: world.nodes[2], address: applications.newSeed())
        overlap = RowHistory.Overlap(began: world.time)
    }

    func run(_ race: AsideRace) {
        world.log("race \(race) on \(name)")
        switch race {
        case .lateSet: refillLate { update(on: other) }
        case .lateAdd: refillLate(by: "add") { update(on: other) }
        case .flush: refillLate { flush() }
        case .prefixFlush:
            refillLate {
                var hasEnded = false
                PrefixFlush(AsideLoad.prefix).begin(in: world) { _ in hasEnded = true }
                wait { hasEnded }
            }
        case .updateBySet: updateBySet()
        case .otherConnection: refillLate(on: second, isDedicated: false) { update(on: other) }
        case .swappedConnections:
            refillLate(on: second, isDedicated: false) {
                update(on: other)
                read(on: second)
            }
        case .lentConnection: refillLate(isDedicated: false) { update(on: first) }
        case .retry: retry()
        case .overtaken: overtake()
        case .quietWrites: readBehindQuietWrites()
        case .lostReply: loseReply {}
        case .lostReplyAndMiss: loseReply { read(on: second) }
        case .newPrimary:
            refillLate {
                update(on: other)
                world.crash(1)
                world.run(milliseconds: 1500)
            }
            world.start(1)
            world.settle(within: 60_000)
        case .missAtReplica:
            world.pause(1)
            refillLate {
                world.resume(1)
                update(on: other)
            }
            world.settle(within: 60_000)
        case .hotRestart:
            refillLate {
                update(on: other)
                world.restartCoordinator(machine)
            }
            world.settle(within: 60_000)
        case .longStall: stall()
        case .failedDelete, .failedSet: failUpdate(race)
        case .failedRefills:
            let usualBytes = world.keptDeleteBytesMax
            restartCoordinator(keptDeleteBytesMax: Self.failedRefillCount * 200)
            failUpdate(race)
            restartCoordinator(keptDeleteBytesMax: usualBytes)
        case .crowd:
            var isDone = false
            applications.startCrowd(of: 50) { isDone = true }
            wait { isDone }
        case .nextRequest: endWait { second.send("version\r\n", expecting: .line) { _ in } }
        case .closedRefiller: endWait { first.close() }
        case .ownMiss:
            read(on: first)
            expectPrompt { read(on: first) }
        case .neverRefilled:
            read(on: first)
            read(on: other)
            other.close()
            // Otherwise the first of these would take over the refill, and the second would wait for it.
            expectPrompt { read(on: second) }
            expectPrompt { read(on: other) }
        case .earlyWaiter: waitAcrossUpdate()
        case .takenMiss: refillLate { updateBySet(on: second) }
        case .takenIdleMiss:
            read(on: other)
            let value = query(isDedicated: false)
            miss(on: first)
            updateBySet(on: second)
            store(value, on: other)
            readAfterExpiry()
        case .racingPool:
            expectLastingValue(rounds: 2) {
                for _ in 0..<2 { miss(on: first) }
                for _ in 0..<2 { store(query(), on: second) }
            }
        case .doubleCheck:
            expectLastingValue(rounds: 3) {
                update(on: other)
                for _ in 0..<2 { read(on: first) }
                store(query(), on: first)
            }
        case .earlyLoad, .earlyLoadTouched, .earlyLoadAtNewPrimary:
            loadEarly(touches: race == .earlyLoadTouched, failsOver: race == .earlyLoadAtNewPrimary)
        case .earlyLoadInRestart: loadEarlyAndRestart()
        case .lentForSet:
            read(on: first)
            let value = query(isGuarded: false)
            updateBySet(on: first)
            store(value, on: second)
            readAfterExpiry()
        case .absentRows: readAbsentRows()
        }
        for connection in [first, second, other] { connection.close() }
    }

    // MARK: - Races

    /// A miss on `first`, then `body`, then the refill. Another client then reads for longer than a pool's value may last.
    private func refillLate(
        by verb: String = "set",
        on connection: ApplicationConnection? = nil,
        isDedicated: Bool = true,
        after body: () -> Void
    ) {
        read(on: first)
        let value = query(isDedicated: isDedicated)
        body()
        store(value, by: verb, on: connection ?? first)
        read(on: other)
        if !isDedicated { readAfterExpiry() }
    }

    private func readAfterExpiry() {
        world.run(milliseconds: applications.load.holdOffMilliseconds + 1500)
        read(on: other)
    }

    private func waitAcrossUpdate() {
        let values = (first: query(), second: query(isDedicated: false))
        endWait {
            update(on: other)
            store(values.first, on: first)
        }
        store(values.second, on: second)
        readAfterExpiry()
    }

    private func loadEarly(touches: Bool, failsOver: Bool) {
        let value = query(isGuarded: false)
        update(on: other)
        if failsOver {
            world.crash(1)
            world.run(milliseconds: 1500)
        }
        read(on: first)
        store(value, on: first)
        if touches { _ = ask("touch \(name) 0\r\n", .line, on: other) }
        readAfterExpiry()
        guard failsOver else { return }
        world.start(1)
        world.settle(within: 60_000)
    }

    private func loadEarlyAndRestart() {
        let value = query(isGuarded: false)
        update(on: other)
        world.restartCoordinator(world.nodes[1])
        store(value, on: first)
        readAfterExpiry()
        world.settle(within: 60_000)
    }

    private func expectLastingValue(rounds: Int, refill: () -> Void) {
        // The doubt after a start shortens refills too.
        world.run(milliseconds: applications.load.windowMilliseconds)
        for _ in 0..<rounds {
            refill()
            world.run(milliseconds: 1100)
        }
        if case .values(let values) = ask("get \(name)\r\n", .values, on: other), values.isEmpty {
            world.fail(.quality(.stampede), "STAMPEDE: \(name) has expired after each of \(rounds) refills")
        }
    }

    private func readAbsentRows() {
        // More than the waits that a prefix can have earned.
        for round in 0...40 {
            let request = "get \(RowHistory.name(applications.newKey()))\r\n"
            _ = ask(request, .values, on: first)
            let readAgain = { _ = ask(request, .values, on: second) }
            if round < 40 { readAgain() } else { expectPrompt(readAgain) }
        }
    }

    private func updateBySet() {
        read(on: first)
        update(on: other)
        read(on: other)
        store(query(), on: other)
        updateBySet(on: first)
        world.run(milliseconds: 1)
        read(on: other)
    }

    private func retry() {
        read(on: first)
        let value = query()
        update(on: other)
        world.pause(1)
        first.send(request("set", value), expecting: .line) { _ in }
        world.run(milliseconds: Load.timeoutMillisecondsRange.lowerBound)
        first.close()
        world.resume(1)
        world.run(milliseconds: 20)
        store(value, on: second)
        read(on: other)
        world.settle(within: 60_000)
    }

    private func readBehindQuietWrites() {
        let topology = world.nodes[0].process?.control.topology
        let healthy = (0..<200).map { "healthy\($0)" }.first {
            topology?.primaries[Slice.index(of: world.hash(of: $0))] == topology?.own
        }
        world.pause(1)
        for _ in 0..<3 { first.sendQuietly("touch \(name) 0 noreply\r\n") }
        let began = world.time
        _ = ask("get \(healthy ?? name)\r\n", .values, on: first)
        let milliseconds = (world.time - began) / 1_000_000
        if milliseconds > 50 {
            world.fail(.quality(.wait), "NEEDLESS WAIT: a read took \(milliseconds) ms behind noreply")
        }
        world.resume(1)
        world.run(milliseconds: 100)
        world.settle(within: 60_000)
    }

    private func loseReply(then body: () -> Void) {
        read(on: first)
        let value = query(isDedicated: false)
        update(on: other)
        store(value, on: first)
        body()
        store(value, on: second)
        readAfterExpiry()
    }

    private func overtake() {
        read(on: first)
        let value = query(isDedicated: false)
        update(on: other)
        // An abandoned write is dropped anyway if it may have been sent before the delete.
        world.run(milliseconds: 200)
        world.pause(1)
        // A connection's writes of one slice go to the primary one at a time. A reply would reset the connection.
        for _ in 0..<8 { first.sendQuietly("touch \(name) 0 noreply\r\n") }
        first.send(request("add", value), expecting: .line) { _ in }
        world.run(milliseconds: Load.timeoutMillisecondsRange.lowerBound)
        first.close()
        world.resume(1)
        store(value, by: "add", on: second)
        world.run(milliseconds: 100)
        read(on: other)
        readAfterExpiry()
        world.settle(within: 60_000)
    }

    private func stall() {
        read(on: first)
        let (value, milliseconds) = (query(), applications.load.windowMilliseconds + 500)
        update(on: other)
        var isAnswered = false
        first.send(request("set", value), expecting: .line) { _ in isAnswered = true }
        // With the time of its reply, it would be excused as late.
        applications.rows.noteStored(value, by: world.time)
        if world.gatewayMachines.isEmpty {
            world.pause(machine.index)
            world.run(milliseconds: milliseconds)
            world.resume(machine.index)
        } else {
            world.pauseGateways(milliseconds: milliseconds)
        }
        wait { isAnswered }
        read(on: other)
        world.settle(within: 60_000)
    }

    /// The reader is on the side with the quorum, and the updater's coordinator is cut off.
    private func restartCoordinator(keptDeleteBytesMax: Int) {
        world.keptDeleteBytesMax = keptDeleteBytesMax
        world.restartCoordinator(machine)
        world.run(milliseconds: 1000)
        world.settle(within: 60_000)
    }

    private func failUpdate(_ race: AsideRace) {
        let (bySet, isRefilledFirst) = (race == .failedSet, race != .failedDelete)
        world.partition([0], [1, 2])
        world.run(milliseconds: OutageRaceScript.outageMilliseconds)
        read(on: other)
        let value = query()
        if isRefilledFirst {
            store(value, on: other)
            world.run(milliseconds: 1000)
        }
        for number in 0..<Self.failedRefillCount where race == .failedRefills {
            first.send("set \(name):\(number) 0 0 1\r\n1\r\n", expecting: .line) { _ in }
        }
        let ticket = applications.rows.commit(key, at: world.time)
        var (answer, isDone): (Answer?, Bool) = (nil, false)
        first.send(bySet ? request("set", query()) : "delete \(name)\r\n", expecting: .line) {
            (answer, isDone) = ($0, true)
        }
        wait { isDone }
        guard case .error = answer else { return world.fail(.setUp, "an update has not failed in an outage") }
        if !isRefilledFirst {
            // The kept delete spares this newer refill, which the first reader's must not replace.
            let later = ApplicationConnection(world, to: world.nodes[1], address: applications.newSeed())
            read(on: later)
            store(query(), on: later)
            later.close()
        }
        world.heal()
        world.run(milliseconds: 2000)
        // The kept delete has been carried out by now.
        applications.rows.acknowledge(ticket, at: world.time)
        if isRefilledFirst { world.run(milliseconds: 1) } else { store(value, on: other) }
        read(on: other)
        world.settle(within: 60_000)
    }

    /// `second` waits for the refill of `first`, and `body` must end that wait.
    private func endWait(by body: () -> Void) {
        read(on: first)
        var isAnswered = false
        second.send("get \(name)\r\n", expecting: .values) { _ in isAnswered = true }
        world.run(milliseconds: Self.promptMilliseconds)
        if isAnswered { world.fail(.setUp, "a read of \(name) has not waited for its refill") }
        body()
        expectPrompt { wait { isAnswered } }
    }

    private func expectPrompt(_ body: () -> Void) {
        let began = world.time
        body()
        let milliseconds = (world.time - began) / 1_000_000
        guard milliseconds > Self.promptMilliseconds else { return }
        world.fail(.quality(.wait), "NEEDLESS WAIT: a read of \(name) waited for \(milliseconds) ms")
    }

    // MARK: - Requests

    private func read(on connection: ApplicationConnection) {
        let sentAt = world.time
        guard case .values(let values) = ask("get \(name)\r\n", .values, on: connection) else { return }
        applications.judge(key, values.first?.text, sentAt: sentAt)
    }

    /// A read without the value, which never waits.
    private func miss(on connection: ApplicationConnection) { _ = ask("mg \(name)\r\n", .meta, on: connection) }

    /// Returns the value to store.
    private func query(isDedicated: Bool = true, isGuarded: Bool = true) -> Int {
        overlap.count += 1
        let version = applications.rows.query(key)
        return applications.rows.begin(
            RowHistory.Refill(
                key: key,
                version: version,
                missedAt: world.time,
                overlap: overlap,
                isDedicated: isDedicated,
                isGuarded: isGuarded
            )
        )
    }

    private func request(_ verb: String, _ value: Int) -> String {
        "\(verb) \(name) 0 0 \(String(value).utf8.count)\r\n\(value)\r\n"
    }

    private func store(_ value: Int, by verb: String = "set", on connection: ApplicationConnection) {
        let line = ask(request(verb, value), .line, on: connection)?.line
        if verb == "set", line != "STORED" { world.fail("a refill of \(name) was answered \(line ?? "by a close")") }
        applications.rows.noteStored(value, by: world.time)
    }

    private func update(on connection: ApplicationConnection) {
        let ticket = applications.rows.commit(key, at: world.time)
        guard case .line = ask("delete \(name)\r\n", .line, on: connection) else { return }
        applications.rows.acknowledge(ticket, at: world.time)
    }

    private func updateBySet(on connection: ApplicationConnection) {
        let ticket = applications.rows.commit(key, at: world.time)
        store(query(), on: connection)
        applications.rows.acknowledge(ticket, at: world.time)
    }

    private func flush() {
        let (ticket, write) = (applications.rows.commit(nil, at: world.time), world.history.beginFlush(at: world.time))
        let isDone = ask("flush_all\r\n", .line, on: other)?.line == "OK"
        world.history.endFlush(write, isDone: isDone, at: world.time)
        if isDone { applications.rows.acknowledge(ticket, at: world.time) }
    }

    /// Fails on an error or a close.
    private func ask(_ text: String, _ form: Answer.Form, on connection: ApplicationConnection) -> Answer? {
        var (answer, isDone): (Answer?, Bool) = (nil, false)
        connection.send(text, expecting: form) { (answer, isDone) = ($0, true) }
        wait { isDone }
        let outcome = "\(text.prefix { !$0.isNewline }): \(answer.map { "\($0)" } ?? "no reply")"
        switch answer {
        case nil, .error: world.fail(.setUp, "a race cannot go on after \(outcome)")
        default: world.log(outcome)
        }
        return answer
    }

    /// Every request ends, at the latest by its connection's timeout.
    private func wait(until condition: () -> Bool) {
        while !condition() { world.run(milliseconds: 1) }
    }
}
