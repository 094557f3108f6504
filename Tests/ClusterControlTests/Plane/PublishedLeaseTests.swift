import CacheNode
import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct PublishedLeaseTests {
    @Test func `a lease after a gap waits for the shards, and its extension does not`() throws {
        var (lease, shards) = (PublishedLease(), ReplicationLink())
        var call = ControlCall(now: .at(10))
        _ = lease.follow(.at(500), &shards, awaitsShards: true, &call)
        #expect(lease.until == .at(0))
        let numbers = call.takeCommands().compactMap { if case .confirm(let number) = $0 { number } else { nil } }
        _ = shards.noteConfirmed(try #require(numbers.first))
        _ = lease.follow(.at(500), &shards, awaitsShards: true, &call)
        #expect(lease.until == .at(500))
        _ = lease.follow(.at(600), &shards, awaitsShards: true, &call)
        #expect(lease.until == .at(600))
    }

    @Test func `a revoked lease ends now, and an expired one keeps its end`() {
        for (now, end, isCutShort) in [(100, 100, true), (900, 500, false)] as [(UInt64, UInt64, Bool)] {
            var (lease, shards) = (PublishedLease(), ReplicationLink())
            var call = ControlCall(now: .at(10))
            _ = lease.follow(.at(500), &shards, awaitsShards: false, &call)
            call.now = .at(now)
            let isLost = lease.follow(.at(0), &shards, awaitsShards: false, &call)
            #expect(isLost == isCutShort && lease.until == .at(end))
        }
    }
}
