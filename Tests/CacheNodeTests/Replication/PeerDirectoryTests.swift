import ClusterCore
import Testing

@testable import CacheNode

@Suite struct PeerDirectoryTests {
    private let peer = PeerNumber(2)
    private let nodeGeneration = NodeGeneration(node: NodeID(high: 0, low: 2), generation: 1)
    private let start = TestCluster.start.instant

    private func directory(isReachable: Bool = true) -> PeerDirectory {
        var peers = PeerDirectory(ReplicationConfiguration())
        _ = peers.update(peer, nodeGeneration, slot: 1, isReachable: isReachable, isStopping: false, now: start)
        return peers
    }

    /// The moment `milliseconds` after the start, with a lease that was or was not renewed since the start.
    private func context(_ milliseconds: UInt64, isRenewed: Bool) -> Context {
        Context(
            now: Now(instant: start.advanced(byMilliseconds: milliseconds), unixMilliseconds: 0),
            leaseUntil: start.advanced(byMilliseconds: isRenewed ? 700 : 699)
        )
    }

    @Test func `an unreachable replica is late only after this node's lease was renewed`() {
        var peers = directory(isReachable: false)
        #expect(peers.refreshLateness(context(99, isRenewed: true)).count == 0)
        #expect(peers.refreshLateness(context(100, isRenewed: false)).count == 0)
        #expect([peers.takeWantsLease(), peers.takeWantsLease()] == [true, false])
        #expect(peers.refreshLateness(context(100, isRenewed: true)).count == 1)
        #expect(peers[slot: 1].isLate)
    }

    @Test func `a replica that delayed a reply stays late for a limited time`() {
        var peers = directory()
        peers.noteLate(peer, now: start)
        #expect(peers.refreshLateness(context(1, isRenewed: true)).count == 1)
        #expect(peers.refreshLateness(context(199, isRenewed: true)).count == 0)
        #expect(peers.refreshLateness(context(200, isRenewed: true)).count == 1)
        #expect(!peers[slot: 1].isLate)
    }

    @Test(arguments: [false, true])
    func `a member that has stopped is awaited only briefly, unless it has started again`(isForgotten: Bool) {
        let end = start.advanced(byMilliseconds: 1000)
        let limit = end.advanced(byMilliseconds: PeerDirectory.absenceMilliseconds)
        for hasSuccessor in [false, true] {
            var peers = directory()
            _ = peers.update(peer, nodeGeneration, slot: 1, isReachable: true, isStopping: true, now: start)
            #expect(peers.restartAwaitedUntil > limit)
            if hasSuccessor {
                let next = NodeGeneration(node: nodeGeneration.node, generation: 2)
                _ = peers.update(PeerNumber(3), next, slot: nil, isReachable: false, isStopping: false, now: end)
            }
            if isForgotten {
                peers.markUnreachable(peer, now: end)
            } else {
                _ = peers.update(peer, nodeGeneration, slot: 1, isReachable: false, isStopping: true, now: end)
            }
            #expect(hasSuccessor ? peers.restartAwaitedUntil > limit : peers.restartAwaitedUntil == limit)
        }
    }

    @Test func `an update keeps the time since when a member is unreachable`() {
        var peers = directory(isReachable: false)
        let later = start.advanced(byMilliseconds: 50)
        #expect(peers.update(peer, nodeGeneration, slot: 1, isReachable: false, isStopping: false, now: later) == false)
        #expect(peers.update(peer, nodeGeneration, slot: 1, isReachable: false, isStopping: true, now: later) == true)
        #expect(peers.lastHeard(from: nodeGeneration.node, now: later) == start)
    }

    @Test func `statistics start from zero when a slot is reused`() {
        var peers = directory()
        peers.recordResync(bytes: 10, to: 1)
        #expect(peers.statistics(of: peer).sentBytes == 10)
        peers.remove(peer)
        _ = peers.update(PeerNumber(3), nodeGeneration, slot: 1, isReachable: true, isStopping: false, now: start)
        #expect(peers.statistics(of: PeerNumber(3)).sentBytes == 0)
    }
}
