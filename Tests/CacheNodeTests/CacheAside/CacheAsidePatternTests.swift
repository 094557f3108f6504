import ClusterCore
import PeerProtocol
import TestSupport
import Testing

@testable import CacheNode

private let (get, delete, end) = ("get u:1\r\n", "delete u:1\r\n", "END\r\n")

private func makeRig(_ route: CacheAsideRoute, holdOff: UInt64 = 0, isRestarted: Bool = false) -> CacheAsideRig {
    let settings = CacheAsideSettings(prefixes: ["u:", "v:"], holdOffMilliseconds: holdOff, exceptions: ["u:lock"])
    return CacheAsideRig(route, settings, isRestarted: isRestarted)
}

@Suite struct HoldOffTests {
    @Test(.slow, arguments: CacheAsideRoute.allCases, ["touch u:1 0\r\n", "gat 300 u:1\r\n", "mg u:1 T0\r\n"])
    func `a value from a hold-off expires with it despite a touch`(route: CacheAsideRoute, touch: String) {
        let rig = makeRig(route, holdOff: 2000)
        let client = rig.client()
        rig.ask(client, delete + get)
        rig.set(client, "old")
        rig.pass(1900)
        #expect(rig.value() == "old")
        for _ in 0..<11 {
            rig.ask(client, touch)
            rig.pass(100)
        }
        #expect(rig.value() == nil)
        rig.ask(client, get)
        rig.set(client, "new")
        rig.pass(60_000)
        #expect(rig.value() == "new")
        #expect(rig.counts.heldSets == 1)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a set shortens the next one but not itself`(route: CacheAsideRoute) {
        let rig = makeRig(route, holdOff: 2000)
        let client = rig.client()
        rig.set(client, "1")
        rig.ask(client, "touch u:1 300\r\n")
        rig.pass(5000)
        #expect(rig.value() == "1")
        for value in ["3", "2"] { rig.set(client, value) }
        rig.pass(2000)
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a pool's refill lasts if no set races it`(route: CacheAsideRoute) {
        let rig = makeRig(route, holdOff: 2000)
        rig.ask(rig.client(), get)
        rig.set(rig.client(), "v")
        rig.pass(5000)
        #expect(rig.value() == "v")
    }

    @Test func `a primary whose time is ahead stores nothing in a hold-off`() {
        let rig = makeRig(.primary, holdOff: 2000)
        rig.node.shards.withEach { $0.features.setClockAhead(true) }
        rig.ask(rig.client(), delete)
        rig.set(rig.client(), "old")
        #expect(rig.value() == nil)
    }
}

@Suite struct CacheAsidePatternTests {
    @Test(arguments: CacheAsideRoute.allCases)
    func `an excepted key is neither dropped nor shortened`(route: CacheAsideRoute) {
        let rig = makeRig(route, holdOff: 2000)
        let client = rig.client()
        rig.ask(client, "get u:lock1\r\ndelete u:lock1\r\n")
        rig.set(client, "v", key: "u:lock1")
        rig.pass(5000)
        #expect(rig.value("u:lock1") == "v")
    }

    @Test(arguments: CacheAsideRoute.allCases, ["set", "add"])
    func `a refill is stopped although an update has taken its miss`(route: CacheAsideRoute, verb: String) {
        let rig = makeRig(route)
        let (reader, updater) = (rig.client(), rig.client())
        rig.ask(reader, get)
        if verb == "add" { rig.ask(updater, delete) }
        rig.set(updater, "new")
        rig.set(reader, "old", verb: verb)
        #expect(rig.value() == nil)
        rig.set(reader, "later")
        #expect(rig.value() == "later")
    }

    @Test(arguments: [false, true])
    func `double misses are harmless only on a connection that has no single ones`(hasSingleMiss: Bool) {
        let rig = makeRig(.primary)
        let client = rig.client()
        for misses in [hasSingleMiss ? 1 : 2, 2, 2, 2] {
            rig.ask(client, delete + String(repeating: get, count: misses))
            rig.set(client, "v")
        }
        rig.pass(1000)
        #expect(rig.value() == (hasSingleMiss ? nil : "v"))
    }

    @Test(arguments: ["set", "add"])
    func `a stale value does not last if threads on one connection look like a double check`(verb: String) {
        let rig = makeRig(.primary)
        let shared = rig.client()
        for value in ["1", "2", "old"] {
            rig.ask(shared, delete + get + get)
            rig.set(shared, value, verb: verb)
        }
        rig.set(shared, "new", verb: verb)
        rig.pass(1000)
        #expect(rig.value() == nil)
    }

