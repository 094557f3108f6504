import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import PeerProtocol

/// A script for local reads. It needs `localReads`, a calm cluster of three nodes, and two gateways without other clients.
package enum LocalRace: String, CaseIterable, Sendable {
    /// A held key is written. The write is prompt, unless the gateway is cut off.
    case write, cutOff
    /// Before such a cut, the lease arrives late, the clocks are slewed, or the gateway's monotonic clock stops.
    case lateLease, slewed, frozen
    /// The key is written while the gateway has no lease, or a minute after its last read.
    case idle, oldGrant
    /// The revocation is lost with its link.
    case newLink
    /// The primary is replaced while it still reaches the gateway, or returns after a pause.
    case isolated, fenced
    /// The slice passes on by a drain, a stop, a crash with an immediate start, or a hot restart. Without replicas, the
    /// last leaves it to the next process.
    case drain, stop, reboot, restart
    case flush, delayedFlush, expiry, evicted
    /// States that must not be granted. `asideMiss` needs `aside`.
    case unreplicated, staleItem, asideMiss
    /// The gateway that holds a key sets it, appends to it, does so while its grant is on the way, or sets it twice at once.
    case ownWrite, ownAppend, lateGrant, pipelinedWrites
    /// A node writes the key that the gateway has just set. In `sharedWrite`, the other gateway has held it too.
    case keptWrite, sharedWrite
    /// A node writes a key in use while the gateway's own write of it waits for the other gateway.
    case secondWrite
    /// The gateway deletes a held key of cache-aside. It needs `aside`.
    case asideDelete
    /// The other gateway reads keys for the first time, or one that is written after each read.
    case firstRead, session
    /// That gateway has fetched keys ahead, of which one is read and another is written.
    case fetchedAhead
    /// A delete of another worker of the gateway fails under a lease.
    case keptDelete
    /// One write, or many, wait for a whole lease.
    case slowHolder, longWaits
}

/// Runs one `LocalRace`, on keys whose primary is n2 and whose replica is n3. The gateway is on the machine of n2.
struct LocalRaceScript {
    private static let old = "VA 3\r\nold\r\n"

    private let world: World
    private let gateway: Process
    /// It has a `localAfterMilliseconds` of 50, and `gateway` has 0.
    private let cautious: Process
    private let keys: [String]

    private var key: String { keys[0] }
    /// Its reads renew the lease without a read of `key`.
    private var other: String { keys[1] }

    init?(_ world: World) {
        guard world.options.load.hasLocalReads, world.gatewayMachines.count == 2, world.runningMembers.count == 3,
            world.monitor.replicas <= 1, let gateway = world.gatewayMachines[1].process,
            let cautious = world.gatewayMachines[0].process
        else {
            world.fail(
                .setUp,
                "'localRace' needs localReads=true, three running nodes with at most one replica, and two gateways"
            )
            return nil
        }
        let topology = world.runningMembers[0].control.topology
        keys = (0..<1000).map { "local\($0)" }.filter { key in
            topology.desiredOwners(of: Slice.index(of: KeyHash.hash(Array(key.utf8))))
                .map { topology.peer($0)?.nodeGeneration.node } == (1...topology.ownerCount).map { world.nodes[$0].id }
        }
        (self.world, self.gateway, self.cautious) = (world, gateway, cautious)
    }

    func run(_ race: LocalRace) {
        world.log("race \(race) on \(key)")
        for key in [key, other] { send("ms \(key) 3\r\nold", at: 0).finish() }
        hold(other)
        switch race {
        case .write, .cutOff, .lateLease, .slewed, .frozen, .idle, .oldGrant, .newLink: writeHeldKey(race)
        case .isolated, .fenced, .drain, .stop, .reboot, .restart: moveSlice(race)
        case .flush, .delayedFlush, .expiry, .evicted, .keptDelete: removeItem(race)
        case .unreplicated, .staleItem, .asideMiss, .asideDelete: expectNoGrant(race)
        case .ownWrite: keepOwnWrites()
        case .ownAppend, .lateGrant, .pipelinedWrites, .keptWrite, .sharedWrite: writeAtHolder(race)
        case .firstRead: holdFirstReads()
        case .fetchedAhead: fetchAhead()
        case .session: alternateReadsAndWrites()
        case .secondWrite: writeDuringOwnWrite()
        case .slowHolder, .longWaits: delayWrites(race)
        }
        world.setGatewaysCut(false)
        world.network.feedsResumeAt = 0
    }

