import ClusterCore
import HashRing
import Testing

@testable import ClusterControl

@Suite struct DesiredRingTests {
    private static let start = Instant(nanoseconds: 1_000_000_000)

    private func members(_ ids: [UInt64]) -> [RingMember] { ids.map { RingMember(id: NodeID(high: 0, low: $0)) } }

    /// A ring of these members, whose numbers are ten times their ids.
    private func ring(_ ids: [UInt64], replicas: Int = 1) -> DesiredRing {
        var ring = DesiredRing(rebalancePauseMilliseconds: 1000, now: Self.start)
        let numbers = ids.map { PeerNumber(UInt32($0 * 10)) }
        // The ring delays a change to batch it with others, but only for a limited time.
        for second in 0..<60 as Range<UInt64> {
            let now = Self.start.advanced(byMilliseconds: second * 1000)
            if ring.follow(members(ids), numbers, replicas: replicas, now: now) == .remade { break }
        }
        return ring
    }

    @Test func `before there are members nobody should have anything`() {
        var ring = DesiredRing(rebalancePauseMilliseconds: 1000, now: Self.start)
        #expect(ring.follow([], [], replicas: 1, now: Self.start) == .none)
        #expect(!ring.isMade)
        #expect(ring.owners(of: 0).elementsEqual([PeerNumber.none]))
    }

    @Test func `every slice has as many owners as it should, all of them different`() {
        let ring = ring([1, 2, 3])
        #expect(ring.isMade && ring.changes == 1)
        for slice in 0..<Slice.count {
            let owners = Set(ring.owners(of: slice))
            #expect(owners.count == 2 && owners.isSubset(of: ring.numbers))
        }
        let shares = ring.numbers.map { ring.share(of: $0) }
        #expect(shares.reduce(0) { $0 + $1.primaries } == Slice.count)
        #expect(shares.reduce(0) { $0 + $1.ownedSlices } == 2 * Slice.count)
        #expect(ring.share(of: PeerNumber(7)) == (0, 0))
    }

    @Test func `a member that restarted has the same slices under its new number`() {
        var ring = ring([1, 2, 3])
        let before = ring
        let numbers = [PeerNumber(10), PeerNumber(21), PeerNumber(30)]
        #expect(ring.follow(members([1, 2, 3]), numbers, replicas: 1, now: Self.start) == .renumbered)
        #expect(ring.hash == before.hash && ring.changes == before.changes)
        for slice in 0..<Slice.count {
            let expected = before.owners(of: slice).map { $0 == PeerNumber(20) ? PeerNumber(21) : $0 }
            #expect(ring.owners(of: slice).elementsEqual(expected))
        }
    }

    @Test func `a ring knows its members`() {
        let ring = ring([2, 4, 6])
        #expect((0...7).filter { ring.contains(NodeID(high: 0, low: $0)) } == [2, 4, 6])
    }

    @Test func `a large cluster waits for further joiners, and keeps its ring until the next is built`() throws {
        var ring = ring(Array(1...8))
        func follow(_ count: UInt64, after milliseconds: UInt64) -> DesiredRing.Change {
            let numbers = (1...count).map { PeerNumber(UInt32($0 * 10)) }
            return ring.follow(
                members(Array(1...count)),
                numbers,
                replicas: 1,
                now: Self.start.advanced(byMilliseconds: 60_000 + milliseconds)
            )
        }
        #expect([follow(9, after: 0), follow(10, after: 100), follow(10, after: 299)] == [.none, .none, .none])
        let order = RingOrder(members: members(Array(1...10)), replicas: 1)
        #expect([follow(10, after: 300), follow(10, after: 9000)] == [.ordered(order), .none])
        #expect(ring.members.count == 8 && !ring.isCurrent)
        ring.finish(order.build())
        #expect(ring.members.count == 10 && ring.isCurrent)
    }
}
