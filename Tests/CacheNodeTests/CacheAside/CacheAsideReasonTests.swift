import CacheStore
import ClusterCore
import Testing

@testable import CacheNode

/// What `henge key` learns of writes that did not leave what their clients asked for.
@Suite struct CacheAsideReasonTests {
    private func reason(of key: String, _ rig: CacheAsideRig) -> RemovalReason? {
        let (bytes, now) = (Array(key.utf8), rig.node.now)
        let hash = KeyHash.hash(bytes)
        let removal = rig.node.shards.withShard(rig.node.shards.index(of: Slice.index(of: hash))) { shard in
            bytes.withUnsafeBytes { shard.lastRemoval(hash: hash, key: $0, now: now) }
        }
        return removal?.reason
    }

    @Test(arguments: CacheAsideRoute.allCases, ["set", "add"])
    func `a dropped refill is named`(route: CacheAsideRoute, verb: String) {
        let rig = CacheAsideRig(route)
        let (reader, updater) = (rig.client(), rig.client(address: 2))
        rig.ask(reader, "get u:1\r\n")
        rig.ask(updater, "delete u:1\r\n")
        rig.set(reader, "old", verb: verb)
        #expect(reason(of: "u:1", rig) == .dropped)
    }

    @Test(arguments: CacheAsideRoute.allCases)
    func `a TTL that the hold-off has cut is named once it is over, and so is one of 60 days`(route: CacheAsideRoute) {
        let rig = CacheAsideRig(route, CacheAsideSettings(prefixes: ["u:"], holdOffMilliseconds: 2000))
        let client = rig.client()
        rig.ask(client, "delete u:1\r\n")
        rig.ask(client, "set u:1 0 3600 1\r\nx\r\n")
        rig.ask(client, "set other 0 5184000 1\r\nx\r\n")
        #expect(reason(of: "u:1", rig) == nil)
        rig.pass(4000)
        #expect(reason(of: "u:1", rig) == .shortened)
        #expect(reason(of: "other", rig) == .pastExpiry)
    }
}