    // MARK: - Races

    private func writeHeldKey(_ race: LocalRace) {
        hold(key)
        if race == .slewed {
            world.slewGateways(thousandths: -MachineClock.slewThousandthsMax)
            world.slewClock(1, thousandths: MachineClock.slewThousandthsMax)
        }
        renewLease()
        switch race {
        case .write:
            let began = world.time
            overwrite(at: 0)
            if world.time - began > 25_000_000 {
                world.fail(.quality(.wait), "P6: a write has waited for a lease despite a confirmation")
            }
        case .lateLease:
            world.run(milliseconds: 60)
            let reader = get(other)
            while !gateway.threads[1].dirty.isEmpty { world.run(nanoseconds: 10_000) }
            pauseGateway(milliseconds: 30) {
                world.run(milliseconds: 2)
                world.setGatewaysCut(true)
            }
            overwrite()
            reader.finish()
        case .frozen:
            world.setGatewaysCut(true)
            gateway.node.clock.setFrozen(true, at: world.time)
            pauseGateway(milliseconds: 100) { overwrite() }
        case .idle, .oldGrant:
            for _ in 0..<(race == .idle ? 0 : 13) {
                world.run(milliseconds: 5000)
                get(other).finish()
            }
            world.run(milliseconds: 100)
            overwrite()
            hold(other)
        case .newLink:
            world.setGatewaysCut(true)
            overwrite()
            for link in links(toPrimaryFrom: gateway) { world.close(link, by: gateway, gateway.threads[1]) }
            world.finishTurn(gateway, gateway.threads[1])
            world.setGatewaysCut(false)
            hold(other)
        default:
            world.setGatewaysCut(true)
            overwrite()
        }
        expectGone()
        if race == .slewed { world.slewGateways(thousandths: 0) }
    }

    private func moveSlice(_ race: LocalRace) {
        hold(key)
        renewLease()
        let previous = world.nodes[1].process
        let isCut = race == .stop || race == .reboot || race == .restart
        // The gateway must not learn of the move in another way.
        if isCut { world.setGatewaysCut(true) } else { world.network.feedsResumeAt = world.time + 4_000_000_000 }
        switch race {
        case .isolated: world.partition([1], [0, 2])
        case .fenced: world.pause(1)
        case .drain: world.order(.drain, 1)
        case .stop: world.stop(1)
        case .restart: world.restart(1)
        default:
            world.crash(1)
            world.start(1)
        }
        let (slice, end) = (Slice.index(of: KeyHash.hash(Array(key.utf8))), world.time + 10_000_000_000)
        let next = world.monitor.replicas == 0 ? 1 : 2
        func isServed(by process: Process?) -> Bool {
            guard let process, process !== previous else { return false }
            return process.shards.withShard(process.shards.index(of: slice)) { $0.serves(slice) }
        }
        while !isServed(by: world.nodes[next].process), world.time < end { world.run(nanoseconds: 200_000) }
        overwrite(at: next)
        if race == .fenced {
            world.resume(1)
            world.run(milliseconds: 1000)
        }
        let reader = get(other)
        if !isCut { world.run(milliseconds: 10) }
        expectGone()
        world.heal()
        reader.finish()
    }

