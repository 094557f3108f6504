import CacheStore
import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

extension TestWorker {
    /// Flushes by prefix. No time passes, unless the flush has to wait.
    @discardableResult
    func flush(_ filter: FlushFilter) -> PrefixFlushResult? {
        var result: PrefixFlushResult?
        plane.flush(filter, &turn) { result = $0 }
        for _ in 0..<2000 where result == nil { pass(plane.nextDeadline <= now.instant ? 0 : 2500) }
        return result
    }
}

@Suite struct PrefixFlushTests {
    private func matches(_ filter: FlushFilter, _ key: String, tenant: UInt32 = 0) -> Bool {
        ((tenant == 0 ? [] : StoredKey.prefix(of: tenant)) + key.utf8).withUnsafeBytes(filter.matches)
    }

    @Test func `a filter matches by prefixes, exceptions, sessions and tenant`() {
        let filter = FlushFilter(prefixes: ["a:", "b"], except: ["a:x"], sparing: SessionPrefixes(["s."]))
        let keys = ["a:", "a:1", "b", "bs.1", "a", "ca:", "a:x", "a:x1", "a:s.1"]
        for tenant: UInt32 in [0, 7] {
            #expect(keys.filter { matches(filter, $0, tenant: tenant) } == ["a:", "a:1", "b", "bs.1"])
        }
        #expect(keys.filter { !matches(FlushFilter(except: ["a:"]), $0) } == ["a:", "a:1", "a:x", "a:x1", "a:s.1"])
        #expect(
            [0, 7, 8].map { matches(FlushFilter(prefixes: ["a"], tenant: 7), "a", tenant: $0) } == [false, true, false]
        )
    }

    @Test func `a rule is read back, and no truncation of it is`() throws {
        let filter = FlushFilter(prefixes: ["a:", "é"], except: ["a:x"], sparing: .standard, tenant: 7)
        var buffer = ByteBuffer()
        FlushRule(filter: filter, version: 5).append(to: &buffer)
        let bytes = buffer.array()
        #expect(bytes.count == 8 + filter.encodedBytes)
        #expect(try ByteReader.read(bytes, FlushRule.init) == FlushRule(filter: filter, version: 5))
        let known = [FlushFilter(prefixes: ["a:"]), filter]
        let reused = try ByteReader.read(bytes) { reader throws(MalformedBytes) in
            try FlushRule(&reader, reusing: known)
        }
        #expect(reused.filter === filter && reused.version == 5)
        for count in 0..<bytes.count {
            #expect(throws: MalformedBytes.self) { try ByteReader.read(Array(bytes.prefix(count)), FlushRule.init) }
        }
    }

    @Test func `a flush reaches all slices in several iterations`() {
        let worker = TestWorker()
        let client = TestClient(worker)
        for number in 0..<50 { _ = client.ask("set a\(number) 0 0 1\r\n1\r\nset b\(number) 0 0 1\r\n1\r\n") }
        let filter = FlushFilter(prefixes: ["a"], except: ["a49"])
        #expect(FlushEstimate(filter, in: worker.shards, now: worker.now)?.total == 49)
        #expect(worker.flush(filter) == .done)
        let found = (0..<50).flatMap { ["a\($0)", "b\($0)"] }.filter { client.ask("mg \($0)\r\n") == "HD\r\n" }
        #expect(found.count == 51 && found.filter { $0.first == "a" } == ["a49"])
        #expect(worker.shards.storeStatistics().flushedReads == 49)
        var isDone = false
        worker.plane.flush(filter, &worker.turn) { _ in isDone = true }
        #expect(!isDone && worker.plane.nextDeadline <= worker.now.instant)
    }

    @Test func `a flush that has waited for a sweep in vain says so`() {
        let worker = TestWorker()
        _ = TestClient(worker).ask("set k 0 0 1\r\n1\r\n")
        for number in 0..<FlushRules.admittedMax {
            let rule = FlushRule(filter: FlushFilter(prefixes: ["\(number)"]), version: 1)
            worker.shards.withEach { $0.flush(by: rule, &worker.turn) }
        }
        #expect(worker.flush(FlushFilter(prefixes: ["k"])) == .awaitsSweep)
        #expect(worker.shards.flushRuleCount() == FlushRules.admittedMax)
    }

    @Test func `only the refills of matching keys are dropped`() {
        let rig = CacheAsideRig(.primary)
        let (first, second) = (rig.client(address: 1), rig.client(address: 2))
        rig.ask(first, "get u:1\r\n")
        rig.ask(second, "get u:2\r\n")
        #expect(rig.node.flush(FlushFilter(prefixes: ["u:1"])) == .done)
        rig.set(first, "old", key: "u:1")
        rig.set(second, "fresh", key: "u:2")
        #expect([rig.value("u:1"), rig.value("u:2")] == [nil, "fresh"])
    }

    @Test func `a gateway may not send a filter`() {
        var frame = RequestFrame(
            id: 1,
            epoch: 0,
            verb: .flush,
            key: .init(start: nil, count: 0),
            value: .init(start: nil, count: 0)
        )
        let isAllowed = GatewayAccess(nil).admit(&frame)
        frame.flags = FlushScope.filterFlag
        let isAllowedByPrefix = GatewayAccess(nil).admit(&frame)
        #expect(isAllowed && !isAllowedByPrefix)
    }

    @Test func `a flush that is forgotten counts for all keys`() {
        var times = FlushTimes()
        func last(_ key: String) -> UInt64 { Array(key.utf8).withUnsafeBytes { times.last(of: $0) } }
        for number in 1...FlushTimes.countMax { times.note(FlushFilter(prefixes: ["\(number):"]), at: UInt64(number)) }
        #expect(["1:", "9:", "x"].map(last) == [1, 9, 0])
        times.note(FlushFilter(prefixes: ["y"]), at: 100)
        #expect(["1:", "9:", "x", "y"].map(last) == [1, 9, 1, 100])
        times.forget(before: 20)
        #expect(["9:", "20:", "x"].map(last) == [19, 20, 19])
    }
}
