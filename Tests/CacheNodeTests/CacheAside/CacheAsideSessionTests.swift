import ClusterCore
import Testing

@testable import CacheNode

@Suite struct CacheAsideSessionTests {
    private let session = ":1:django.contrib.sessions.cachek3j2"

    private func rig(_ route: CacheAsideRoute, _ prefixes: [String]) -> CacheAsideRig {
        let settings = CacheAsideSettings(prefixes: prefixes)
        let rig = CacheAsideRig(route, settings)
        rig.node.adopt(settings, sessions: .standard)
        if route == .gateway { rig.front.adopt(settings, sessions: .standard) }
        return rig
    }

    /// Whether a write is dropped that follows a miss and a delete.
    private func isCovered(_ key: String, _ rig: CacheAsideRig) -> Bool {
        let reader = rig.client()
        rig.ask(reader, "get \(key)\r\n")
        rig.ask(rig.client(address: 2), "delete \(key)\r\n")
        rig.set(reader, "cart", key: key)
        return rig.value(key) == nil
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a session is covered only by a prefix that names it`(route: CacheAsideRoute) {
        #expect(!isCovered(session, rig(route, ["*"])))
        #expect(!isCovered(session, rig(route, [":1:"])))
        #expect(isCovered(session, rig(route, ["*", ":1:django.contrib.sessions.cache"])))
        #expect(isCovered(":1:django.contrib.sessions.cached_dbk3j2", rig(route, ["*"])))
        #expect(isCovered(":1:product:7", rig(route, ["*"])))
    }

    @Test func `a primary stores a session that a gateway with other settings takes for a refill`() {
        let rig = rig(.gateway, ["*"])
        rig.front.adopt(CacheAsideSettings(prefixes: ["*"]))
        #expect(!isCovered(session, rig))
    }

    @Test func `a miss or a write marks the exceptions that it matches`() {
        let settings = CacheAsideSettings(prefixes: ["*"], exceptions: ["a:", "a:b:", "lock:", "unused:"])
        let rig = CacheAsideRig(.primary, settings)
        #expect(rig.node.shards.matchedExceptions() == [])
        rig.ask(rig.client(), "get a:b:1\r\n")
        rig.set(rig.client(), "1", key: "lock:import", verb: "add")
        #expect(rig.node.shards.matchedExceptions() == ["a:", "a:b:", "lock:"])
        rig.node.adopt(CacheAsideSettings(prefixes: ["*"], exceptions: ["lock:", "new:"]))
        #expect(rig.node.shards.matchedExceptions() == ["lock:"])
    }
}