    private func removeItem(_ race: LocalRace) {
        if race == .expiry { send("touch \(key) 2", at: 0).finish() }
        // A kept delete spares an item that may be newer.
        if race == .keptDelete { world.run(milliseconds: 1000) }
        if race == .delayedFlush {
            send("flush_all 4", at: 0).finish()
            world.run(milliseconds: 1100)
            _ = isHeld(key)
        } else {
            hold(key)
            renewLease()
        }
        switch race {
        case .flush:
            world.setGatewaysCut(true)
            send("flush_all", at: 1).finish()
        case .evicted:
            let bytes = Array(key.utf8)
            let hash = KeyHash.hash(bytes)
            guard let shards = world.nodes[1].process?.shards else { return }
            shards.withShard(shards.index(of: Slice.index(of: hash))) { shard in
                bytes.withUnsafeBytes { shard.store.remove(hash: hash, key: $0) }
            }
            send("get \(key)", at: 1).finish()
        case .keptDelete:
            world.setGatewaysCut(true)
            failDeleteAtAnotherWorker()
        default:
            world.run(milliseconds: 4000)
            for _ in 0..<3 { get(other).finish() }
        }
        expectGone()
    }

    private func expectNoGrant(_ race: LocalRace) {
        switch race {
        case .unreplicated:
            renewLease()
            world.cut(from: 1, to: 2)
            let (writer, reader) = (send("ms \(key) 3\r\nnew", at: 1), get(key))
            world.run(milliseconds: 10)
            let before = localReads
            let second = get(key)
            if localReads > before { world.fail("WRONG REPLY: a gateway has shown a write that a replica lacks") }
            world.heal()
            for client in [writer, reader, second] { client.finish() }
        case .staleItem:
            send("md \(key) I", at: 0).finish()
            for _ in 0..<5 {
                TextClient(world, at: gateway).send("get \(key)").finish()
                world.run(milliseconds: 10)
            }
            if !get(key).finish().contains("W") { world.fail("WRONG REPLY: the reader of a stale item has not won") }
        case .asideMiss:
            if isHeld(AsideLoad.prefix + "absent") {
                world.fail("WRONG REPLY: a miss of a cache-aside key has no bound")
            }
        default:
            let key = AsideLoad.prefix + "deleted"
            send("get \(key)\r\nms \(key) 3\r\nold", at: 0).finish()
            hold(key)
            sendAtGateway("md \(key)").finish()
            if isHeld(key) { world.fail("WRONG REPLY: a miss of a cache-aside key has no bound") }
        }
    }

    private func keepOwnWrites() {
        hold(key)
        for write in ["ms \(key) 3 F7\r\nnew", "md \(key)", "add \(key) 9 2 4\r\nlast"] {
            renewLease()
            sendAtGateway(write).finish()
            guard revocations == 0, let reply = readLocally("gets \(key)", at: gateway) else {
                return world.fail(.quality(.wait), "NEEDLESS WAIT: a gateway's own write has ended its grant")
            }
            if reply != send("gets \(key)", at: 1).finish() {
                world.fail("WRONG REPLY: a gateway has kept another item than the primary")
            }
        }
        world.run(milliseconds: 3000)
        renewLease()
        if get(key).finish() != "EN\r\n" { world.fail("STALE: a gateway has returned its own expired write") }
    }

    private func writeAtHolder(_ race: LocalRace) {
        if race != .lateGrant { hold(key) }
        if race == .sharedWrite { for key in [other, key] { holdCautiously(key) } }
        // The primary returns a link's first write, whose sender does not know its time yet.
        sendAtGateway("ms \(keys[2]) 3\r\nold").finish()
        renewLease()
        let (set, append) = ("ms \(key) 3\r\nold", "ms \(key) 1 MA\r\n+")
        switch race {
        case .ownAppend: sendAtGateway(append).finish()
        case .lateGrant: for client in [get(key), sendAtGateway(append)] { client.finish() }
        case .pipelinedWrites:
            for client in [sendAtGateway(set), sendAtGateway("ms \(key) 3\r\nnew")] { client.finish() }
        default:
            // The replica's response overtakes whatever the primary sends.
            delayPrimary(towards: gateway)
            sendAtGateway(set).finish()
            overwrite()
        }
        expectGone()
    }

