import ClusterCore
import Testing

@testable import CacheNode

@Suite struct RouteTableTests {
    /// This node is the primary of slice 0, and is an owner of all.
    private let topology = TestWorker.topology(1, (0..<Slice.count).map { $0 == 0 ? TestWorker.own : PeerNumber(2) })

    private func roles(_ reads: ReadPlace?) -> [RouteTable.SliceRole] {
        let routes = RouteTable(topology, reads: reads)
        return [routes.role(in: 0), routes.role(in: 1)]
    }

    @Test func `a replica has a role only with nearest reads, and a node without a store has none`() {
        #expect(roles(.nearest) == [.primary, .replica])
        #expect(roles(ReadPlace.allCases.first { $0 != .nearest }) == [.primary, .none])
        #expect(roles(nil) == [.none, .none])
    }

    @Test func `replicas do not respond to writes while a member stops`() {
        var routes = RouteTable(topology, reads: nil)
        for peer in 2...4 as ClosedRange<UInt32> { routes.connect(PeerNumber(peer)) }
        let before = routes.mayReplicasRespond
        routes.adopt(TestWorker.topology(2, topology.primaries, needsPrimaryResponses: true))
        let after = routes.mayReplicasRespond
        #expect(before && !after)
    }

    @Test func `all are connected when every other member of the topology is`() {
        var routes = RouteTable(topology, reads: nil)
        var seen: [Bool] = []
        for peer in 2...4 as ClosedRange<UInt32> {
            routes.connect(PeerNumber(peer))
            seen.append(routes.areAllConnected)
        }
        routes.disconnect(PeerNumber(4))
        seen.append(routes.areAllConnected)
        routes.adopt(TestWorker.topology(2, topology.primaries, without: 4))
        seen.append(routes.areAllConnected)
        #expect(seen == [false, false, true, false, true])
    }
}
