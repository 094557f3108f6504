import CacheStore
import ClusterCore
import Testing

/// Stores in which several tenants have items.
@Suite struct TenantTests {
    private func key(_ name: String, _ tenant: UInt32) -> [UInt8] { StoredKey.prefix(of: tenant) + Array(name.utf8) }

    @Test func `a tenant's flush takes its items of the slice, and no others`() {
        var bench = Bench(slices: 5..<7)
        for index in 0..<40 {
            for tenant in [1, 2] as [UInt32] {
                var request = Request(.set, key("k\(index)", tenant))
                request.value = [1]
                _ = bench.run(request)
            }
            _ = bench.run(Request(.set, "k\(index)", "v"))
        }
        #expect(bench.shard.tenantShares[1]?.items == 40)
        let before = bench.shard.statistics
        let version = bench.version + 1
        let looked = bench.shard.flush(slice: 5, tenant: 1, version: version)
        #expect(looked > 0 && looked < before.items)
        for index in 0..<40 {
            for tenant in [1, 2] as [UInt32] {
                let hash = bench.hasher(key("k\(index)", tenant))
                let isThere = key("k\(index)", tenant).withUnsafeBytes {
                    bench.shard.peek(hash: hash, key: $0, now: at(0)) != nil
                }
                #expect(isThere == (tenant == 2 || Slice.index(of: hash) != 5), "k\(index) of \(tenant)")
            }
            #expect(bench.value("k\(index)") == "v")
        }
        #expect(bench.shard.row(5).pointee.newest == version)
        // Items without a tenant are flushed separately, as tenant 0.
        bench.shard.flush(slice: 5, tenant: 0, version: version + 1)
        bench.shard.flush(slice: 6, tenant: 0, version: version + 1)
        for index in 0..<40 { #expect(bench.value("k\(index)") == nil) }
        #expect(bench.shard.tenantShares[2]?.items == 40)
    }

    @Test func `a tenant's usage stays equal to the sum of its items`() {
        var bench = Bench()
        for index in 0..<30 {
            var request = Request(.set, key("k\(index)", 9))
            request.value = [UInt8](repeating: 1, count: 10 * index)
            _ = bench.run(request)
            request.value = [UInt8](repeating: 1, count: 300 - 10 * index)
            _ = bench.run(request)
            if index % 3 == 0 { _ = bench.run(Request(.delete, key("k\(index)", 9))) }
        }
        let share = bench.shard.tenantShares[9]
        #expect(share?.items == 20)
        #expect(share?.items == bench.shard.statistics.items)
        #expect(share?.bytes == bench.shard.statistics.bytes)
        for index in 0..<30 { _ = bench.run(Request(.delete, key("k\(index)", 9))) }
        #expect(bench.shard.tenantShares.isEmpty)
    }
}