    private func holdFirstReads() {
        holdCautiously(other)
        for key in [key, keys[2]] {
            holdCautiously(other)
            readLocally("mg \(key) v", at: cautious)
            if readLocally("mg \(key) v", at: cautious) == nil {
                world.fail(.quality(.wait), "NEEDLESS WAIT: the second read of \(key) was forwarded")
            }
        }
        world.run(milliseconds: 1000)
        holdCautiously(key)
        overwrite()
        // The key was in use, so it is fetched again despite the recent write.
        world.run(milliseconds: 2)
        readLocally("mg \(key) v", at: cautious)
        if readLocally("mg \(key) v", at: cautious) != "VA 3\r\nnew\r\n" {
            world.fail(.quality(.wait), "NEEDLESS WAIT: a revoked key that was in use was not fetched again")
        }
        // Such a grant outlasts that of a first read.
        world.run(milliseconds: 62_000)
        holdCautiously(other)
        if readLocally("mg \(key) v", at: cautious) == nil {
            world.fail(.quality(.wait), "NEEDLESS WAIT: the grant of a key in use has ended after a minute")
        }
    }

    private func fetchAhead() {
        let ids = keys[2..<14].map { $0.dropFirst("local".count) }
        for id in ids { send("ms local\(id) 3\r\nold", at: 0).finish() }
        /// Returns the key that follows, whose primary is n2.
        func readLeader(_ index: Int) -> String {
            holdCautiously(other)
            readLocally("mg post:\(ids[index]) v", at: cautious)
            world.run(milliseconds: 5)
            return "local\(ids[index])"
        }
        // The first read of each node only gets a lease.
        for number in 0..<20 { readLocally("mg lease\(number) v", at: cautious) }
        for index in 0..<10 {
            let reply = readLocally("mg \(readLeader(index)) v", at: cautious)
            if index >= 8, reply != Self.old {
                world.fail(.quality(.wait), "NEEDLESS WAIT: a key that usually follows was not fetched ahead")
            }
        }
        let (unread, written) = (readLeader(10), readLeader(11))
        send("ms \(written) 3\r\nnew", at: 1).finish()
        if TextClient(world, at: cautious).send("mg \(written) v").finish() == Self.old {
            world.fail("STALE: a gateway has returned the old value of \(written)")
        }
        for (key, expected) in [("local\(ids[9])", "HD h1\r\n"), (unread, "HD h0\r\n")]
        where send("mg \(key) h u", at: 1).finish() != expected {
            world.fail("WRONG REPLY: the primary does not know whether \(key) was read")
        }
    }

    private func writeDuringOwnWrite() {
        hold(key)
        for _ in 0..<3 { holdCautiously(key) }
        // The renewal of the grant shows that the key is in use.
        world.run(milliseconds: 10_000)
        for _ in 0..<2 { holdCautiously(key) }
        hold(key)
        delayPrimary(towards: cautious)
        let writer = sendAtGateway("ms \(key) 3\r\nown")
        world.run(milliseconds: 2)
        overwrite()
        if readLocally("mg \(key) v", at: cautious) == Self.old {
            world.fail("STALE: a gateway has returned the old value of \(key)")
        }
        writer.finish()
    }

    /// Only the first read may be granted, before the node has seen a write.
    private func alternateReadsAndWrites() {
        holdCautiously(other)
        for _ in 0..<10 {
            TextClient(world, at: cautious).send("mg \(key) v\r\nmg \(key) v").finish()
            overwrite()
            world.run(milliseconds: 60)
        }
        if revocations > 1 {
            world.fail(.quality(.wait), "NEEDLESS WAIT: a key that changes between its reads was granted")
        }
    }

    private func delayWrites(_ race: LocalRace) {
        let written = race == .slowHolder ? [key] : Array(keys[2..<32])
        for key in written { hold(key) }
        renewLease()
        pauseGateway(milliseconds: 70) {
            for writer in written.map({ send("ms \($0) 3\r\nnew", at: 1) }) { writer.finish() }
        }
        world.run(milliseconds: race == .slowHolder ? 10 : 2500)
        if isHeld(other) {
            world.fail(.quality(.wait), "NEEDLESS WAIT: a gateway has a lease again after it has delayed writes")
        }
        world.run(milliseconds: race == .slowHolder ? 1000 : 10_000)
        hold(other)
    }

    // MARK: - Steps

    private var localReads: UInt64 { gateway.workers[0].plane.counters.routing.localReads }

