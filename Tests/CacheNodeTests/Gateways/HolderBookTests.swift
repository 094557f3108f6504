import ClusterCore
import PeerProtocol
import Testing

@testable import CacheNode

/// The limits of a node's records of local reads. The simulator's controls check the rules.
@Suite final class HolderBookTests {
    private let book = HolderBook(ReplicationConfiguration(), lock: nil)
    private var turn = Turn(Context(now: TestCluster.start, leaseUntil: .distantFuture))

    init() {
        _ = lease(1)
        book.advance(turn.context)
    }

    private func lease(_ number: UInt32) -> LeaseFrame? {
        var request = LeaseRequest()
        request.token = 1
        return book.serve(request, on: HolderLink(worker: 0, number: number), tenants: nil, &turn)
    }

    @Test(arguments: [256, 257])
    func `a holder with too many unsent revocations loses all its grants`(count: Int) throws {
        #expect(lease(1)?.revokesAll == true)
        let bit = try #require(book.bit(of: HolderLink(worker: 0, number: 1), now: turn.now.instant))
        for hash in 1...UInt64(count) { _ = book.revoke(hash, tenant: 0, at: bit, &turn) }
        let frame = try #require(lease(1))
        #expect(frame.revokesAll == (count > 256) && frame.revoked.count == (count > 256 ? 0 : count))
    }

    @Test func `holders beyond the limit get no lease until silent ones are forgotten`() {
        let leased = (1...32_769 as ClosedRange<UInt32>).count { lease($0)?.endMilliseconds != 0 }
        #expect(leased == 32_768 && book.statistics.overflows == 1)
        turn.context.now.instant = turn.now.instant.advanced(byMilliseconds: 61_000)
        book.advance(turn.context)
        #expect(lease(32_769)?.endMilliseconds != 0 && book.statistics.holders == 1)
    }
}
