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
        let holder = try #require(book.grantee(on: HolderLink(worker: 0, number: 1), now: turn.now.instant))
        for hash in 1...UInt64(count) { _ = book.revoke(hash, tenant: 0, at: holder, &turn) }
        let frame = try #require(lease(1))
        #expect(frame.revokesAll == (count > 256) && frame.revoked.count == (count > 256 ? 0 : count))
    }

    @Test func `a key with one holder is not revoked at those that share its bit`() throws {
        for number in 1...200 as ClosedRange<UInt32> { _ = lease(number) }
        let holder = try #require(book.grantee(on: HolderLink(worker: 0, number: 70), now: turn.now.instant))
        _ = book.revoke(7, tenant: 0, at: holder, &turn)
        let told = (1...200 as ClosedRange<UInt32>).filter { lease($0)?.revoked == [7] }
        #expect(told == [70])
    }

    /// The holders of the links with those numbers, which have leases.
    private func holders(_ numbers: [UInt32]) throws -> HolderSet {
        var all: HolderSet?
        for number in numbers {
            let link = HolderLink(worker: 0, number: number)
            let holder = try #require(book.grantee(on: link, now: turn.now.instant))
            all = all?.union(holder) ?? holder
        }
        return try #require(all)
    }

    @Test(arguments: [2, 4, 5])
    func `a key with up to four of a thousand holders is revoked only at those`(count: Int) throws {
        for number in 1...1000 as ClosedRange<UInt32> { _ = lease(number) }
        let numbers: [UInt32] = Array([900, 70, 1000, 1, 333].prefix(count))
        let set = try holders(numbers + numbers)
        _ = book.revoke(7, tenant: 0, at: set, &turn)
        let told = (1...1000 as ClosedRange<UInt32>).filter { lease($0)?.revoked == [7] }
        let bits: [UInt32] = numbers.map { $0 % 64 }
        let sharers: [UInt32] = (1...1000 as ClosedRange<UInt32>).filter { bits.contains($0 % 64) }
        let expected: [UInt32] = count <= 4 ? numbers.sorted() : sharers
        #expect(told == expected)
    }

    /// With a pass over the holders for each confirmation, the ascending order takes 500 million steps.
    @Test(arguments: [false, true])
    func `a write is woken by the last of many confirmations, which take little time`(isReversed: Bool) throws {
        let numbers: [UInt32] = Array(1...32_000)
        for number in numbers { _ = lease(number) }
        let (set, now) = (try holders(numbers), turn.now.instant)
        let revocation = book.revoke(7, tenant: 0, at: set, &turn)
        let isPending = book.isPending(revocation, waiter: (hash: 7, worker: 0), now: now)
        #expect(isPending)
        turn.removeAll()
        let began = ContinuousClock.now
        var earlyNotices = 0
        for number in isReversed ? Array(numbers.reversed()) : numbers {
            earlyNotices = turn.completions.count
            var request = LeaseRequest()
            request.link = number
            request.confirmed = 1
            _ = book.serve(request, on: HolderLink(worker: 0, number: number), tenants: nil, &turn)
        }
        let elapsed: Duration = ContinuousClock.now - began
        let notices = turn.completions.count
        #expect(earlyNotices == 0 && notices == 1)
        #expect(elapsed < Duration.seconds(3))
    }

    @Test func `a write waits for the holder that shares a bit with its sender`() throws {
        for number in 1...65 as ClosedRange<UInt32> { _ = lease(number) }
        let now = turn.now.instant
        let own = try #require(book.grantee(on: HolderLink(worker: 0, number: 1), now: now))
        let other = try #require(book.grantee(on: HolderLink(worker: 0, number: 65), now: now))
        let writer = try #require(book.writer(on: HolderLink(worker: 0, number: 1)))
        let alone = book.revoke(7, tenant: 0, at: own, &turn)
        #expect(book.isPending(alone, now: now) && !book.isPending(alone, besides: writer, now: now))
        let shared = book.revoke(8, tenant: 0, at: own.union(other), besides: writer, &turn)
        #expect(book.isPending(shared, besides: writer, now: now))
    }

    @Test func `a flush of one tenant neither revokes nor delays the grants of another`() throws {
        _ = lease(1)
        let holder = try #require(book.grantee(on: HolderLink(worker: 0, number: 1), now: turn.now.instant))
        var grants = ShardGrants(slices: Slice.count, ReplicationConfiguration(), book: book)
        var counters = ShardCounters()
        let before = [grant(1, tenant: 7, to: holder, &grants), grant(2, tenant: 8, to: holder, &grants)]
        let isPending = grants.revoke(LocalSlice(offset: 0), tenant: 7, &counters, &turn)
        let after = [grant(3, tenant: 7, to: holder, &grants), grant(4, tenant: 8, to: holder, &grants)]
        #expect(before == [true, true] && isPending && after == [false, true])
        #expect(lease(1)?.revoked == [1])
    }

    private func grant(_ hash: UInt64, tenant: UInt32, to holder: HolderSet, _ grants: inout ShardGrants) -> Bool {
        let owner = GrantShares.Owner(number: 1)
        let candidate = ShardGrants.Candidate(holder: holder, owner: owner, reason: .stable, reads: 0, expiry: 0)
        var counters = ShardCounters()
        return StoredKey.prefix(of: tenant).withUnsafeBytes { key in
            let read = KeyRead(RequestFrame(id: 0, epoch: 0, verb: .get, key: key), hash: hash, slice: 0)
            return grants.add(read, candidate, LocalSlice(offset: 0), slices: 1, &counters, &turn) != nil
        }
    }

    @Test func `holders beyond the limit get no lease until silent ones are forgotten`() {
        let leased = (1...32_769 as ClosedRange<UInt32>).count { lease($0)?.endMilliseconds != 0 }
        #expect(leased == 32_768 && book.statistics.overflows == 1)
        turn.context.now.instant = turn.now.instant.advanced(byMilliseconds: 601_000)
        book.advance(turn.context)
        #expect(lease(32_769)?.endMilliseconds != 0 && book.statistics.holders == 1)
    }
}