    /// The threads that miss after the delete wait for the lock, then hit, and so never replace the value.
    @Test(arguments: [false, true])
    func `a stale value does not last if threads on one connection lock the key`(isInterrupted: Bool) {
        let rig = makeRig(.primary)
        let shared = rig.client()
        for _ in 0..<3 {
            rig.ask(shared, delete + get + get)
            rig.set(shared, "v")
        }
        rig.ask(shared, delete + get + get)
        if isInterrupted { rig.ask(shared, "get u:other\r\n") }
        rig.ask(shared, delete + get + get)
        rig.set(shared, "old")
        rig.pass(1000)
        #expect(rig.value() == nil)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `reads of a prefix stop waiting after timeouts, until a wait would have paid`(route: CacheAsideRoute) {
        let rig = makeRig(route)
        let (first, second) = (rig.client(), rig.client())
        func waits(_ key: String) -> Bool {
            rig.ask(first, "get \(key)\r\n")
            guard rig.ask(second, "get \(key)\r\n").isEmpty else { return false }
            rig.pass(250)
            return second.take() == end
        }
        let waitCount = (1...20).count { waits("u:\($0)") }
        #expect(waitCount == WaitBudget.initialCredits)
        #expect(rig.misses.statistics(now: rig.front.now.instant).skippedWaits == 12)
        rig.set(second, "v", key: "u:20")
        #expect(["u:21", "u:22", "v:1"].map(waits) == [true, false, true])
        rig.pass(60_000)
        #expect(["u:23", "u:24"].map(waits) == [true, false])
    }

    @Test(arguments: CacheAsideRoute.allCases, [false, true])
    func `one quiet binary get and a no-op wait, and a binary multi-get does not`(route: CacheAsideRoute, isSplit: Bool)
    {
        func packet(_ opcode: UInt8, _ key: String = "") -> [UInt8] {
            var header = [UInt8](repeating: 0, count: 24)
            (header[0], header[1], header[3], header[11]) = (0x80, opcode, UInt8(key.count), UInt8(key.count))
            return header + Array(key.utf8)
        }
        let rig = makeRig(route)
        let (first, single, multiple) = (rig.client(), rig.client(), rig.client())
        let (read, noop) = (packet(0x0d, "u:1"), packet(0x0a))
        rig.ask(first, get)
        multiple.send(packet(0x0d, "u:2") + read + noop)
        for bytes in isSplit ? [read, noop] : [read + noop] {
            single.send(bytes)
            rig.settle()
        }
        #expect(single.take().isEmpty)
        #expect(!multiple.take().isEmpty)
        rig.set(first, "row")
        #expect(single.take().contains("u:1row"))
    }

    @Test func `the misses of closed connections share entries, but not across a delete`() {
        let rig = makeRig(.primary)
        for index in 0...200 {
            let client = rig.client()
            rig.ask(client, index == 0 ? get + delete : get)
            rig.close(client)
        }
        #expect(rig.misses.statistics(now: rig.front.now.instant).count == 3)
        rig.set(rig.client(), "old")
        rig.pass(1000)
        #expect(rig.value() == nil)
    }

    @Test func `a full table drops only the misses of the tenant that fills it`() {
        var table = MissTable(capacity: 64)
        table.advance(to: 1, windowMilliseconds: nil)
        for group in 1...UInt64(1000) {
            table.open(group, connection: 1, tenant: group % 100 == 1 ? 7 : 8, bound: group, slack: 0)
        }
        let (doubts, bound) = (
            [table.isInDoubt(1, tenant: 7), table.isInDoubt(2, tenant: 8)], table.match(1, connection: 1)?.bound
        )
        #expect(doubts == [false, true])
        #expect(bound == 1)
    }

    @Test func `a tenant's flush invalidates only its own keys`() {
        var table = Invalidations(slices: 1, bytesMax: 128)
        let missed = table.stamp(now: 1)
        table.noteFlush(0, tenant: 7, now: 2)
        let own = table.isInvalidated(1, 0, tenant: 7, after: missed)
        let other = table.isInvalidated(1, 0, tenant: 8, after: missed)
        #expect(own == .yes && other == .no)
    }

    @Test(arguments: [false, true])
    func `after a hot restart only the keys of open misses are in doubt`(wasInDoubt: Bool) throws {
        let (old, rig) = (makeRig(.primary, isRestarted: wasInDoubt), makeRig(.primary, isRestarted: true))
        old.ask(old.client(), get)
        var buffer = ByteBuffer()
        old.misses.summary.append(to: &buffer)
        rig.misses.inherit(
            try ByteReader.read(buffer.array()) { reader throws(MalformedBytes) in try MissSummary(&reader) }
        )
        let client = rig.client(address: 5)
        for key in ["u:1", "u:2"] {
            rig.ask(client, "delete \(key)\r\n")
            rig.set(client, "v", key: key)
        }
        #expect(rig.value() == nil)
        #expect(rig.value("u:2") == (wasInDoubt ? nil : "v"))
    }

    @Test(arguments: [false, true])
    func `after a start a primary whose time is ahead drops the refills that it would shorten`(isDeleted: Bool) {
        let rig = makeRig(.primary, isRestarted: true)
        let client = rig.client()
        // The primary does not know the past of a slice that was written before the prefixes changed.
        rig.node.adopt(CacheAsideSettings())
        rig.ask(client, delete)
        rig.node.adopt(CacheAsideSettings(prefixes: ["u:"]))
        rig.node.shards.withEach { $0.features.setClockAhead(true) }
        rig.ask(client, isDeleted ? delete + get : get)
        rig.set(client, "v")
        #expect(rig.value() == nil)
    }
}
