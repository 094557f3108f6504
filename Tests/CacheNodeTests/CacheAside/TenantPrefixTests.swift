import ClusterCore
import Testing

@testable import CacheNode

extension CacheAsideSettings {
    /// These settings where the application `shop` protects those prefixes.
    func withShop(_ prefixes: [String], own: CacheAsideSettings = CacheAsideSettings()) -> CacheAsideSettings {
        var (record, options) = (ApplicationRecord(takingOver: "shop"), ApplicationRecord.Options())
        options.cacheAside = prefixes
        record.set(options, unixMilliseconds: 5)
        return adding(ApplicationList([record]).cacheAside, own: own)
    }
}

@Suite struct TenantPrefixTests {
    private func name(of key: String, in tenant: String, _ prefixes: KeyPrefixes) -> String? {
        let stored = StoredKey.prefix(of: StoredKey.number(ofTenant: tenant)) + Array(key.utf8)
        return stored.withUnsafeBytes { prefixes.index(of: $0) }.map { prefixes.names[$0] }
    }

    @Test func `an application's prefixes cover only its keys, apart from exceptions and sessions`() {
        let worker = TestWorker()
        let settings = CacheAsideSettings(prefixes: ["db:"], exceptions: ["lock:"]).withShop(["*", "page:"])
        worker.adopt(settings, sessions: .standard)
        let prefixes = KeyPrefixes(protectedBy: worker.plane.topology)
        let keys = ["page:1", "9fa8", "db:1", "lock:1", "memc.sess.1"]
        let shop: [String?] = ["page: (shop)", "* (shop)", "* (shop)", nil, nil]
        let blog: [String?] = [nil, nil, "db:", nil, nil]
        #expect(keys.map { name(of: $0, in: "shop", prefixes) } == shop)
        #expect(keys.map { name(of: $0, in: "blog", prefixes) } == blog)
    }

    @Test func `what an application protects is observed only in the others`() {
        let settings = CacheAsideSettings(observed: ["*"]).withShop(["page:"])
        let prefixes = KeyPrefixes(observedBy: settings, sessions: .empty)
        #expect(name(of: "page:1", in: "shop", prefixes) == nil)
        #expect(name(of: "cart", in: "shop", prefixes) == "*")
        #expect(name(of: "page:1", in: "blog", prefixes) == "*")
    }

    @Test func `the node's own hold-off applies while the cluster protects nothing, and its own prefixes never do`() {
        let own = CacheAsideSettings(prefixes: ["db:"], holdOffMilliseconds: 2000)
        let alone = CacheAsideSettings().withShop(["*"], own: own)
        #expect(alone.holdOffMilliseconds == 2000 && alone.prefixes.isEmpty)
        #expect(alone.withoutTenants == CacheAsideSettings())
        #expect(CacheAsideSettings(prefixes: ["u:"]).withShop(["*"], own: own).holdOffMilliseconds == 0)
    }
}