    private var revocations: UInt64 {
        var sum: UInt64 = 0
        world.nodes[1].process?.shards.withEach { sum += $0.counters.revocations }
        return sum
    }

    private func links(toPrimaryFrom process: Process) -> [Connection] {
        world.connections.filter { $0.opener === process && $0.openerThread == 1 && $0.target == 1 }
    }

    /// Nothing from the primary arrives there for half a lease.
    private func delayPrimary(towards process: Process) {
        for link in links(toPrimaryFrom: process) { link.atOpener.lastArrival = world.time + 20_000_000 }
    }

    private func sendAtGateway(_ lines: String) -> TextClient { TextClient(world, at: gateway).send(lines) }

    /// Returns the reply if it has come from the gateway's near cache.
    @discardableResult
    private func readLocally(_ line: String, at process: Process) -> String? {
        let before = process.workers[0].plane.counters.routing.localReads
        let reply = TextClient(world, at: process).send(line).finish()
        return process.workers[0].plane.counters.routing.localReads > before ? reply : nil
    }

    /// Returns at the beginning of a lease of the cautious gateway.
    private func holdCautiously(_ key: String) {
        world.run(milliseconds: 60)
        for _ in 0..<300 {
            if readLocally("mg \(key) v", at: cautious) != nil { return }
            world.run(milliseconds: 10)
        }
        world.fail(.setUp, "'localRace' gets no local read of \(key) at the first gateway")
    }

    private func send(_ lines: String, at index: Int) -> TextClient {
        TextClient(world, at: world.nodes[index].process ?? gateway).send(lines)
    }

    private func get(_ key: String) -> TextClient { sendAtGateway("mg \(key) v") }

    private func overwrite(at index: Int = 1) {
        if send("ms \(key) 3\r\nnew", at: index).finish() != "HD\r\n" {
            world.fail(.setUp, "'localRace' cannot write \(key)")
        }
    }

    /// Reads a key every 10 ms, until that is a local read.
    private func isHeld(_ key: String, attempts: Int = 40) -> Bool {
        let before = localReads
        for _ in 0..<attempts {
            get(key).finish()
            if localReads > before { return true }
            world.run(milliseconds: 10)
        }
        return false
    }

    private func hold(_ key: String) {
        if !isHeld(key, attempts: 300) { world.fail(.setUp, "'localRace' gets no local read of \(key)") }
    }

    /// That worker has no links, and shares only the kept deletes. The holder's own delete would end its grant when it is sent.
    private func failDeleteAtAnotherWorker() {
        var configuration = DataPlaneConfiguration()
        configuration.writeMilliseconds = 10
        var plane = DataPlane(
            worker: 1,
            shards: nil,
            keptDeletes: gateway.keptDeletes,
            configuration: configuration,
            topology: gateway.workers[0].plane.topology
        )
        var turn = Turn(world.context(gateway))
        let session = ClientSession(token: -1, itemBytesMax: 1 << 20)
        plane.open(session)
        _ = Array("delete \(key)\r\n".utf8).withUnsafeBytes { plane.receive($0, session: session, &turn) }
        for _ in 0..<30 where session.output.array().isEmpty {
            world.run(milliseconds: 1)
            turn.context = world.context(gateway)
            plane.advance(&turn)
        }
        plane.close(session)
    }

    /// Returns at the beginning of a lease.
    private func renewLease() {
        world.run(milliseconds: 60)
        get(other).finish()
        hold(other)
    }

    /// - Parameter meanwhile: runs at the beginning of the pause.
    private func pauseGateway(milliseconds: UInt64, meanwhile: () -> Void) {
        let end = world.time + milliseconds * 1_000_000
        (gateway.isPaused, gateway.pausedAt) = (true, world.time)
        meanwhile()
        world.run(nanoseconds: end - min(end, world.time))
        world.resume(gateway)
    }

    private func expectGone() {
        let reader = get(key)
        world.setGatewaysCut(false)
        if reader.finish() == Self.old { world.fail("STALE: a gateway has returned the old value of \(key)") }
    }
}
